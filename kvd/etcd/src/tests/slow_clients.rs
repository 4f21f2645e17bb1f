//! Tests clients that ask for much, never read, or vanish.

use kvd_etcd_proto::{
    Compare, Method, RangeRequest, RangeResponse, SortOrder, TxnRequest, TxnResponse,
    WatchCreateRequest,
};
use tokio::io::{AsyncWriteExt as _, DuplexStream};

use super::calls::*;
use super::served::{Served, with_server};

/// Sends a request to the gateway, and never reads the answer.
async fn ask_and_stall(server: &Served, path: &str, body: &[u8]) -> DuplexStream {
    let (mut stream, length) = (server.connect(), body.len());
    let head =
        format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    stream
}

#[test]
fn watcher_that_does_not_read_gets_everything_later_and_vanished_ones_are_released() {
    with_server(async |server| {
        let client = server.client();
        let mut slow = Watching::open(&server.client()).await;
        slow.create("k", WatchCreateRequest::default()).await;
        let create = br#"{"create_request":{"key":"aw==","range_end":"bA=="}}"#;
        let stall = |_| ask_and_stall(server, "/v3/watch", create);
        let vanishing = futures_util::future::join_all((0..4).map(stall)).await;
        let watchers = async || server.metric("etcd_debugging_mvcc_watcher_total").await;
        soon(async || watchers().await == 5).await;

        fill(&client, "k", 1_500, vec![0; 10_000].into()).await;
        drop(vanishing);
        soon(async || watchers().await == 1).await;
        let mut count = 0;
        while count < 1_500 {
            for event in slow.next().await.events {
                assert_eq!(event.kv.unwrap().key, format!("k{count:07}"));
                count += 1;
            }
        }
    });
}

/// The list has more keys than one batch of a sort.
#[test]
fn sorted_lists_that_nobody_reads_do_not_hold_up_another_one() {
    with_server(async |server| {
        let client = server.client();
        fill(&client, "k", 34_000, vec![0; 200].into()).await;
        let descending = RangeRequest {
            sort_order: SortOrder::Descend as i32,
            limit: 33_999,
            ..prefixed("k")
        };
        let mut unread = Vec::new();
        for deaf in [server.client(), server.client()] {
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
    with_server(async |server| {
        let (client, other) = (server.client(), server.client());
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
        assert!(server.metric(done).await < 400);
    });
}
