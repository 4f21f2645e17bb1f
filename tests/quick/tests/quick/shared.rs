//! Tests that share one healthy cluster, and change only their own keys.

mod contexts;
mod habits;
mod http;
mod import;
mod kvctl;
mod limits;

use std::sync::{Arc, Mutex, PoisonError, Weak};

use kvd_tests::Cluster;

/// The shared cluster. It is dropped with the last test that uses it, because Rust does not drop
/// statics.
fn cluster() -> Arc<Cluster> {
    static SHARED: Mutex<Weak<Cluster>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    shared.upgrade().unwrap_or_else(|| {
        let made = Arc::new(Cluster::start());
        *shared = Arc::downgrade(&made);
        made
    })
}
