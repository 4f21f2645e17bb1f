//! Tests clients that ask for much, never read, or vanish.

use std::io::Write as _;
use std::net::TcpStream;

use kvd_etcd_proto::{
    Compare, Method, RangeRequest, RangeResponse, SortOrder, TxnRequest, TxnResponse,
    WatchCreateRequest, json,
};
use kvd_tests::Cluster;

use super::calls::*;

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

#[test]
fn watcher_that_does_not_read_gets_everything_later_and_vanished_ones_are_released() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        let mut slow = Watching::open(&cluster.etcd_client(0)).await;
        slow.create("k", WatchCreateRequest::default()).await;
        let create = br#"{"create_request":{"key":"aw==","range_end":"bA=="}}"#;
        let vanishing: Vec<_> = (0..4)
            .map(|_| ask_and_stall(cluster, "/v3/watch", create))
            .collect();
        let watchers = || metric(cluster, "etcd_debugging_mvcc_watcher_total");
        soon("the watchers", async || watchers() == 5).await;

        fill(&client, "k", 1_500, vec![0; 10_000].into()).await;
        drop(vanishing);
        soon("their end", async || watchers() == 1).await;
        let mut count = 0;
        while count < 1_500 {
            for event in slow.next().await.events {
                assert_eq!(event.kv.unwrap().key, format!("k{count:07}"));
                count += 1;
            }
        }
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

/// The list has more keys than one batch of a sort.
#[test]
fn sorted_lists_that_nobody_reads_do_not_hold_up_another_one() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 34_000, vec![0; 200].into()).await;
        let descending = RangeRequest {
            sort_order: SortOrder::Descend as i32,
            limit: 33_999,
            ..prefixed("k")
        };
        let mut unread = Vec::new();
        for deaf in [cluster.etcd_client(0), cluster.etcd_client(0)] {
            let request = futures_util::stream::iter([descending.clone()]);
            unread.push(
                deaf.stream::<RangeResponse>(Method::Range, request)
                    .await
                    .unwrap(),
            );
        }
        let answer = range(&client, descending).await;
        let keys = (1..34_000).rev().map(|number| format!("k{number:07}"));
        assert!(answer.more && answer.kvs.iter().map(|kv| kv.key.clone()).eq(keys));
        // The others were not ended to make room.
        let read = unread.iter_mut().map(|list| list.message());
        let lists = futures_util::future::join_all(read).await;
        assert!(lists.iter().all(Result::is_ok));
    });
}

/// One view wakes all the transactions at once.
#[test]
fn put_overtakes_many_long_comparisons_of_another_client() {
    with_cluster(1, async |cluster| {
        let (client, other) = (cluster.etcd_client(0), cluster.etcd_client(0));
        fill(&other, "k", 1_000, "".into()).await;
        let RangeRequest { key, range_end, .. } = prefixed("k");
        let compare = Compare {
            key,
            range_end,
            version: 1,
            ..Compare::default()
        };
        let txn = TxnRequest {
            compare: vec![compare; 128],
            ..TxnRequest::default()
        };
        let mut long = tokio::task::JoinSet::new();
        for _ in 0..400 {
            let (client, txn) = (client.clone(), txn.clone());
            long.spawn(async move { client.call::<TxnResponse>(Method::Txn, txn).await });
        }
        long.join_next().await.unwrap().unwrap().unwrap();
        put(&other, "a", "").await;
        let done = r#"grpc_server_handled_total{grpc_code="OK",grpc_method="Txn",grpc_service="etcdserverpb.KV",grpc_type="unary"}"#;
        assert!(metric(cluster, done) < 400);
    });
}
