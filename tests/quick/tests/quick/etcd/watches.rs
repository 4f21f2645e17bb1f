//! Tests watches that share events, or whose node has lost its leader.

use kvd_etcd_proto::{Error, FilterType, WatchCreateRequest};
use kvd_tests::PATIENCE;
use kvd_tests::etcd_calls::*;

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

#[test]
fn watchers_that_are_served_together_each_get_their_own_events() {
    // The prefix, whether previous values and puts are wanted, and the events.
    const KINDS: [(&str, bool, bool, &str); 4] = [
        ("a", false, true, "a=1 a=3 a="),
        ("a", true, true, "a=1 a=3<1 a=<3"),
        ("a", false, false, "a="),
        ("", false, true, "a=1 b=2 a=3 a= b="),
    ];
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        let mut stream = Watching::open(&client).await;
        let mut expected = Vec::new();
        for (prefix, prev_kv, wants_puts, events) in KINDS.repeat(100) {
            let filters = Vec::from_iter((!wants_puts).then_some(FilterType::NoPut as i32));
            let options = WatchCreateRequest {
                prev_kv,
                filters,
                ..WatchCreateRequest::default()
            };
            stream.create(&format!("/{prefix}"), options).await;
            expected.push(events.split(' ').peekable());
        }
        for (key, value) in [("/a", "1"), ("/b", "2"), ("/a", "3")] {
            put(&client, key, value).await;
        }
        delete(&client, "/").await;
        while expected.iter_mut().any(|it| it.peek().is_some()) {
            let answer = stream.next().await;
            for event in answer.events {
                let new = event.kv.unwrap();
                let old = event
                    .prev_kv
                    .map(|it| format!("<{}", it.value.escape_ascii()));
                let (key, value) = (new.key[1..].escape_ascii(), new.value.escape_ascii());
                let text = format!("{key}={value}{}", old.unwrap_or_default());
                assert_eq!(expected[answer.watch_id as usize].next(), Some(&text[..]));
            }
        }
    });
}
