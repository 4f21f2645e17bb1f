//! Tests how a watch tells a quiet node from a dead one.

use kvd_api::history::{Changes, KeyChange, Position};
use tokio::time::{Instant, timeout};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn change() -> Act {
    Act::Answer(Response::Changes(Changes {
        changes: vec![KeyChange {
            revision: 1,
            key: "a".into(),
            now: None,
            previous: None,
        }],
        next: Position::at(2),
        revision: 1,
    }))
}

fn watch(client: &Client) -> Watch {
    client.watch(KeyRange::Key("a".into())).from_revision(1)
}

#[tokio::test(start_paused = true)]
async fn quiet_node_is_kept_and_a_dead_one_is_left_within_two_seconds() {
    let script = |name: &str, request: &RequestFrame, _: &mut Seen| match (name, &request.body) {
        ("n1", Request::Watch { .. }) => Act::Nothing,
        (_, Request::Watch { .. }) => change(),
        _ => done(request),
    };
    for tenths in 0..10 {
        let nodes = nodes(&["n1", "n2"], script).with_history();
        let (client, seen) = nodes.client(&["n1"], |_| {});
        client.get("a").await.unwrap();
        let mut watch = watch(&client);
        let quiet = Duration::from_millis(20_000 + 100 * tenths);
        assert!(timeout(quiet, watch.next()).await.is_err());
        assert_eq!(seen.lock().unwrap().dialled, ["n1", "n1"]);
        assert!(seen.lock().unwrap().pulses < 30);

        seen.lock().unwrap().dead = Some("n1");
        let died = Instant::now();
        watch.next().await.unwrap();
        // A waiter for a lock reads next, over the main connection.
        client.get("a").await.unwrap();
        assert!(
            died.elapsed() < Duration::from_secs(2),
            "{:?}",
            died.elapsed()
        );
    }
}

/// Stands for a link on which a large answer needs five seconds.
#[tokio::test(start_paused = true)]
async fn slow_answer_gets_through_in_the_end() {
    let script = |_: &str, _: &RequestFrame, _: &mut Seen| change();
    let mut nodes = nodes(&["n1"], script).with_history();
    nodes.answer_time = Duration::from_secs(5);
    let (client, _) = nodes.client(&["n1"], |_| {});
    timeout(MINUTE, watch(&client).next())
        .await
        .unwrap()
        .unwrap();
}

fn full() -> Act {
    refuse(Refusal::Overloaded {
        what: "watchers".into(),
        limit: 5,
    })
}

#[tokio::test(start_paused = true)]
async fn new_watch_tries_other_nodes_and_is_refused_only_by_all() {
    for (free, is_taken) in [("n3", true), ("none", false)] {
        let script = move |name: &str, _: &RequestFrame, _: &mut Seen| {
            if name == free { change() } else { full() }
        };
        let nodes = nodes(&["n1", "n2", "n3"], script).with_history();
        let (client, _) = nodes.client(&["n1"], |_| {});
        let next = timeout(Duration::from_secs(2), watch(&client).next()).await;
        assert_eq!(next.unwrap().is_ok(), is_taken);
    }
}

#[tokio::test(start_paused = true)]
async fn watch_that_has_begun_waits_for_a_place() {
    let began = Instant::now();
    let script = move |_: &str, request: &RequestFrame, _: &mut Seen| match &request.body {
        Request::Watch { query, .. } if query.from.revision == 1 || began.elapsed() > MINUTE => {
            change()
        }
        Request::Watch { .. } => full(),
        _ => done(request),
    };
    let (client, _) = nodes(&["n1"], script)
        .with_history()
        .client(&["n1"], |_| {});
    let mut watch = watch(&client);
    watch.next().await.unwrap();
    watch.next().await.unwrap();
    assert!(began.elapsed() > MINUTE);
}
