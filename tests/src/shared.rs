//! Lets several tests use one cluster.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use super::cluster::Cluster;
use super::logs::keep_logs;

/// A cluster that is dropped with the last test that uses it, because Rust does not drop statics.
#[derive(Default)]
pub struct SharedCluster(Mutex<Weak<Cluster>>);

/// One test's use of a shared cluster.
pub struct ClusterRef(Arc<Cluster>);

impl SharedCluster {
    /// Starts nothing yet.
    #[must_use]
    pub const fn new() -> SharedCluster {
        SharedCluster(Mutex::new(Weak::new()))
    }

    /// The cluster, which is started unless another test is using it.
    pub fn get(&self, start: impl FnOnce() -> Cluster) -> ClusterRef {
        let mut shared = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let cluster = shared.upgrade().unwrap_or_else(|| Arc::new(start()));
        *shared = Arc::downgrade(&cluster);
        ClusterRef(cluster)
    }
}

impl Deref for ClusterRef {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl Drop for ClusterRef {
    fn drop(&mut self) {
        // The cluster may end with another test, which passes.
        if std::thread::panicking() {
            keep_logs(self.home());
        }
    }
}
