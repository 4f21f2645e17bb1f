//! Tests the memory that a node takes for clients that ask for much and do not read.

use std::io::Write as _;
use std::net::TcpStream;

use kvd_etcd_proto::{Method, RangeRequest, RangeResponse, json};
use kvd_tests::Cluster;
use kvd_tests::etcd_calls::*;

/// What a node may take for all clients of one test.
const GROWTH_BYTES_MAX: u64 = 48 << 20;

/// Sends a request to the gateway, and never reads the answer.
fn ask_and_stall(cluster: &Cluster, path: &str, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.nodes[0].etcd()).expect("a connection");
    let length = body.len();
    write!(
        stream,
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n"
    )
    .expect("room for the request");
    stream.write_all(body).expect("room for the request");
    stream
}

/// The answers would have 750 MB in all.
#[test]
fn lists_that_nobody_reads_take_little_memory() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 2_000, vec![0; 10_000].into()).await;
        let before = cluster.nodes[0].memory_bytes();
        let request = json::encode(&prefixed("k"));
        let _stalled: Vec<_> = (0..4)
            .map(|_| ask_and_stall(cluster, "/v3/kv/range", &request))
            .collect();
        let (deaf, mut unread) = (cluster.etcd_client(0), Vec::new());
        for _ in 0..32 {
            let request = futures_util::stream::iter([prefixed("k")]);
            unread.push(
                deaf.stream::<RangeResponse>(Method::Range, request)
                    .await
                    .unwrap(),
            );
        }
        assert_eq!(range(&client, prefixed("k")).await.kvs.len(), 2_000);
        let grown = cluster.nodes[0].memory_bytes().saturating_sub(before);
        assert!(grown < GROWTH_BYTES_MAX, "{grown}");
    });
}

/// A list is encoded only as fast as its client reads.
#[test]
fn long_list_does_not_hold_up_other_calls() {
    let keys = if test_tier::long() { 1_000_000 } else { 40_000 };
    with_cluster(1, async |cluster| {
        let (client, other) = (cluster.etcd_client(0), cluster.etcd_client(0));
        fill(&client, "k", keys, vec![0; 200].into()).await;
        let sent = || metric(cluster, "etcd_network_client_grpc_sent_bytes_total");
        let one = RangeRequest {
            limit: 1,
            ..prefixed("k")
        };
        range(&other, one.clone()).await;
        let (memory, sent_before) = (cluster.nodes[0].memory_bytes(), sent());

        let request = futures_util::stream::iter([prefixed("k")]);
        let mut list = client
            .stream::<RangeResponse>(Method::Range, request)
            .await
            .unwrap();
        assert_eq!(range(&other, one).await.count, keys as i64);
        assert!(
            sent() - sent_before < 4 << 20,
            "only what the client's window takes is encoded"
        );
        assert_eq!(list.message().await.unwrap().unwrap().kvs.len(), keys);
        let grown = cluster.nodes[0].memory_bytes().saturating_sub(memory);
        assert!(grown < GROWTH_BYTES_MAX, "{grown}");
    });
}
