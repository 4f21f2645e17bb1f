//! Tests that an orderly stop fails no request over HTTP/1.1. The Go client tests gRPC.

use std::net::SocketAddr;
use std::sync::Barrier;

use kvd_tests::{Cluster, EtcdAccess, HttpConnection};

/// Writes until an answer closes the connection.
fn write_to_the_end(to: SocketAddr, path: &str, begun: &Barrier) {
    let mut connection = HttpConnection::open(to).expect("a connection");
    let mut write = || {
        connection.send("POST", path, br#"{"key":"YQ=="}"#)?;
        connection.answer()
    };
    let mut last = write();
    begun.wait();
    loop {
        let answer = last.expect("a connection");
        assert_eq!(answer.code, 200, "{}", answer.text());
        if answer.header("connection").as_deref() == Some("close") {
            return;
        }
        last = write();
    }
}

#[test]
fn busy_connections_get_all_their_answers_and_are_told_to_close() {
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Plain).build();
    for after_leader in [1, 0] {
        let place = (cluster.leader() + after_leader) % 3;
        let (node, begun) = (&mut cluster.nodes[place], &Barrier::new(9));
        std::thread::scope(|scope| {
            for (to, path) in [(node.http, "/set/a"), (node.etcd(), "/v3/kv/put")].repeat(4) {
                scope.spawn(move || write_to_the_end(to, path, begun));
            }
            begun.wait();
            node.stop();
        });
        node.start();
        cluster.wait_converged();
    }
}
