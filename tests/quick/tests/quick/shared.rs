//! Tests that share one healthy cluster, and change only their own keys.

mod contexts;
mod habits;
mod http;
mod import;
mod kvctl;
mod limits;

use kvd_tests::{Cluster, ClusterRef, SharedCluster};

fn cluster() -> ClusterRef {
    static SHARED: SharedCluster = SharedCluster::new();
    SHARED.get(Cluster::steady)
}
