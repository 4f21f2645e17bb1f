//! Writes that the cluster takes only in a plainer form.

use super::*;

/// A node without room for sessions, which reacts like this to the first write without one.
fn full_table(first: fn(&RequestFrame) -> Act) -> (Client, Arc<Mutex<Seen>>) {
    let script = move |_: &str, request: &RequestFrame, seen: &mut Seen| match &request.body {
        Request::Write {
            session: SessionRef::None,
            ..
        } if seen.writes.len() == 2 => first(request),
        Request::Write {
            session: SessionRef::Named(_),
            ..
        } => refuse(Refusal::sessions_full(9)),
        _ => done(request),
    };
    nodes(&["n1"], script).client(&["n1"], |_| {})
}

#[tokio::test(start_paused = true)]
async fn write_needs_no_room_in_the_table_of_sessions() {
    for first in [done, |_: &RequestFrame| refuse(no_leader())] {
        let (client, _) = full_table(first);
        client.write(put("a")).await.unwrap();
        client.write(put("b")).await.unwrap();
        let named = client.write_named(put("c"), 7).await;
        assert!(matches!(named, Err(ClientError::Refused(_))), "{named:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn write_without_a_session_is_not_repeated_if_it_may_have_taken_effect() {
    let unknown = |_: &RequestFrame| {
        refuse(Refusal::OutcomeUnknown {
            why: "deposed".into(),
        })
    };
    for first in [|_: &RequestFrame| Act::HangUp, unknown] {
        let (client, seen) = full_table(first);
        let began = tokio::time::Instant::now();
        let error = client.write(put("a")).await.unwrap_err();
        assert!(error.to_string().contains("unknown"), "{error}");
        assert!(began.elapsed() < Duration::from_secs(1));
        assert_eq!(seen.lock().unwrap().writes.len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn later_write_does_not_overtake_one_without_a_session() {
    let (client, seen) = full_table(|_| Act::Nothing);
    let _first = client.submit(put("a")).await.unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    let _second = client.submit(put("b")).await.unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(seen.lock().unwrap().writes.len(), 2);
}
