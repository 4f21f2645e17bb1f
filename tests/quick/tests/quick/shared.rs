//! Tests that share one healthy cluster, and change only their own keys.

mod contexts;
mod habits;
mod http;
mod import;
mod kvctl;
mod limits;

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use kvd_tests::{Cluster, keep_logs};

/// One test's use of the shared cluster.
struct Shared(Arc<Cluster>);

impl Deref for Shared {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The cluster may end with another test, which passes.
        if std::thread::panicking() {
            keep_logs(self.home());
        }
    }
}

/// The shared cluster. It is dropped with the last test that uses it, because Rust does not drop
/// statics.
fn cluster() -> Shared {
    static SHARED: Mutex<Weak<Cluster>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    Shared(shared.upgrade().unwrap_or_else(|| {
        let made = Arc::new(Cluster::start());
        *shared = Arc::downgrade(&made);
        made
    }))
}
