//! Work that goes on when its caller has stopped waiting.

use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

use super::ClientError;

/// The tasks that a client should finish before it is closed.
pub(super) struct Errands {
    /// A destructor may start a task on any thread.
    runtime: Handle,
    /// Each task holds a receiver.
    running: watch::Sender<()>,
}

impl Errands {
    pub(super) fn new() -> Errands {
        Errands {
            runtime: Handle::current(),
            running: watch::Sender::default(),
        }
    }

    pub(super) fn start(&self, work: impl Future<Output = ()> + Send + 'static) {
        let running = self.running.subscribe();
        self.runtime.spawn(async move {
            work.await;
            drop(running);
        });
    }

    /// Starts the work and waits for its result.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, ClientError>> + Send + 'static,
    ) -> Result<T, ClientError> {
        let (tell, told) = oneshot::channel();
        // A result that nobody takes is dropped within the errand, because that may start another.
        self.start(async move { drop(tell.send(work.await)) });
        told.await.map_err(|_| ClientError::Closed)?
    }

    /// Waits until none is left.
    pub(super) async fn finish(&self) {
        self.running.closed().await;
    }
}
