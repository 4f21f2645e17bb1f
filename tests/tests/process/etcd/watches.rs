//! Tests what a comparison with etcd cannot: progress under load, large revisions, lost leaders.

use kvd_etcd_proto::{
    CompactionRequest, Empty, Error, HeaderResponse, Method, WatchCreateRequest, WatchRequest,
};
use kvd_tests::PATIENCE;

use super::calls::*;

fn from(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        start_revision,
        ..WatchCreateRequest::default()
    }
}

/// Every revision changes a key of both watchers, and one of them begins far behind.
#[test]
fn progress_is_exactly_the_revision_up_to_which_all_events_were_sent() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        for _ in 0..200 {
            put(&client, "k", vec![0; 10_000]).await;
        }
        let mut watching = Watching::open(&client).await;
        watching.create("k", from(0)).await;
        watching.create("k", from(2)).await;
        let writer = tokio::spawn(async move {
            loop {
                put(&client, "k", "").await;
            }
        });
        let mut reached = [201, 1];
        for _ in 0..30 {
            watching.send(WatchRequest {
                progress_request: Some(Empty {}),
                ..WatchRequest::default()
            });
            let progress = loop {
                let message = watching.next().await;
                let Ok(id) = usize::try_from(message.watch_id) else {
                    break revision(message.header);
                };
                for event in message.events {
                    reached[id] += 1;
                    assert_eq!(event.kv.unwrap().mod_revision, reached[id]);
                }
            };
            assert_eq!(reached, [progress; 2]);
        }
        writer.abort();
    });
}

#[test]
fn quiet_watcher_hears_of_the_revision_and_outlives_a_compaction() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        let mut watching = Watching::open(&client).await;
        watching
            .create(
                "quiet",
                WatchCreateRequest {
                    progress_notify: true,
                    ..from(0)
                },
            )
            .await;
        put(&client, "other", "").await;
        let newest = put(&client, "other", "").await;
        while revision(watching.next().await.header) < newest {}
        let compaction = CompactionRequest {
            revision: newest,
            physical: true,
        };
        let _: HeaderResponse = client.call(Method::Compact, compaction).await.unwrap();
        put(&client, "quiet", "").await;
        loop {
            let message = watching.next().await;
            assert!(!message.canceled);
            if !message.events.is_empty() {
                break;
            }
        }
    });
}

#[test]
fn large_revision_is_one_message_unless_the_watcher_allows_fragments() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 300, vec![0; 10_000].into()).await;
        let deleted = revision(delete(&client, "k").await.header);
        for fragment in [false, true] {
            let mut watching = Watching::open(&client).await;
            watching
                .create(
                    "k",
                    WatchCreateRequest {
                        fragment,
                        prev_kv: true,
                        ..from(deleted)
                    },
                )
                .await;
            let mut sizes = Vec::new();
            loop {
                let message = watching.next().await;
                sizes.push(message.events.len());
                if !message.fragment {
                    break;
                }
            }
            assert_eq!(
                (sizes.iter().sum::<usize>(), sizes.len() > 1),
                (300, fragment)
            );
        }
    });
}

#[test]
fn stream_that_needs_a_leader_ends_without_one_and_the_others_go_on() {
    with_cluster(2, async |cluster| {
        let client = cluster.etcd_client(0);
        let needy = client.clone().with("hasleader", "true".parse().unwrap());
        let mut streams = [Watching::open(&needy).await, Watching::open(&client).await];
        for stream in &mut streams {
            stream.create("k", from(0)).await;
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
