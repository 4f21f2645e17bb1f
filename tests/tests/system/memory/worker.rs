//! A thread whose tasks go on while the test waits for something else.

use std::thread::JoinHandle;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Dropping it ends its tasks, and so closes their connections.
pub(super) struct Worker {
    pub(super) runtime: Handle,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Worker {
    pub(super) fn start() -> Worker {
        let runtime = kvd_tests::open_runtime();
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || runtime.block_on(stopped).unwrap_or_default());
        Worker {
            runtime: handle,
            running: Some((stop, thread)),
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            thread.join().expect("a runtime outlives its tasks");
        }
    }
}
