//! Tests reads and writes through the etcd API, beside kvd's own and across failures.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{
    Error, KeyValue, LeaseId, LeaseKeepAliveResponse, Method, PutRequest, RangeRequest,
    RangeResponse, RangeStreamResponse, RequestOp, SortOrder, TxnRequest, TxnResponse, json,
};
use kvd_tests::http_request;

use super::calls::*;

#[test]
fn both_apis_see_the_same_keys_revisions_and_leases() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        assert_eq!(revision(range(&client, prefixed("a")).await.header), 1);
        let lease = grant(&client).await;
        let leased = PutRequest {
            lease,
            ..put_of("a1", "etcd")
        };
        assert_eq!(try_put(&client, leased).await.unwrap(), 2);
        cluster.kvctl_line("set a2 kvd").ok();

        let found = range(&client, prefixed("a")).await.kvs;
        let facts = |kv: &KeyValue| (kv.value.clone(), kv.mod_revision, kv.lease);
        let found: Vec<_> = found.iter().map(facts).collect();
        assert_eq!(found, [("etcd".into(), 2, lease), ("kvd".into(), 3, 0)]);
        assert_eq!(cluster.kvctl_line("get a1 --rev 2").ok().trim(), "etcd");
        cluster.kvctl_line(&format!("lease revoke {lease}")).ok();
        assert_eq!(range(&client, prefixed("a")).await.count, 1);
    });
}

#[test]
fn put_without_options_takes_the_key_from_its_lease() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        let lease = grant(&client).await;
        let leased = PutRequest {
            lease,
            ..put_of("a", "old")
        };
        let created = try_put(&client, leased).await.unwrap();
        assert_eq!(put(&client, "a", "new").await, created + 1);
        cluster.kvctl_line(&format!("lease revoke {lease}")).ok();
        let found = &range(&client, prefixed("a")).await.kvs[0];
        let facts = (found.create_revision, found.version, found.lease);
        assert_eq!(facts, (created, 2, 0));
    });
}

#[test]
fn put_beyond_the_limits_of_only_the_leader_takes_effect_once() {
    with_cluster(3, async |cluster| {
        let leader = cluster.leader();
        let client = cluster.etcd_client((leader + 1) % 3);
        let first = put(&client, "a", "v").await;
        let node = &cluster.nodes[leader];
        node.configure(&[("limits", "value_bytes", 4.into())]);
        node.hang_up();
        node.wait_logged("limits.value_bytes");
        assert_eq!(put(&client, "a", "yellow").await, first + 1);
        assert_eq!(range(&client, prefixed("a")).await.kvs[0].value, "yellow");
    });
}

/// kvd's own limits are lower. Its pages must still get past such keys.
#[test]
fn keys_and_values_may_be_as_large_as_in_etcd() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        let value = Bytes::from(vec![b'v'; 1_500_000]);
        for key in ["k".repeat(65_536), "l".repeat(5_000), "m".to_owned()] {
            put(&client, &key, value.clone()).await;
        }
        assert_eq!(range(&client, prefixed("k")).await.kvs[0].value, value);
        assert_eq!(
            cluster.kvctl_line("export").ok().matches("vvv\n").count(),
            3
        );
        let longer = put_of(&"k".repeat(65_537), "");
        assert_refused(try_put(&client, longer).await, Error::RequestTooLarge);
    });
}

#[test]
fn local_read_sees_the_write_that_the_same_follower_has_answered() {
    with_cluster(3, async |cluster| {
        let follower = (cluster.leader() + 1) % 3;
        let client = cluster.etcd_client(follower);
        for _ in 0..100 {
            let written = put(&client, "a", "").await;
            let local = RangeRequest {
                serializable: true,
                ..prefixed("a")
            };
            assert_eq!(range(&client, local).await.kvs[0].mod_revision, written);
        }
    });
}

/// Puts a key until it is told to stop. No call may fail, and each put makes one version.
async fn keep_writing(client: Client, key: String, stop: Arc<AtomicBool>) {
    let mut count = 0;
    while !stop.load(Ordering::Relaxed) {
        put(&client, &key, "").await;
        count += 1;
        assert_eq!(range(&client, prefixed(&key)).await.kvs[0].version, count);
    }
}

#[test]
fn calls_at_a_follower_succeed_once_each_while_the_leader_dies() {
    with_cluster(3, async |cluster| {
        let leader = cluster.leader();
        let client = cluster.etcd_client((leader + 1) % 3);
        let (id, stop) = (grant(&client).await, Arc::new(AtomicBool::new(false)));
        let write =
            |key: char| tokio::spawn(keep_writing(client.clone(), key.into(), stop.clone()));
        let writers: Vec<_> = ('a'..='p').map(write).collect();
        let reached = async || revision(range(&client, prefixed("z")).await.header);
        soon("writes", async || reached().await > 100).await;

        cluster.nodes[leader].kill();
        let renewed: LeaseKeepAliveResponse = client
            .call(Method::LeaseKeepAlive, LeaseId { id })
            .await
            .unwrap();
        assert_eq!(renewed.ttl, 600);
        let after = reached().await;
        soon("more writes", async || reached().await > after + 100).await;
        stop.store(true, Ordering::Relaxed);
        for writer in writers {
            writer.await.unwrap();
        }
    });
}

/// The lists are too long for one slice, on several levels of the answer.
#[test]
fn long_lists_are_the_same_in_every_form_of_answer() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 6_000, vec![7; 100].into()).await;
        let whole = range(&client, prefixed("k")).await;
        assert_eq!(
            (whole.kvs.len(), whole.count, whole.more),
            (6_000, 6_000, false)
        );

        let mut parts = client
            .stream(
                Method::RangeStream,
                futures_util::stream::iter([prefixed("k")]),
            )
            .await
            .unwrap();
        let (mut joined, mut count) = (RangeResponse::default(), 0);
        while let Some(RangeStreamResponse { range_response }) = parts.message().await.unwrap() {
            assert_eq!(joined.header, None);
            let part = range_response.unwrap();
            joined = RangeResponse {
                kvs: [joined.kvs, part.kvs].concat(),
                ..part
            };
            count += 1;
        }
        assert!(count > 1 && joined == whole);

        let read = |order: SortOrder| RequestOp {
            request_range: Some(
                RangeRequest {
                    sort_order: order as i32,
                    ..prefixed("k")
                }
                .into(),
            ),
            ..RequestOp::default()
        };
        let of = |success| TxnRequest {
            success,
            ..TxnRequest::default()
        };
        let inner = RequestOp {
            request_txn: Some(of(vec![read(SortOrder::Descend)]).into()),
            ..RequestOp::default()
        };
        let txn = of(vec![read(SortOrder::None), inner]);
        let http = http_request(
            cluster.nodes[0].etcd(),
            "POST",
            "/v3/kv/txn",
            &[],
            &json::encode(&txn),
        );
        let answer: TxnResponse = client.call(Method::Txn, txn).await.unwrap();
        assert!(json::decode(&http.unwrap().body) == Ok(answer.clone()));
        let kvs = |txn: &TxnResponse| txn.responses[0].response_range.clone().unwrap().kvs;
        let mut descending = kvs(answer.responses[1].response_txn.as_ref().unwrap());
        descending.reverse();
        assert!(kvs(&answer) == whole.kvs && descending == whole.kvs);
    });
}
