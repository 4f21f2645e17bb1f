//! The queue of answers from the loop to one client.

use std::sync::Arc;

use kvd_account::{Charge, Holder, Kind};
use kvd_api::protocol::{Response, ResponseFrame};
use kvd_read::answer_bytes;
use tokio::sync::mpsc;

use super::audit::requests::Audited;

/// A batch of answers ends when it has this many bytes.
pub(super) const BATCH_BYTES: usize = 128 << 10;

/// The memory of a request in the queues of a node, beside its bytes.
pub(super) const REQUEST_BYTES: usize = 768;

/// An answer with its memory. A short one is covered by the charge of its request.
type Waiting = (ResponseFrame, Option<Charge>);

/// Sends answers to one client.
#[derive(Clone, Debug)]
pub(super) struct Outlet {
    sender: mpsc::UnboundedSender<Waiting>,
    pub(super) holder: Arc<Holder>,
    /// How many times larger an answer can become when it is encoded.
    growth: usize,
    /// `None` for parts of the node, and for the etcd API, which writes its own trail.
    pub(super) audited: Option<Arc<Audited>>,
}

/// An [`Outlet`] that does not keep the stream of its client open.
#[derive(Clone, Debug)]
pub(super) struct WeakOutlet(mpsc::WeakUnboundedSender<Waiting>);

/// The answers that wait for one client. The receiver must charge their encoded form.
pub(super) struct Answers(mpsc::UnboundedReceiver<Waiting>);

impl Outlet {
    pub(super) fn new(holder: Arc<Holder>, growth: usize) -> (Outlet, Answers) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (
            Outlet {
                sender,
                holder,
                growth,
                audited: None,
            },
            Answers(receiver),
        )
    }

    /// Returns `false` if the client has disconnected.
    pub(super) fn send(&self, mut frame: ResponseFrame) -> bool {
        if let Some(audited) = &self.audited {
            audited.end(&mut frame);
        }
        let bytes = answer_bytes(&frame.body);
        let charge =
            (bytes > REQUEST_BYTES).then(|| self.holder.charge(Kind::Answer, bytes * self.growth));
        self.sender.send((frame, charge)).is_ok()
    }

    /// Waits for room to build an answer. `None` if the client has disconnected.
    pub(super) async fn reserve(&self, bytes: usize) -> Option<Charge> {
        tokio::select! {
            biased;
            () = self.sender.closed() => None,
            charge = self.holder.reserve(bytes) => Some(charge),
        }
    }

    pub(super) fn downgrade(&self) -> WeakOutlet {
        WeakOutlet(self.sender.downgrade())
    }
}

impl WeakOutlet {
    /// Returns `false` if the stream has ended.
    pub(super) fn send_sign_of_life(&self) -> bool {
        self.send_short(ResponseFrame::SIGN_OF_LIFE, Response::Done)
    }

    /// Sends an answer that needs no charge. Returns `false` if the stream has ended.
    pub(super) fn send_short(&self, id: u64, body: Response) -> bool {
        let sender = self.0.upgrade();
        sender.is_some_and(|it| it.send((ResponseFrame { id, body }, None)).is_ok())
    }
}

impl Answers {
    /// Waits for the next answer. `None` after the last one.
    pub(super) async fn recv(&mut self) -> Option<ResponseFrame> {
        self.0.recv().await.map(|(frame, _)| frame)
    }

    /// The next answer, if there is one.
    pub(super) fn try_recv(&mut self) -> Option<ResponseFrame> {
        self.0.try_recv().ok().map(|(frame, _)| frame)
    }
}
