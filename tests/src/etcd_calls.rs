//! Short forms of the calls of the etcd API that many tests make. They panic if a call fails.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::{Status, Streaming};
use kvd_etcd_proto::{
    DeleteRangeRequest, DeleteRangeResponse, Error, LeaseGrantRequest, LeaseGrantResponse, Method,
    PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest,
    TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use tokio::sync::mpsc;

use crate::{Cluster, EtcdAccess, PATIENCE, http_request, open_runtime};

/// Runs a test on a cluster whose plain callers are administrators.
pub fn with_cluster(nodes: usize, test: impl AsyncFnOnce(&mut Cluster)) {
    let mut cluster = Cluster::builder()
        .nodes(nodes)
        .etcd(EtcdAccess::Plain)
        .build();
    open_runtime().block_on(test(&mut cluster));
}

/// As [`eventually`](crate::eventually), while other tasks go on.
pub async fn soon(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds().await {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Checks the code and the text of a refusal.
#[track_caller]
pub fn assert_refused<T>(answer: Result<T, Status>, expected: Error) {
    let status = answer.err().expect("a refusal");
    assert_eq!(
        (status.code(), status.message()),
        (expected.code(), expected.text())
    );
}

/// The revision in the header of an answer.
pub fn revision(header: Option<ResponseHeader>) -> i64 {
    header.expect("a header").revision
}

/// A put without options.
pub fn put_of(key: &str, value: impl Into<Bytes>) -> PutRequest {
    PutRequest {
        key: key.to_owned().into(),
        value: value.into(),
        ..PutRequest::default()
    }
}

/// Returns the revision, or the refusal.
pub async fn try_put(client: &Client, request: PutRequest) -> Result<i64, Status> {
    let answer: PutResponse = client.call(Method::Put, request).await?;
    Ok(revision(answer.header))
}

/// Returns the revision.
pub async fn put(client: &Client, key: &str, value: impl Into<Bytes>) -> i64 {
    try_put(client, put_of(key, value)).await.expect("a put")
}

/// Puts the keys `PREFIX0000000`, `PREFIX0000001` and so on.
pub async fn fill(client: &Client, prefix: &str, count: usize, value: Bytes) {
    let step = |number| RequestOp {
        request_put: Some(put_of(&format!("{prefix}{number:07}"), value.clone()).into()),
        ..RequestOp::default()
    };
    let batch = 128.min(1_000_000 / value.len().max(1)).max(1);
    for first in (0..count).step_by(batch) {
        let txn = TxnRequest {
            success: (first..count.min(first + batch)).map(step).collect(),
            ..TxnRequest::default()
        };
        let _: TxnResponse = client.call(Method::Txn, txn).await.expect("puts");
    }
}

/// The keys that start with a prefix, which is made of letters and slashes.
pub fn prefixed(prefix: &str) -> RangeRequest {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("a prefix") += 1;
    RangeRequest {
        key: prefix.to_owned().into(),
        range_end: end.into(),
        ..RangeRequest::default()
    }
}

/// Reads keys.
pub async fn range(client: &Client, request: RangeRequest) -> RangeResponse {
    client.call(Method::Range, request).await.expect("a range")
}

/// Deletes the keys that start with a prefix.
pub async fn delete(client: &Client, prefix: &str) -> DeleteRangeResponse {
    let RangeRequest { key, range_end, .. } = prefixed(prefix);
    let request = DeleteRangeRequest {
        key,
        range_end,
        prev_kv: false,
    };
    client
        .call(Method::DeleteRange, request)
        .await
        .expect("a deletion")
}

/// Grants a lease of ten minutes, and returns its id.
pub async fn grant(client: &Client) -> i64 {
    let request = LeaseGrantRequest { ttl: 600, id: 0 };
    let granted: LeaseGrantResponse = client
        .call(Method::LeaseGrant, request)
        .await
        .expect("a lease");
    granted.id
}

/// A metric of the first node, without labels.
pub fn metric(cluster: &Cluster, name: &str) -> u64 {
    let text = http_request(cluster.nodes[0].etcd(), "GET", "/metrics", &[], b"")
        .expect("metrics")
        .text();
    let value = text.lines().find_map(|line| line.strip_prefix(name));
    value.map_or(0, |value| value.trim().parse().expect("a number"))
}

/// A stream of the service `Watch`.
pub struct Watching {
    requests: mpsc::UnboundedSender<WatchRequest>,
    /// What the server sends.
    pub answers: Streaming<WatchResponse>,
}

impl Watching {
    /// Opens a stream without watchers.
    pub async fn open(client: &Client) -> Watching {
        Watching::open_with(client, []).await
    }

    /// Opens a stream with its first requests. etcd sends its headers only with the first answer.
    pub async fn open_with(
        client: &Client,
        first: impl IntoIterator<Item = WatchRequest>,
    ) -> Watching {
        let (requests, mut sent) = mpsc::unbounded_channel();
        for request in first {
            requests.send(request).expect("the receiver is here");
        }
        let sent = futures_util::stream::poll_fn(move |context| sent.poll_recv(context));
        let answers = client.stream(Method::Watch, sent).await.expect("a stream");
        Watching { requests, answers }
    }

    /// Sends a request without waiting for its answer.
    pub fn send(&self, request: WatchRequest) {
        self.requests.send(request).expect("the stream is open");
    }

    /// Creates a watcher of a prefix, and waits for the answer to that.
    pub async fn create(&mut self, prefix: &str, options: WatchCreateRequest) {
        let RangeRequest { key, range_end, .. } = prefixed(prefix);
        self.send(WatchRequest {
            create_request: Some(WatchCreateRequest {
                key,
                range_end,
                ..options
            }),
            ..WatchRequest::default()
        });
        let answer = self.next().await;
        assert!(answer.created && !answer.canceled, "{answer:?}");
    }

    /// Waits for the next answer.
    pub async fn next(&mut self) -> WatchResponse {
        let next = tokio::time::timeout(PATIENCE, self.answers.message()).await;
        next.expect("in time").expect("no error").expect("no end")
    }
}
