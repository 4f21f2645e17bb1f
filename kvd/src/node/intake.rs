//! Bounds the memory of the large requests that a node has begun to read and has not answered.
//!
//! A connection waits for its share before it reads such a request. Meanwhile the window of its
//! transport holds the client up, so nothing has to be refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use kvd_api::protocol::{Request, RequestFrame};
use raft_net::{FrameError, FrameReceiver};
use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Shorter requests need no share. The length of the inbox bounds them.
const LARGE_BYTES: u64 = 8 << 10;

/// A frame of this length has made the buffer of its connection grow.
const OWN_BUFFER_BYTES: usize = 64 << 10;

/// The limit is divided into this many parts, so that it can change while shares are taken.
const PARTS: u32 = 1 << 16;

/// How long a request may take to arrive while it has a share. Others may be waiting for it.
pub(super) const ARRIVAL_MAX: Duration = Duration::from_secs(30);

/// The memory for large requests. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Intake {
    parts: Arc<Semaphore>,
    part_bytes: Arc<AtomicU64>,
}

/// The memory for one request. It is returned when this is dropped.
#[derive(Debug)]
pub(super) struct Share(Option<OwnedSemaphorePermit>);

/// Bytes that keep a share until their last user drops them.
struct Held {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl Intake {
    pub(super) fn set_limit(&self, bytes: u64) {
        let part_bytes = bytes.div_ceil(PARTS.into()).max(1);
        self.part_bytes.store(part_bytes, Ordering::Relaxed);
    }

    /// Waits for the share of a request. One that exceeds the limit gets all of it.
    pub(super) async fn take(&self, bytes: u64) -> Share {
        if bytes < LARGE_BYTES {
            return Share(None);
        }
        let parts = bytes.div_ceil(self.part_bytes.load(Ordering::Relaxed));
        let parts = u32::try_from(parts).map_or(PARTS, |parts| parts.min(PARTS));
        let permit = self.parts.clone().acquire_many_owned(parts).await;
        Share(Some(permit.expect("the semaphore is never closed")))
    }

    /// As [`FrameReceiver::recv`], with the share of the frame.
    pub(super) async fn recv<R: AsyncRead + Unpin>(
        &self,
        receiver: &mut FrameReceiver<R>,
    ) -> Result<Option<(Bytes, Share)>, FrameError> {
        let bytes = receiver.next_length().await?.unwrap_or(0);
        let share = self.take(bytes as u64).await;
        let frame = match share.0 {
            None => receiver.recv().await?,
            Some(_) => {
                let timely = tokio::time::timeout(ARRIVAL_MAX, receiver.recv()).await;
                let frame = timely.map_err(|late| FrameError::Io {
                    kind: std::io::ErrorKind::TimedOut,
                    reason: late.to_string(),
                })??;
                if bytes >= OWN_BUFFER_BYTES {
                    receiver.shrink();
                }
                frame
            }
        };
        Ok(frame.map(|frame| (frame, share)))
    }
}

impl Share {
    /// The same bytes, which keep this share as long as they live.
    pub(super) fn attach(self, bytes: Bytes) -> Bytes {
        match self.0 {
            Some(_permit) => Bytes::from_owner(Held { bytes, _permit }),
            None => bytes,
        }
    }

    /// A write keeps its share until it is answered. Other requests may wait for hours, and give it
    /// back at once.
    pub(super) fn attach_to_write(self, frame: &mut RequestFrame) {
        if let Request::Write { command, .. } = &mut frame.body {
            *command = self.attach(std::mem::take(command));
        }
    }
}

impl Default for Intake {
    /// Without a limit.
    fn default() -> Intake {
        Intake {
            parts: Arc::new(Semaphore::new(PARTS as usize)),
            part_bytes: Arc::new(AtomicU64::new(u64::MAX)),
        }
    }
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
