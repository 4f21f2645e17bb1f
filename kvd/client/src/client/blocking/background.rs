//! The thread that runs the tasks of a blocking client.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::client::lock::LEAVE_MAX;
use crate::client::{Error, Kv};

/// A runtime on a thread of its own. Dropping it ends the thread.
#[derive(Debug)]
struct Background {
    runtime: Handle,
    /// The thread ends when this sender is dropped.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// An asynchronous value, and the runtime that it needs.
#[derive(Clone, Debug)]
pub(super) struct Driven<T> {
    // Dropped first, so that the thread is still there to revoke a lease.
    pub(super) inner: T,
    background: Arc<Background>,
}

impl Driven<Kv> {
    /// Starts the thread. `create` runs within its runtime.
    pub(super) fn start(create: impl FnOnce() -> Result<Kv, Error>) -> Result<Driven<Kv>, Error> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(Error::Thread)?;
        let handle = runtime.handle().clone();
        let created = {
            let _entered = handle.enter();
            create()
        };
        let inner = match created {
            Ok(kv) => kv,
            Err(error) => {
                // A plain drop panics in an asynchronous task, and would hide the error.
                runtime.shutdown_background();
                return Err(error);
            }
        };
        let (stop, stopped) = oneshot::channel();
        let kv = inner.clone();
        let thread = thread::Builder::new().name("kvd-client".to_owned());
        let thread = thread.spawn(move || {
            runtime.block_on(serve(kv, stopped));
            // The lookup of a host name may hang.
            runtime.shutdown_background();
        });
        let background = Arc::new(Background {
            runtime: handle,
            running: Some((stop, thread.map_err(Error::Thread)?)),
        });
        Ok(Driven { inner, background })
    }
}

impl<T> Driven<T> {
    /// Another value on the same runtime.
    pub(super) fn with<U>(&self, inner: U) -> Driven<U> {
        let background = self.background.clone();
        Driven { inner, background }
    }

    pub(super) fn map(self, change: impl FnOnce(T) -> T) -> Driven<T> {
        Driven {
            inner: change(self.inner),
            background: self.background,
        }
    }

    pub(super) fn wait<F: Future>(&self, future: F) -> F::Output {
        self.background.runtime.block_on(future)
    }

    pub(super) fn wait_mut<R>(&mut self, call: impl AsyncFnOnce(&mut T) -> R) -> R {
        self.background.runtime.block_on(call(&mut self.inner))
    }

    pub(super) fn finish<R>(self, call: impl AsyncFnOnce(T) -> R) -> R {
        self.background.runtime.block_on(call(self.inner))
    }
}

/// The result of a future, unless it takes longer than `time`.
pub(super) async fn within<F: Future>(time: Duration, future: F) -> Option<F::Output> {
    timeout(time, future).await.ok()
}

async fn serve(kv: Kv, stopped: oneshot::Receiver<()>) {
    // The only signal is that the sender is dropped.
    let _ = stopped.await;
    within(LEAVE_MAX * 2, kv.close()).await;
}

impl Drop for Background {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            // A panic of the thread has been printed already.
            let _ = thread.join();
        }
    }
}
