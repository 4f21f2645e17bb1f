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
