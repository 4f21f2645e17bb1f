//! Tests what client libraries do or count on, although the API does not describe it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kvd_etcd_proto::{
    LeaseId, LeaseKeepAliveResponse, Method, RangeRequest, WatchCancelRequest, WatchCreateRequest,
    WatchRequest, WatchResponse,
};
use kvd_tests::etcd_calls::*;
use kvd_tests::{Cluster, PATIENCE};
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// More short frames than the HTTP/2 library leaves unread.
const BURST: i64 = 25_000;

fn create(number: i64) -> WatchRequest {
    WatchRequest {
        create_request: Some(WatchCreateRequest {
            key: number.to_string().into(),
            ..WatchCreateRequest::default()
        }),
        ..WatchRequest::default()
    }
}

fn cancel(watch_id: i64) -> WatchRequest {
    WatchRequest {
        cancel_request: Some(WatchCancelRequest { watch_id }),
        ..WatchRequest::default()
    }
}

/// Awaits the answers to `first`. Then it sends each request of `burst` in a frame of its own while
/// the node is paused, and returns the answers to those.
async fn answers_to_burst<R: Message + 'static, A: Message + Default + 'static>(
    cluster: &Cluster,
    method: Method,
    first: Vec<R>,
    burst: Vec<R>,
) -> Vec<A> {
    let (first_count, burst_count) = (first.len(), burst.len());
    let ((begin, begun), (end, ended)) = (oneshot::channel(), oneshot::channel());
    let single = stream::once(begun)
        .flat_map(|burst: Result<Vec<R>, _>| stream::iter(burst.expect("a burst")));
    let single = single.then(|request| async {
        tokio::task::yield_now().await;
        request
    });
    let last = stream::once(async { end.send(()) }).flat_map(|_| stream::empty());
    let requests = stream::iter(first).chain(single).chain(last).boxed();
    let client = cluster.etcd_client(0);
    let answers = client
        .stream::<A>(method, requests)
        .await
        .expect("a stream");
    let mut answers = answers.map(Result::unwrap);
    timeout(PATIENCE, answers.by_ref().take(first_count).count())
        .await
        .expect("in time");
    cluster.nodes[0].pause();
    assert!(begin.send(burst).is_ok());
    // With small socket buffers, the rest follows when the node runs again.
    let _ = timeout(Duration::from_secs(5), ended).await;
    cluster.nodes[0].resume();
    timeout(PATIENCE, answers.take(burst_count).collect())
        .await
        .expect("in time")
}

#[test]
fn burst_of_renewals_is_answered_in_order() {
    with_cluster(1, async |cluster| {
        let lease = grant(&cluster.etcd_client(0)).await;
        let expected = (0..BURST).map(|it| if it % 3 == 0 { (lease, 600) } else { (it, 0) });
        let burst = expected.clone().map(|(id, _)| LeaseId { id }).collect();
        let answers: Vec<LeaseKeepAliveResponse> =
            answers_to_burst(cluster, Method::LeaseKeepAlive, Vec::new(), burst).await;
        assert!(answers.iter().map(|it| (it.id, it.ttl)).eq(expected));
    });
}

#[test]
fn burst_of_cancellations_is_answered() {
    with_cluster(1, async |cluster| {
        let [first, burst] = [create, cancel].map(|request| (0..BURST).map(request).collect());
        let answers: Vec<WatchResponse> =
            answers_to_burst(cluster, Method::Watch, first, burst).await;
        assert!(answers.iter().map(|it| it.watch_id).eq(0..BURST));
    });
}

#[test]
fn half_closed_stream_ends_when_it_has_no_watcher() {
    with_cluster(1, async |cluster| {
        let (client, requests) = (cluster.etcd_client(0), stream::iter([create(0), cancel(0)]));
        let answers = client.stream::<WatchResponse>(Method::Watch, requests);
        let answers = answers.await.unwrap().map(Result::unwrap);
        assert_eq!(timeout(PATIENCE, answers.count()).await, Ok(2));
    });
}

#[test]
fn each_chunk_of_a_watch_at_the_gateway_is_one_message() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 3_000, vec![0; 1_000].into()).await;
        delete(&client, "k").await;
        let mut socket = TcpStream::connect(cluster.nodes[0].etcd()).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let body = r#"{"create_request":{"key":"aw==","range_end":"bA==","start_revision":2}}"#;
        let head = "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length";
        write!(socket, "{head}: {}\r\n\r\n{body}", body.len()).unwrap();
        // The end of a chunk within a message would cut its line.
        let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
        let mut events = 0;
        while events < 6_000 {
            let line = lines.find(|line| line.starts_with('{')).unwrap();
            let message: serde_json::Value = serde_json::from_str(&line).unwrap();
            events += message["result"]["events"].as_array().map_or(0, Vec::len);
        }
    });
}

#[test]
fn pages_of_an_old_revision_count_the_keys_that_are_left() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 1_000, "".into()).await;
        let before = put(&client, "other", "").await;
        fill(&client, "k", 2_000, "".into()).await;
        delete(&client, "k00001").await;
        for passed in [0, 150, 150, 700, 300, 1_000] {
            for (revision, total) in [(before, 1_000), (before + 1 + 2_000 / 128, 2_000)] {
                let key = format!("k{passed:07}").into();
                let page = RangeRequest {
                    key,
                    revision,
                    limit: 1,
                    ..prefixed("k")
                };
                assert_eq!(range(&client, page).await.count, total - passed);
            }
        }
    });
}
