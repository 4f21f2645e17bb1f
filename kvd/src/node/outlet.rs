//! The queue of answers from the loop to one client. It tells whether the client reads slowly.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kvd_api::protocol::{Response, ResponseFrame};
use tokio::sync::mpsc;

use kvd_core::driver::answer_bytes;

/// A batch of answers ends when it has this many bytes.
pub(super) const BATCH_BYTES: usize = 1 << 20;

/// A client is slow while more bytes of answers than this wait for it. The driver builds no further
/// answers to its reads and watches.
pub(super) const SLOW_BYTES: usize = 4 << 20;

/// Sends answers to one client.
#[derive(Clone, Debug)]
pub(super) struct Outlet {
    /// Each answer with its size.
    sender: mpsc::UnboundedSender<(ResponseFrame, usize)>,
    /// The size of the answers in the channel.
    bytes: Arc<AtomicUsize>,
}

/// An [`Outlet`] that does not keep the stream of its client open.
#[derive(Clone, Debug)]
pub(super) struct WeakOutlet(mpsc::WeakUnboundedSender<(ResponseFrame, usize)>);

/// The answers that wait for one client.
pub(super) struct Answers {
    receiver: mpsc::UnboundedReceiver<(ResponseFrame, usize)>,
    bytes: Arc<AtomicUsize>,
}

impl Outlet {
    pub(super) fn new() -> (Outlet, Answers) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let bytes = Arc::new(AtomicUsize::new(0));
        let outlet = Outlet {
            sender,
            bytes: bytes.clone(),
        };
        (outlet, Answers { receiver, bytes })
    }

    /// Returns `false` if the client has disconnected.
    pub(super) fn send(&self, frame: ResponseFrame) -> bool {
        let bytes = answer_bytes(&frame.body);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.sender.send((frame, bytes)).is_ok()
    }

    pub(super) fn downgrade(&self) -> WeakOutlet {
        WeakOutlet(self.sender.downgrade())
    }

    pub(super) fn is_slow(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > SLOW_BYTES
    }
}

impl WeakOutlet {
    /// Returns `false` if the stream has ended.
    pub(super) fn send_sign_of_life(&self) -> bool {
        let (id, body) = (ResponseFrame::SIGN_OF_LIFE, Response::Done);
        let sender = self.0.upgrade();
        sender.is_some_and(|it| it.send((ResponseFrame { id, body }, 0)).is_ok())
    }
}

impl Answers {
    /// Waits for the next answer. `None` after the last one.
    pub(super) async fn recv(&mut self) -> Option<ResponseFrame> {
        let next = self.receiver.recv().await?;
        Some(self.take(next))
    }

    /// The next answer, if there is one.
    pub(super) fn try_recv(&mut self) -> Option<ResponseFrame> {
        let next = self.receiver.try_recv().ok()?;
        Some(self.take(next))
    }

    fn take(&self, (frame, bytes): (ResponseFrame, usize)) -> ResponseFrame {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        frame
    }
}
