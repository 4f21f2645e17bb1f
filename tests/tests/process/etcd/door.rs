//! Tests who gets through to the etcd API: the port, TLS and the limits.

use std::net::TcpListener;

use kvd_tests::{Cluster, EtcdAccess};

#[test]
fn a_busy_port_is_named_at_the_start() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let mut cluster = builder.not_started().build();
    let node = &mut cluster.nodes[0];
    let _taken = TcpListener::bind(node.etcd()).expect("a free port");
    let (_, line) = node.start_refused(&[]);
    let named = format!("etcd listener {}: Address already in use", node.etcd());
    assert!(line.contains(&named), "{line}");
}
