//! Bounds the memory of the large requests that a node has begun to read and has not answered.
//!
//! A connection waits for its share before it reads such a request. Meanwhile the window of its
//! transport holds the client up, so nothing has to be refused. A client leaves a node that is
//! silent, and then cannot know the outcome of its write. So it gets signs of life until the answer.
//!
//! A sender that falls silent must not block the others. Its request is set aside with the bytes
//! that have arrived, and waits for a share again when the sender goes on.

mod share;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use raft_net::{FrameError, FrameReceiver};
use tokio::io::AsyncRead;
use tokio::sync::Semaphore;

pub(super) use self::share::{Late, Share};
use super::outlet::WeakOutlet;

/// Shorter requests need no share. The length of the inbox bounds them.
const LARGE_BYTES: usize = 8 << 10;

/// A frame of this length has made the buffer of its connection grow.
const OWN_BUFFER_BYTES: usize = 64 << 10;

/// The limit is divided into this many parts, so that it can change while shares are taken.
const PARTS: u32 = 1 << 16;

/// The requests that are set aside may take twice the limit.
const ASIDE_PARTS: u32 = 2 * PARTS;

/// The memory for large requests. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Intake {
    parts: Arc<Semaphore>,
    aside: Arc<Semaphore>,
    part_bytes: Arc<AtomicU64>,
}

impl Intake {
    pub(super) fn set_limit(&self, bytes: u64) {
        let part_bytes = bytes.div_ceil(PARTS.into()).max(1);
        self.part_bytes.store(part_bytes, Ordering::Relaxed);
    }

    /// The share of a request of this length, which is not taken yet. While it has to wait, `client`
    /// gets signs of life.
    pub(super) fn share(&self, bytes: usize, client: Option<&WeakOutlet>) -> Share {
        let parts = match bytes < LARGE_BYTES {
            true => 0,
            false => self.parts_for(bytes),
        };
        Share::new(self.clone(), parts, client.cloned())
    }

    /// A request that exceeds the limit gets all of it.
    fn parts_for(&self, bytes: usize) -> u32 {
        let parts = (bytes as u64).div_ceil(self.part_bytes.load(Ordering::Relaxed));
        u32::try_from(parts).map_or(PARTS, |parts| parts.min(PARTS))
    }

    /// As [`FrameReceiver::recv`], with the share of a large frame.
    pub(super) async fn recv<R: AsyncRead + Unpin>(
        &self,
        receiver: &mut FrameReceiver<R>,
        client: &WeakOutlet,
    ) -> Result<Option<(Bytes, Option<Share>)>, FrameError> {
        let bytes = receiver.next_length().await?.unwrap_or(0);
        if bytes < LARGE_BYTES {
            return Ok(receiver.recv().await?.map(|frame| (frame, None)));
        }
        let mut share = self.share(bytes, Some(client));
        let frame = recv_large(receiver, &mut share).await?;
        if bytes >= OWN_BUFFER_BYTES {
            receiver.shrink();
        }
        Ok(frame.map(|frame| (frame, Some(share))))
    }
}

async fn recv_large<R: AsyncRead + Unpin>(
    receiver: &mut FrameReceiver<R>,
    share: &mut Share,
) -> Result<Option<Bytes>, FrameError> {
    let timed_out = |late: Late| FrameError::Io {
        kind: std::io::ErrorKind::TimedOut,
        reason: late.to_string(),
    };
    loop {
        share.take().await;
        if let Some(frame) = receiver.try_recv()? {
            return Ok(Some(frame));
        }
        let more = share.receive(receiver.buffered_bytes(), receiver.fill());
        if !more.await.map_err(timed_out)?? {
            // Reports that the frame is cut.
            return receiver.recv().await;
        }
    }
}

impl Default for Intake {
    /// Without a limit.
    fn default() -> Intake {
        Intake {
            parts: Arc::new(Semaphore::new(PARTS as usize)),
            aside: Arc::new(Semaphore::new(ASIDE_PARTS as usize)),
            part_bytes: Arc::new(AtomicU64::new(u64::MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use kvd_api::protocol::ResponseFrame;

    use super::*;
    use crate::node::outlet::Outlet;

    const LIMIT: usize = 1 << 20;

    fn intake() -> Intake {
        let intake = Intake::default();
        intake.set_limit(LIMIT as u64);
        intake
    }

    #[tokio::test]
    async fn request_waits_with_signs_of_life_until_an_earlier_one_is_dropped() {
        let intake = intake();
        let (outlet, mut answers) = Outlet::new(Arc::<kvd_account::Account>::default().own(), 1);
        let client = outlet.downgrade();
        let mut share = intake.share(4 * LIMIT, Some(&client));
        share.take().await;
        let first = share.attach(Bytes::from_static(b"first"));
        intake.share(LARGE_BYTES - 1, Some(&client)).take().await;

        let mut second = intake.share(LARGE_BYTES, Some(&client));
        let mut second = std::pin::pin!(second.take());
        tokio::select! {
            () = &mut second => panic!("the first request has all the memory"),
            sign = answers.recv() => assert_eq!(sign.unwrap().id, ResponseFrame::SIGN_OF_LIFE),
        }
        drop(first);
        second.await;
    }

    #[tokio::test(start_paused = true)]
    async fn silent_request_ends_early_only_if_there_is_no_room_to_set_it_aside() {
        let intake = intake();
        let mut silent = Vec::new();
        for _ in 0..3 {
            let mut share = intake.share(LIMIT, None);
            share.take().await;
            let late = async move { share.receive(LIMIT - 1, pending::<()>()).await.is_err() };
            silent.push(tokio::spawn(late));
        }
        intake.share(LIMIT, None).take().await;
        assert!(silent.pop().unwrap().await.unwrap());
        assert!(silent.iter().all(|it| !it.is_finished()));
    }
}
