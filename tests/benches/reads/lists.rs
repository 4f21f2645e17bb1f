//! Reads of the past, sorts, and the history of a key.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Instant;

use bytes::Bytes;
use futures_util::future::join_all;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{
    HashKvRequest, HashKvResponse, Method, RangeRequest, RequestOp, SortOrder, SortTarget,
    TxnRequest, TxnResponse,
};

use kvd_tests::etcd_calls::{delete, fill, grant, prefixed, put, put_of, range};
use kvd_tests::{Cluster, EtcdAccess, HttpConnection};

use super::Server;
use super::watches::{prefix, watch};

const ROUNDS: u32 = 3;
pub(super) const VALUE: Bytes = Bytes::from_static(&[b'v'; 100]);

/// Makes a revision for each round of two jobs, so that no round profits from an earlier count.
async fn mark(client: &Client) -> i64 {
    let first = put(client, "mark", "").await;
    for _ in 0..4 * ROUNDS {
        put(client, "mark", "").await;
    }
    first
}

/// Measures a count, a page and a whole list at past revisions that have this many keys.
async fn read_past(server: &mut Server<'_>, names: [&'static str; 3], mut first: i64, keys: usize) {
    for (name, (count_only, limit, found)) in
        names
            .into_iter()
            .zip([(true, 0, 0), (false, 100, 100), (false, 0, keys)])
    {
        let read = async |client: &Client, round| {
            let request = RangeRequest {
                revision: first + round,
                count_only,
                limit,
                ..prefixed("k/")
            };
            let answer = range(client, request).await;
            assert_eq!((answer.count as usize, answer.kvs.len()), (keys, found));
        };
        server.measure(name, ROUNDS, read).await;
        first += i64::from(ROUNDS);
    }
}

pub(super) async fn far_past(server: &mut Server<'_>) {
    let keys = 50_000 * server.scale;
    fill(&server.client, "k/", keys, VALUE).await;
    let first = mark(&server.client).await;
    for _ in 0..2 {
        fill(&server.client, "k/", keys, VALUE).await;
    }
    read_past(
        server,
        ["past-far-count", "past-far-page", "past-far-all"],
        first,
        keys,
    )
    .await;
    let hash = async |client: &Client, round| {
        let request = HashKvRequest {
            revision: first + round,
        };
        let _: HashKvResponse = client.call(Method::HashKv, request).await.expect("a hash");
    };
    server.measure("hashkv-past", ROUNDS, hash).await;
    let catch_up = async |client: &Client, _| {
        let mut watching = watch(client, [prefix("k/")].into_iter(), first).await;
        let mut events = 0;
        while events < 2 * keys {
            events += watching.next().await.events.len();
        }
    };
    server.measure("watch-far", 1, catch_up).await;
}

pub(super) async fn deleted(server: &mut Server<'_>) {
    let keys = 50_000 * server.scale;
    fill(&server.client, "k/", keys, VALUE).await;
    let first = mark(&server.client).await;
    delete(&server.client, "k/").await;
    fill(&server.client, "k/new", keys, VALUE).await;
    read_past(
        server,
        [
            "past-deleted-count",
            "past-deleted-page",
            "past-deleted-all",
        ],
        first,
        keys,
    )
    .await;
}

pub(super) async fn many_beside_newer_keys(server: &mut Server<'_>) {
    const CALLS: i64 = 400;
    fill(&server.client, "k/z", 10, VALUE).await;
    let first = put(&server.client, "mark", "").await;
    join_all((1..CALLS).map(|_| put(&server.client, "mark", ""))).await;
    fill(&server.client, "k/", 30_000 * server.scale, VALUE).await;
    let read = async |client: &Client, _| {
        let at = |revision| {
            range(
                client,
                RangeRequest {
                    revision,
                    ..prefixed("k/")
                },
            )
        };
        let answers = join_all((first..first + CALLS).map(at)).await;
        assert!(answers.iter().all(|answer| answer.kvs.len() == 10));
    };
    server.measure("past-400-at-once", 1, read).await;
}

pub(super) async fn sorts(server: &mut Server<'_>) {
    let keys = 100_000 * server.scale;
    // Later keys are written first, so that the orders differ.
    for prefix in ["k/d/", "k/c/", "k/b/", "k/a/"] {
        fill(&server.client, prefix, keys, VALUE).await;
    }
    let sorts = [
        (
            "sort-mod-huge",
            "k/",
            SortTarget::Mod,
            SortOrder::Ascend,
            0,
            4 * keys,
        ),
        (
            "sort-version",
            "k/a/",
            SortTarget::Version,
            SortOrder::Descend,
            0,
            keys,
        ),
        (
            "sort-value",
            "k/a/",
            SortTarget::Value,
            SortOrder::Ascend,
            0,
            keys,
        ),
        (
            "range-reverse-page",
            "k/a/",
            SortTarget::Key,
            SortOrder::Descend,
            100,
            100,
        ),
    ];
    for (name, prefix, target, order, limit, found) in sorts {
        let request = RangeRequest {
            sort_target: target as i32,
            sort_order: order as i32,
            keys_only: prefix == "k/",
            limit,
            ..prefixed(prefix)
        };
        let read = async |client: &Client, _| {
            assert_eq!(range(client, request.clone()).await.kvs.len(), found)
        };
        server.measure(name, 2, read).await;
    }
    for (name, count_only) in [("txn-put-and-count", true), ("txn-put-and-list", false)] {
        let write = RequestOp {
            request_put: Some(put_of("k/a/own", VALUE).into()),
            ..Default::default()
        };
        let read = RangeRequest {
            count_only,
            ..prefixed("k/a/")
        };
        let read = RequestOp {
            request_range: Some(read.into()),
            ..Default::default()
        };
        let txn = TxnRequest {
            success: vec![write, read],
            ..Default::default()
        };
        let run = async |client: &Client, _| {
            let _: TxnResponse = client
                .call(Method::Txn, txn.clone())
                .await
                .expect("a transaction");
        };
        server.measure(name, ROUNDS, run).await;
    }
}

/// Pages through the versions of a key. etcd has no such call, and gets a watch in JSON instead.
pub(super) async fn history(server: &mut Server<'_>) {
    let versions = 25_000 * server.scale;
    for _ in 0..versions / 100 {
        join_all((0..100).map(|_| put(&server.client, "hot", VALUE))).await;
    }
    let (address, is_kvd) = (server.address, server.kvd.is_some());
    let read = async |_: &Client, _| {
        let mut found = 0;
        if is_kvd {
            let mut connection = HttpConnection::open(address).expect("it listens");
            let mut next = Some("/history/hot".to_owned());
            while let Some(path) = next {
                connection.send("GET", &path, b"").expect("it reads");
                let page = connection.answer().expect("a page").json();
                found += page["changes"].as_array().expect("a list").len();
                next = page["next"].as_str().map(str::to_owned);
            }
        } else {
            let body = r#"{"create_request":{"key":"aG90","start_revision":1}}"#;
            let mut stream = TcpStream::connect(address).expect("it listens");
            write!(
                stream,
                "POST /v3/watch HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .expect("it reads");
            let mut lines = BufReader::new(stream).lines();
            while found < versions {
                found += lines
                    .next()
                    .expect("no end")
                    .expect("a line")
                    .matches("mod_revision")
                    .count();
            }
        }
        assert_eq!(found, versions);
    };
    server.measure("http-history", 1, read).await;
}

/// Prints the time of `kvctl export` for three keys, beside few leases and beside many.
pub(super) async fn export(scale: usize) {
    const ROUNDS: u32 = 20;
    let builder = Cluster::builder()
        .as_shipped()
        .nodes(1)
        .etcd(EtcdAccess::Plain);
    let cluster = builder.build();
    let client = cluster.etcd_client(0);
    fill(&client, "k/", 3, VALUE).await;
    let mut leases = 0;
    for wanted in [1_000, 100_000 * scale] {
        while leases < wanted {
            leases += join_all((0..1_000).map(|_| grant(&client))).await.len();
        }
        let began = Instant::now();
        for _ in 0..ROUNDS {
            cluster.kvctl(&["export", "k/"]).ok();
        }
        println!(
            "export beside {leases} leases: {:.2?}",
            began.elapsed() / ROUNDS
        );
    }
}
