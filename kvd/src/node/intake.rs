//! Bounds the memory of the large requests that a node has begun to read and has not answered.
//!
//! A connection waits for its share before it reads such a request. Meanwhile the window of its
//! transport holds the client up, so nothing has to be refused. A client leaves a node that is
//! silent, and then cannot know the outcome of its write. So it gets signs of life until the answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use kvd_api::protocol::{Request, RequestFrame};
use raft_net::{FrameError, FrameReceiver};
use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;

use super::outlet::WeakOutlet;

/// Shorter requests need no share. The length of the inbox bounds them.
const LARGE_BYTES: u64 = 8 << 10;

/// A frame of this length has made the buffer of its connection grow.
const OWN_BUFFER_BYTES: usize = 64 << 10;

/// The limit is divided into this many parts, so that it can change while shares are taken.
const PARTS: u32 = 1 << 16;

/// How long a request may take to arrive while it has a share. Others may be waiting for it.
pub(super) const ARRIVAL_MAX: Duration = Duration::from_secs(30);

/// The time between two signs of life. Clients leave after 300 ms of silence.
const SIGN_EVERY: Duration = Duration::from_millis(100);

/// The memory for large requests. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Intake {
    parts: Arc<Semaphore>,
    part_bytes: Arc<AtomicU64>,
}

/// The memory for one request. It is returned when this is dropped.
#[derive(Debug, Default)]
pub(super) struct Share {
    permit: Option<OwnedSemaphorePermit>,
    /// Sends signs of life, if the request had to wait.
    _signs: Option<JoinSet<()>>,
}

/// Bytes that keep a share until their last user drops them.
struct Held {
    bytes: Bytes,
    _share: Share,
}

impl Intake {
    pub(super) fn set_limit(&self, bytes: u64) {
        let part_bytes = bytes.div_ceil(PARTS.into()).max(1);
        self.part_bytes.store(part_bytes, Ordering::Relaxed);
    }

    /// Waits for the share of a request. One that exceeds the limit gets all of it. If it has
    /// to wait, `client` gets signs of life.
    pub(super) async fn take(&self, bytes: u64, client: Option<&WeakOutlet>) -> Share {
        if bytes < LARGE_BYTES {
            return Share::default();
        }
        let parts = bytes.div_ceil(self.part_bytes.load(Ordering::Relaxed));
        let parts = u32::try_from(parts).map_or(PARTS, |parts| parts.min(PARTS));
        let must_wait = self.parts.available_permits() < parts as usize;
        let _signs = client.filter(|_| must_wait).cloned().map(send_signs);
        let permit = self.parts.clone().acquire_many_owned(parts).await;
        let permit = Some(permit.expect("the semaphore is never closed"));
        Share { permit, _signs }
    }

    /// As [`FrameReceiver::recv`], with the share of the frame.
    pub(super) async fn recv<R: AsyncRead + Unpin>(
        &self,
        receiver: &mut FrameReceiver<R>,
        client: &WeakOutlet,
    ) -> Result<Option<(Bytes, Share)>, FrameError> {
        let bytes = receiver.next_length().await?.unwrap_or(0);
        let share = self.take(bytes as u64, Some(client)).await;
        let frame = match share.permit {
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
        match self.permit {
            Some(_) => Bytes::from_owner(Held {
                bytes,
                _share: self,
            }),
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

/// Sends signs of life until the result is dropped.
fn send_signs(client: WeakOutlet) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        tokio::time::sleep(SIGN_EVERY).await;
        while client.send_sign_of_life() {
            tokio::time::sleep(SIGN_EVERY).await;
        }
    });
    task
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

#[cfg(test)]
mod tests {
    use kvd_api::protocol::ResponseFrame;

    use super::*;
    use crate::node::outlet::Outlet;

    #[tokio::test]
    async fn request_waits_with_signs_of_life_until_an_earlier_one_is_dropped() {
        let intake = Intake::default();
        intake.set_limit(1 << 20);
        let (outlet, mut answers) = Outlet::new();
        let client = outlet.downgrade();
        let share = intake.take(4 << 20, Some(&client)).await;
        let first = share.attach(Bytes::from_static(b"first"));
        intake.take(LARGE_BYTES - 1, Some(&client)).await;

        let mut second = std::pin::pin!(intake.take(LARGE_BYTES, Some(&client)));
        tokio::select! {
            _ = &mut second => panic!("the first request has all the memory"),
            sign = answers.recv() => assert_eq!(sign.unwrap().id, ResponseFrame::SIGN_OF_LIFE),
        }
        drop(first);
        second.await;
    }
}
