//! Tests reads and watches at a node that is behind the others.

use kvd_etcd_proto::client::tonic::Code;
use kvd_etcd_proto::{
    CompactionRequest, HeaderResponse, Method, RangeRequest, RangeResponse, RequestOp, TxnRequest,
    TxnResponse, WatchCreateRequest,
};
use kvd_tests::etcd_calls::*;

#[test]
fn restarted_node_without_a_quorum_serves_its_last_state_and_no_earlier_one() {
    with_cluster(2, async |cluster| {
        let client = cluster.etcd_client(0);
        put(&client, "flag", "old").await;
        for _ in 0..10 {
            fill(&client, "k", 3_000, vec![0; 100].into()).await;
        }
        put(&client, "flag", "new").await;
        // The log notes a commit together with the next entry.
        put(&client, "other", "").await;
        cluster.nodes[0].stop();
        cluster.nodes[1].kill();
        cluster.nodes[0].start();
        let client = cluster.etcd_client(0);
        let local = RangeRequest {
            serializable: true,
            ..prefixed("flag")
        };
        soon("a local read", async || {
            let step = RequestOp {
                request_range: Some(local.clone().into()),
                ..RequestOp::default()
            };
            let txn = TxnRequest {
                success: vec![step],
                ..TxnRequest::default()
            };
            let (read, nested) = tokio::join!(
                client.call::<RangeResponse>(Method::Range, local.clone()),
                client.call::<TxnResponse>(Method::Txn, txn)
            );
            let nested = nested.map(|it| it.responses[0].response_range.clone().unwrap().kvs);
            for found in [read.clone().map(|it| it.kvs), nested] {
                match found {
                    Ok(kvs) => assert_eq!(kvs[0].value, "new"),
                    Err(status) => assert_eq!(status.code(), Code::Unavailable),
                }
            }
            read.is_ok()
        })
        .await;
    });
}

#[test]
fn watchers_of_a_paused_follower_outlive_a_compaction() {
    with_cluster(3, async |cluster| {
        let leader = cluster.leader();
        let (client, follower) = (cluster.etcd_client(leader), (leader + 1) % 3);
        let mut watching = Watching::open(&cluster.etcd_client(follower)).await;
        for prefix in ["busy", "quiet"] {
            watching.create(prefix, WatchCreateRequest::default()).await;
        }
        cluster.nodes[follower].pause();
        put(&client, "busy", "").await;
        let revision = put(&client, "busy", "").await;
        let compaction = CompactionRequest {
            revision,
            physical: false,
        };
        let _: HeaderResponse = client.call(Method::Compact, compaction).await.unwrap();
        put(&client, "quiet", "").await;
        cluster.nodes[follower].resume();
        let mut events = 0;
        while events < 3 {
            let message = watching.next().await;
            assert!(!message.canceled, "{message:?}");
            events += message.events.len();
        }
        let too_late = WatchCreateRequest {
            start_revision: revision - 1,
            ..WatchCreateRequest::default()
        };
        watching.create("busy", too_late).await;
        assert_eq!(watching.next().await.compact_revision, revision);
    });
}
