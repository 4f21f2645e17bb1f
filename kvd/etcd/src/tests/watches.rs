//! Tests what a comparison with etcd cannot: progress under load, and large revisions.

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{
    CompactionRequest, Empty, HeaderResponse, Method, WatchCreateRequest, WatchRequest,
};
use kvd_store::store::Store;
use tokio::sync::watch;

use super::calls::*;
use super::fake::{FakeNode, cut};
use super::served::{with_server, with_server_of};

fn from(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        start_revision,
        ..WatchCreateRequest::default()
    }
}

/// Writes keys below `quiet/`, and returns a later revision that a cut has dropped.
async fn quiet_keys_before_a_cut(
    client: &Client,
    store: &watch::Sender<Store>,
    keys: usize,
) -> i64 {
    fill(client, "quiet/", keys, "".into()).await;
    let dropped = put(client, "busy", "").await;
    cut(store, put(client, "busy", "").await);
    dropped
}

/// Every revision changes a key of both watchers, and one of them begins far behind.
#[test]
fn progress_is_exactly_the_revision_up_to_which_all_events_were_sent() {
    with_server(async |server| {
        let client = server.client();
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

/// The first watcher needs a long proof, and the second one none.
#[test]
fn stream_goes_on_during_a_proof_and_a_later_cut_does_not_undo_it() {
    let node = FakeNode::new();
    let store = node.store.clone();
    with_server_of(node, async |server| {
        let client = server.client();
        let start = quiet_keys_before_a_cut(&client, &store, 60_000).await;
        let mut watching = Watching::open(&client).await;
        watching.create("busy", from(0)).await;
        watching.create("quiet/", from(start)).await;
        for _ in 0..3 {
            cut(&store, put(&client, "busy", vec![0; 1_500_000]).await);
            assert_eq!(watching.next().await.watch_id, 0);
        }
        let last = put(&client, "quiet/new", "").await;
        let answer = watching.next().await;
        assert_eq!((answer.watch_id, answer.events.len()), (1, 1));
        assert_eq!(revision(answer.header), last);
    });
}

#[test]
fn change_during_a_proof_is_not_lost() {
    let node = FakeNode::new();
    let store = node.store.clone();
    with_server_of(node, async |server| {
        let client = server.client();
        let start = quiet_keys_before_a_cut(&client, &store, 60_000).await;
        let mut watching = Watching::open(&client).await;
        watching.create("quiet/", from(start)).await;
        let first = put(&client, "quiet/new", "").await;
        put(&client, "busy", "").await;
        let events = watching.next().await.events;
        assert_eq!(events[0].kv.as_ref().unwrap().mod_revision, first);
    });
}

#[test]
fn short_proof_does_not_wait_behind_long_ones_and_equal_ones_go_together() {
    const LONG: i64 = 20;
    let node = FakeNode::new();
    let store = node.store.clone();
    with_server_of(node, async |server| {
        let client = server.client();
        fill(&client, "middling/", 2_000, "".into()).await;
        let start = quiet_keys_before_a_cut(&client, &store, 20_000).await;
        put(&client, "quiet/new", "").await;
        put(&client, "middling/new", "").await;
        let request = |key: &'static str, range_end: String| WatchRequest {
            create_request: Some(WatchCreateRequest {
                key: key.into(),
                range_end: range_end.into(),
                ..from(start)
            }),
            ..WatchRequest::default()
        };
        let long = (0..LONG).map(|number| request("quiet/", format!("r{number}")));
        let mut watching = Watching::open(&client).await;
        long.for_each(|request| watching.send(request));
        watching.send(request("quiet/new", String::new()));
        watching.send(request("quiet/", format!("r{}", LONG / 2)));
        watching.send(request("middling/", "middling0".into()));
        let mut served = Vec::new();
        while served.len() < LONG as usize + 3 {
            let answer = watching.next().await;
            served.extend(answer.events.iter().map(|_| answer.watch_id));
        }
        let place = |id| served.iter().position(|other| *other == id).unwrap();
        assert!(place(LONG) < place(LONG / 2), "{served:?}");
        assert!(place(LONG + 2) < place(LONG / 2), "{served:?}");
        assert!(place(LONG + 1) < place(LONG - 1), "{served:?}");
    });
}

#[test]
fn quiet_watcher_hears_of_the_revision_and_outlives_a_compaction() {
    with_server(async |server| {
        let client = server.client();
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
    with_server(async |server| {
        let client = server.client();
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
