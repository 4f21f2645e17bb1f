//! Tests what a client says about a node that is stopping.

use std::sync::Arc;

use kvd_tests::{Cluster, open_runtime, run_command};
use raft_net::{AdmitAll, Credentials, Endpoint, EndpointOptions, Hello, Identity};

/// The transport of the first node, without the rest of it.
fn transport(cluster: &Cluster) -> Endpoint {
    let (node, ca) = (&cluster.nodes[0], cluster.secret("ca.pem"));
    let files = [
        node.certificate_file(),
        node.certificate_file().with_extension("key"),
    ];
    let [cert, key] = files.map(|file| std::fs::read(file).expect("the node has joined"));
    let credentials = Credentials::from_pem(ca.as_bytes(), &cert, &key).expect("they are valid");
    let Identity::Node { cluster, id, .. } = *credentials.identity() else {
        panic!("no certificate of a node");
    };
    let hello = Hello {
        cluster,
        node: id,
        boot_counter: 1,
        boot_id: 1,
        cluster_epoch: 0,
        version: 1,
    };
    let options = EndpointOptions::new(node.address);
    let bound = Endpoint::bind(options, credentials, hello, Arc::new(AdmitAll));
    bound.expect("the port is free").0
}

/// A real node is in this state only for a moment: it has closed its transport, but not its socket.
#[test]
fn a_node_that_is_stopping_is_unreachable_and_blames_no_certificate() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let get = cluster.kvctl_command(&["get", "k", "--timeout", "500ms"]);
    let ran = open_runtime().block_on(async {
        let transport = transport(&cluster);
        transport.close("the node is stopping").await;
        tokio::task::spawn_blocking(|| run_command(get, b"")).await
    });
    let ran = ran.unwrap().expect_code(3);
    assert!(!ran.stderr.contains("certificate"), "{ran:?}");
}
