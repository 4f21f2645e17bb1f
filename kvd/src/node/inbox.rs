//! The queue before the loop of a node. It tells how long each event has waited in it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvd_account::Account;
use kvd_api::protocol::{Refusal, RequestFrame};
use kvd_store::view::View;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::outlet::Outlet;
use kvd_core::driver::Input;

/// Takes the answer to [`Input::View`].
pub(super) type ViewReply = oneshot::Sender<Result<View, Refusal>>;

/// An event in the queue.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) event: Input,
    /// With a request: the next requests of the same client, which have arrived together with it.
    pub(super) following: Vec<RequestFrame>,
    /// Where the answers go, with the first request of a connection inside the process.
    pub(super) outlet: Option<Outlet>,
    /// Where the view goes, with a request for one.
    pub(super) viewer: Option<ViewReply>,
    since: Instant,
}

impl Queued {
    fn new(event: Input) -> Queued {
        Queued {
            event,
            following: Vec::new(),
            outlet: None,
            viewer: None,
            since: Instant::now(),
        }
    }

    /// How long it has waited, also for room in the queue.
    pub(super) fn waited(&self) -> Duration {
        self.since.elapsed()
    }
}

/// The node has stopped, and takes no more events.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stopped;

/// The end of the queue at which events arrive.
#[derive(Clone, Debug)]
pub(super) struct Inbox {
    sender: mpsc::Sender<Queued>,
    /// Counts the memory of all clients.
    pub(super) account: Arc<Account>,
}

impl Inbox {
    /// A queue with room for this many events.
    pub(super) fn new(room: usize, account: Arc<Account>) -> (Inbox, mpsc::Receiver<Queued>) {
        let (sender, receiver) = mpsc::channel(room);
        (Inbox { sender, account }, receiver)
    }

    /// Waits until there is room.
    pub(super) async fn send(&self, event: Input) -> Result<(), Stopped> {
        let sent = self.sender.send(Queued::new(event)).await;
        sent.map_err(|_| Stopped)
    }

    /// As [`send`](Inbox::send), for a request and the next ones of its client.
    pub(super) async fn send_requests(
        &self,
        first: Input,
        following: Vec<RequestFrame>,
    ) -> Result<(), Stopped> {
        let mut queued = Queued::new(first);
        queued.following = following;
        self.sender.send(queued).await.map_err(|_| Stopped)
    }

    /// As [`send`](Inbox::send). Takes the outlet along, unless the call fails or is cancelled.
    pub(super) async fn send_with_outlet(
        &self,
        event: Input,
        outlet: &mut Option<Outlet>,
    ) -> Result<(), Stopped> {
        let mut queued = Queued::new(event);
        let room = self.sender.reserve().await.map_err(|_| Stopped)?;
        queued.outlet = outlet.take();
        room.send(queued);
        Ok(())
    }

    /// As [`send`](Inbox::send), for [`Input::View`].
    pub(super) async fn send_with_viewer(
        &self,
        event: Input,
        viewer: ViewReply,
    ) -> Result<(), Stopped> {
        let mut queued = Queued::new(event);
        queued.viewer = Some(viewer);
        self.sender.send(queued).await.map_err(|_| Stopped)
    }

    /// Sends without waiting. If the queue is full, a task of `runtime` waits for room.
    pub(super) fn send_soon(&self, event: Input, runtime: &Handle) {
        if let Err(TrySendError::Full(queued)) = self.sender.try_send(Queued::new(event)) {
            let sender = self.sender.clone();
            runtime.spawn(async move { sender.send(queued).await.is_ok() });
        }
    }

    /// Whether the node has stopped.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Waits until the node has stopped.
    pub(super) async fn closed(&self) {
        self.sender.closed().await;
    }

    /// As [`send`](Inbox::send), on a thread that may wait.
    pub(super) fn blocking_send(&self, event: Input) -> Result<(), Stopped> {
        let sent = self.sender.blocking_send(Queued::new(event));
        sent.map_err(|_| Stopped)
    }
}
