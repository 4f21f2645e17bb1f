//! Tests the program `kvd`: its command line, its settings, the demo, and its life as a service.

mod bad_starts;
mod control;
mod demo;
mod errors;
mod first_start;
mod help;
mod node_dirs;
mod notify;
mod places;
mod reference;
mod self_start;
pub(crate) mod service;

use kvd_tests::Cluster;

/// A cluster of one node that has joined and does not run, with the path of the node's directory.
fn joined() -> (Cluster, String) {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let dir = cluster.nodes[0].dir.display().to_string();
    (cluster, dir)
}
