//! Tests the choice of the HTTP port for a node that is added to a host with other nodes.

use std::net::{SocketAddr, TcpListener};

use kvd::bundle::Bundle;
use kvd_tests::{Cluster, free_port};

/// Counting up from 7480, the fourth node would get 7483, which is in use here. This happens when
/// n1 of n1 to n4 has been removed.
#[test]
fn a_node_that_is_added_gets_an_http_port_that_nobody_uses() {
    let cluster = Cluster::start();
    let next = SocketAddr::from(([127, 0, 0, 1], 7480 + 3));
    // If this fails, another program uses the port, which serves the test as well.
    let _held = TcpListener::bind(next);
    let bundle = cluster.home().join("n4.kvd");
    let node = format!("n4=127.0.0.1:{}", free_port());
    let file = bundle.display().to_string();
    cluster
        .kvctl(&["member", "add", &node, "--bundle", &file])
        .ok();
    let bundle = Bundle::read_file(&bundle).expect("a bundle");
    let http = bundle.http.expect("a port");
    assert_ne!(http, next);
    TcpListener::bind(http).expect("a port that nobody uses");
}
