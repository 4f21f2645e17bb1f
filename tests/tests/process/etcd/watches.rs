//! Tests watches at a node that has lost its leader.

use kvd_etcd_proto::{Error, WatchCreateRequest};
use kvd_tests::PATIENCE;

use super::calls::*;

#[test]
fn stream_that_needs_a_leader_ends_without_one_and_the_others_go_on() {
    with_cluster(2, async |cluster| {
        let client = cluster.etcd_client(0);
        let needy = client.clone().with("hasleader", "true".parse().unwrap());
        let mut streams = [Watching::open(&needy).await, Watching::open(&client).await];
        for stream in &mut streams {
            stream.create("k", WatchCreateRequest::default()).await;
        }
        cluster.nodes[1].kill();
        let ended = tokio::time::timeout(PATIENCE, streams[0].answers.message()).await;
        assert_refused(ended.unwrap(), Error::NoLeader);
        assert_refused(try_put(&needy, put_of("k", "")).await, Error::NoLeader);

        cluster.nodes[1].start();
        soon("a leader", async || {
            try_put(&needy, put_of("k", "")).await.is_ok()
        })
        .await;
        assert!(!streams[1].next().await.events.is_empty());
    });
}
