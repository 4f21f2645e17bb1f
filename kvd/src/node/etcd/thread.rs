//! The thread for the connections. However long their answers take to encode, the loop
//! goes on sending heartbeats and measuring the memory.

use std::sync::mpsc;
use std::thread::JoinHandle;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::exit::Failure;

/// Dropping it ends all its tasks at once.
pub(crate) struct ApiThread {
    runtime: Handle,
    /// The thread runs while the sender exists. `None` only during the drop.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl ApiThread {
    pub(super) async fn start(name: String) -> Result<ApiThread, Failure> {
        let (keep, kept) = oneshot::channel();
        let (tell_started, started) = oneshot::channel();
        // A send fails only if the caller has left, and then `keep` is dropped too.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(tell_started.send(Ok(runtime.handle().clone())));
                let _ = runtime.block_on(kept);
                // A task that waits for a disk must not delay the end.
                runtime.shutdown_background();
            }
            Err(error) => drop(tell_started.send(Err(error))),
        };
        let thread = std::thread::Builder::new().name(name).spawn(run);
        let thread = thread.map_err(|error| Failure::start("a thread", &error))?;
        let started = started.await.expect("the thread answers before it ends");
        Ok(ApiThread {
            runtime: started.map_err(|error| Failure::start("the runtime", &error))?,
            running: Some((keep, thread)),
        })
    }

    /// Runs `work` on the thread. The tasks that it spawns stay there.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let done = self.runtime.spawn(work).await;
        done.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Stops the thread until the result is dropped.
    pub(crate) fn pause(&self) -> mpsc::Sender<()> {
        let (pause, resume) = mpsc::channel();
        self.runtime
            .spawn(async move { while resume.recv().is_ok() {} });
        pause
    }
}

impl Drop for ApiThread {
    /// Waits for the thread, so that its port is free when the node has ended.
    fn drop(&mut self) {
        if let Some((keep, thread)) = self.running.take() {
            drop(keep);
            if thread.join().is_err() {
                tracing::error!("the thread of the etcd listener panicked");
            }
        }
    }
}
