//! Tests reads and writes through the etcd API, beside kvd's own and across failures.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{KeyValue, LeaseId, LeaseKeepAliveResponse, Method, PutRequest, RangeRequest};
use kvd_tests::etcd_calls::*;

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
