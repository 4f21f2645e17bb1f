//! Writes beside many watchers, and watchers that resume from before a cut.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{
    HeaderResponse, LeaseId, Method, PutRequest, RequestOp, TxnRequest, TxnResponse,
    WatchCreateRequest, WatchRequest,
};
use kvd_tests::etcd_calls::{Watching, delete, fill, grant, prefixed, put, put_of};
use kvd_tests::{Cluster, EtcdAccess};

use super::Server;
use super::lists::VALUE;

/// A stream with a watcher for each range.
pub(super) async fn watch(
    client: &Client,
    ranges: impl ExactSizeIterator<Item = (Bytes, Bytes)>,
    start_revision: i64,
) -> Watching {
    let count = ranges.len();
    let request = |(key, range_end)| WatchRequest {
        create_request: Some(WatchCreateRequest {
            key,
            range_end,
            start_revision,
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut watching = Watching::open_with(client, ranges.map(request)).await;
    for _ in 0..count {
        let answer = watching.next().await;
        assert!(answer.created && !answer.canceled, "{answer:?}");
    }
    watching
}

pub(super) fn prefix(prefix: &str) -> (Bytes, Bytes) {
    let request = prefixed(prefix);
    (request.key, request.range_end)
}

pub(super) async fn beside_delete(server: &mut Server<'_>) {
    fill(&server.client, "k/", 20_000 * server.scale, VALUE).await;
    let ranges = (0..5_000 * server.scale).map(|number| prefix(&format!("w/{number}/")));
    let mut watching = watch(&server.client, ranges, 0).await;
    let job = async |client: &Client, _| {
        delete(client, "k/").await;
        put(client, "w/7/k", "").await;
        assert_eq!(watching.next().await.events.len(), 1);
    };
    server.measure("watch-beside-delete", 1, job).await;
}

pub(super) async fn beside_revoke(server: &mut Server<'_>) {
    let (client, lease) = (&server.client, grant(&server.client).await);
    for batch in 0..500 * server.scale {
        let step = |number| {
            let put = PutRequest {
                lease,
                ..put_of(&format!("k/{batch}/{number}"), VALUE)
            };
            RequestOp {
                request_put: Some(put.into()),
                ..Default::default()
            }
        };
        let txn = TxnRequest {
            success: (0..100).map(step).collect(),
            ..Default::default()
        };
        let _: TxnResponse = client.call(Method::Txn, txn).await.expect("puts");
    }
    let stream = |number| watch(client, [prefix(&format!("w/{number}/"))].into_iter(), 0);
    let mut streams = join_all((0..300 * server.scale).map(stream)).await;
    let job = async |client: &Client, _| {
        let _: HeaderResponse = client
            .call(Method::LeaseRevoke, LeaseId { id: lease })
            .await
            .expect("a lease");
        put(client, "w/7/k", "").await;
        assert_eq!(streams[7].next().await.events.len(), 1);
    };
    server.measure("watch-beside-revoke", 1, job).await;
}

pub(super) async fn put_beside_ranges(server: &mut Server<'_>) {
    let range = |number| {
        (
            format!("w/{number}/a").into(),
            format!("w/{number}/z").into(),
        )
    };
    let mut watching = watch(&server.client, (0..20_000 * server.scale).map(range), 0).await;
    let job = async |client: &Client, round| {
        put(client, &format!("w/{round}/k"), VALUE).await;
        assert_eq!(watching.next().await.events.len(), 1);
    };
    server.measure("watch-put-beside-ranges", 1_000, job).await;
}

/// Watchers of a large quiet prefix resume from before a cut, while another key is overwritten. Prints
/// the time from their first request until all have the event of a put that follows their requests.
pub(super) async fn resume(scale: usize) {
    const PIECE_BYTES: u64 = 100_000;
    for (budget, watchers, rate) in [
        ("128MiB", 400, 0),
        ("128MiB", 400, 1_000_000),
        ("128MiB", 400, 2_500_000),
        ("4GiB", 1_200, 1_600_000),
    ] {
        let builder = Cluster::builder()
            .as_shipped()
            .nodes(1)
            .etcd(EtcdAccess::Plain);
        let cluster = builder.set("limits", "memory_bytes", budget).build();
        let client = cluster.etcd_client(0);
        fill(&client, "q/", 50_000 * scale, VALUE).await;
        let start = put(&client, "other", "").await;
        let oldest = || {
            cluster.nodes[0]
                .get("/history/none")
                .expect("it runs")
                .json()["oldest_revision"]
                .as_i64()
        };
        while oldest() <= Some(start + 1) {
            put(&client, "other", vec![0; 1_000_000]).await;
        }
        let overwrite = async {
            let mut ticks = tokio::time::interval(Duration::from_secs_f64(
                PIECE_BYTES as f64 / f64::from(rate).max(1.0),
            ));
            loop {
                ticks.tick().await;
                put(&client, "other", vec![0; PIECE_BYTES as usize]).await;
            }
        };
        let resume = async {
            let began = Instant::now();
            let stream = |_| watch(&client, std::iter::repeat_n(prefix("q/"), 10), start);
            let mut streams = join_all((0..watchers * scale / 10).map(stream)).await;
            put(&client, "q/new", "").await;
            for stream in &mut streams {
                for _ in 0..10 {
                    assert_eq!(stream.next().await.events.len(), 1);
                }
            }
            began.elapsed()
        };
        tokio::select! {
            () = overwrite => {}
            time = resume => println!("{} watchers resume in {budget}, beside {rate} B/s: {time:.2?}", watchers * scale),
        }
    }
}
