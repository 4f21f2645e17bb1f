//! Tests clients that ask for much, never read, or vanish.

use std::error::Error as _;
use std::time::Duration;

use futures_util::stream::iter;
use h2::Reason;
use kvd_etcd_proto::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, Empty, Method, RangeRequest, RangeResponse,
    RequestOp, SortOrder, SortTarget, TxnRequest, TxnResponse, WatchCreateRequest,
};
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tonic::Status;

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

#[test]
fn only_a_read_that_is_ended_within_a_message_gets_the_code_for_overload() {
    with_server(async |server| {
        fill(&server.client(), "k", 1_000, vec![0; 10_000].into()).await;
        let mut watching = Watching::open(&server.client()).await;
        let create = WatchCreateRequest {
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        watching.create("k", create).await;
        let (reader, writer) = (server.client(), server.client());
        let read = reader.stream::<RangeResponse>(Method::Range, iter([prefixed("k")]));
        let mut read = read.await.unwrap();
        let RangeRequest { key, range_end, .. } = prefixed("k");
        let delete = DeleteRangeRequest {
            key,
            range_end,
            prev_kv: true,
        };
        let write = writer.stream::<DeleteRangeResponse>(Method::DeleteRange, iter([delete]));
        let mut write = write.await.unwrap();

        // The paused time passes when all three wait for their clients.
        tokio::time::sleep(Duration::from_secs(1)).await;
        server.1.end_views(u64::MAX);
        let ends = [
            read.message().await.map(drop),
            write.message().await.map(drop),
            watching.answers.message().await.map(drop),
        ];
        let reason = |ended: Result<(), Status>| {
            let status = ended.unwrap_err();
            let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
            causes.find_map(|cause| cause.downcast_ref::<h2::Error>()?.reason())
        };
        let expected = [
            Reason::ENHANCE_YOUR_CALM,
            Reason::INTERNAL_ERROR,
            Reason::INTERNAL_ERROR,
        ];
        assert_eq!(ends.map(reason), expected.map(Some));
    });
}

/// A range that needs a sort.
fn newest_keys(limit: i64) -> RangeRequest {
    RangeRequest {
        sort_order: SortOrder::Descend as i32,
        sort_target: SortTarget::Mod as i32,
        limit,
        ..prefixed("k")
    }
}

#[test]
fn long_walk_is_ended_alone_if_its_view_keeps_too_much() {
    with_server(async |server| {
        let client = server.client();
        fill(&client, "k", 50_000, "".into()).await;
        let sort = newest_keys(1);
        let txn = TxnRequest {
            success: vec![RequestOp {
                request_range: Some(sort.clone().into()),
                ..RequestOp::default()
            }],
            ..TxnRequest::default()
        };
        let account = server.1.clone();
        let ending = tokio::spawn(async move {
            loop {
                account.end_views(u64::MAX);
                // A second order would close the connection of a stream that has not ended yet.
                for _ in 0..8 {
                    tokio::task::yield_now().await;
                }
            }
        });
        let ends = [
            client.call::<Empty>(Method::Range, sort).await,
            client.call::<Empty>(Method::Txn, txn).await,
            client.call::<Empty>(Method::Hash, Empty {}).await,
            client.call::<Empty>(Method::HashKv, Empty {}).await,
        ];
        ending.abort();
        for ended in ends {
            assert!(ended.unwrap_err().message().contains("memory is short"));
        }
    });
}

#[test]
fn sorts_that_wait_take_no_memory() {
    with_server(async |server| {
        let client = server.client();
        fill(&client, "k", 20_000, "".into()).await;
        let sort = newest_keys(1_025);
        let ask = |_| client.call::<RangeResponse>(Method::Range, sort.clone());
        let mut most_bytes = 0;
        let sample = async {
            loop {
                most_bytes = most_bytes.max(server.1.held(kvd_account::Kind::Answer));
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            answers = futures_util::future::try_join_all((0..20).map(ask)) => drop(answers.unwrap()),
            () = sample => {}
        }
        assert!(most_bytes < 8 * 16 * 20_000, "{most_bytes}");
    });
}

#[test]
fn lists_and_sorted_pages_pass_the_sorts_that_wait_for_slow_readers() {
    with_server(async |server| {
        let client = server.client();
        fill(&client, "k", 20_000, vec![0; 200].into()).await;
        server.1.tick(8 << 20, 0);
        let mut unread = tokio::task::JoinSet::new();
        for _ in 0..40 {
            let deaf = server.client();
            unread.spawn(async move {
                let _list = deaf
                    .stream::<RangeResponse>(Method::Range, iter([newest_keys(0)]))
                    .await;
                std::future::pending::<()>().await;
            });
        }
        // The paused time passes when all of them wait.
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(server.1.needs_room());
        assert_eq!(range(&client, newest_keys(1_000)).await.kvs.len(), 1_000);
        assert_eq!(range(&client, prefixed("k")).await.kvs.len(), 20_000);
    });
}

/// There is room for one sort, and the first list keeps its sorted keys.
#[test]
fn lists_of_a_transaction_never_wait_for_each_other() {
    with_server(async |server| {
        let client = server.client();
        fill(&client, "k", 20_000, "".into()).await;
        server.1.tick(128 << 10, 0);
        let (sorted, plain) = (newest_keys(0), prefixed("k"));
        for ranges in [[&sorted, &sorted], [&sorted, &plain], [&plain, &sorted]] {
            let read = |range: &RangeRequest| RequestOp {
                request_range: Some(range.clone().into()),
                ..RequestOp::default()
            };
            let txn = TxnRequest {
                success: ranges.map(read).into(),
                ..TxnRequest::default()
            };
            let answer: TxnResponse = client.call(Method::Txn, txn).await.unwrap();
            for (response, request) in answer.responses.into_iter().zip(ranges) {
                let alone = range(&client, request.clone()).await;
                assert!(response.response_range.unwrap().kvs == alone.kvs);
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
            let request = iter([descending.clone()]);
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
