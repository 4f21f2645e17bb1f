//! Tests HTTP watches as an `EventSource` reads them: it continues after the last id that it got.

use kvd::kv::command::KeyRange;
use kvd_tests::{Cluster, HttpEvent, RawClient, eventually, http_events, http_request};

fn connect(
    cluster: &Cluster,
    path: &str,
    last: Option<&str>,
) -> impl Iterator<Item = HttpEvent> + use<> {
    let mut headers = vec![("Accept", "text/event-stream")];
    headers.extend(last.map(|id| ("Last-Event-ID", id)));
    http_events(cluster.nodes[0].http, path, &headers).expect("status 200")
}

fn named(event: Option<HttpEvent>, name: &str) -> HttpEvent {
    let event = event.expect("an event");
    assert_eq!(event.name.as_deref(), Some(name), "{event:?}");
    event
}

#[test]
fn position_is_sent_at_the_start_and_while_the_key_is_quiet() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set other 1").ok();
    let mut events = connect(&cluster, "/watch/config", None);
    assert_eq!(named(events.next(), "position").id.as_deref(), Some("1"));
    for line in ["set other 2", "set other 3", "compact"] {
        cluster.kvctl_line(line).ok();
    }
    assert!(events.any(|event| event.id.as_deref() == Some("3")));
    cluster.kvctl_line("set config new").ok();
    let missed = connect(&cluster, "/watch/config", Some("3"))
        .next()
        .expect("an event");
    assert_eq!((missed.name, missed.id.as_deref()), (None, Some("4")));

    named(connect(&cluster, "/watch/config", Some("1")).next(), "gone");
    named(
        connect(&cluster, "/watch/config", Some("99")).next(),
        "gone",
    );
    let future = http_events(
        cluster.nodes[0].http,
        "/watch/config",
        &[("Last-Event-ID", "99")],
    );
    assert!(future.is_err_and(|error| error.to_string().contains(" 400 ")));
}

#[test]
fn lost_quorum_does_not_end_it_for_good() {
    let mut cluster = Cluster::builder().nodes(2).build();
    cluster.nodes[1].kill();
    eventually("the loss of the leader", || {
        cluster.view(0).is_some_and(|it| it.leader.is_none())
    });
    named(connect(&cluster, "/watch/config", None).next(), "end");
}

#[test]
fn large_revision_is_one_event() {
    let cluster = Cluster::builder().nodes(1).build();
    let pairs: String = (0..2_500).map(|key| format!("q/{key}\tx\n")).collect();
    cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
    let mut events = http_events(cluster.nodes[0].http, "/watch/q/?prefix", &[]).expect("a stream");
    let deleted = cluster.kvctl_line("del q/ --prefix --yes -o json").json();
    let event = events.next().expect("an event");
    assert_eq!(event.id, Some(deleted["revision"].to_string()));
    let changes: Vec<serde_json::Value> = serde_json::from_str(&event.data).expect("a list");
    assert_eq!(changes.len(), 2_500);
}

#[test]
fn stop_of_the_node_ends_the_stream_with_its_reason() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let mut events = connect(&cluster, "/watch/config", None);
    named(events.next(), "position");
    cluster.nodes[0].stop();
    assert!(named(events.next(), "end").data.contains("stopping"));
}

#[test]
fn watch_that_has_begun_goes_on_while_others_have_all_slots() {
    let builder = Cluster::builder().nodes(1);
    let cluster = builder.set("limits", "watchers", 1).build();
    let first = cluster.kvctl_line("set k 1 -o json").json()["revision"].as_u64();
    let mut other = RawClient::connect(&cluster.nodes[0]);
    other.watch(KeyRange::Key("quiet".into()), first.unwrap());
    other.assert_all_wait();
    let path = format!("/watch/k?rev={}", first.unwrap());
    let mut events = http_events(cluster.nodes[0].http, &path, &[]).expect("a stream");
    assert_eq!(events.next().unwrap().id, first.map(|id| id.to_string()));
    let second = cluster.kvctl_line("set k 2 -o json").json();
    assert_eq!(
        events.next().unwrap().id,
        Some(second["revision"].to_string())
    );
}

/// An `EventSource` would never connect again after status 503.
#[test]
fn one_watcher_too_many_is_told_to_come_again() {
    let builder = Cluster::builder().nodes(1);
    let cluster = builder.set("limits", "http_watchers", 1).build();
    let _first = connect(&cluster, "/watch/config", None);
    let accept = [("Accept", "text/event-stream")];
    let second = http_request(cluster.nodes[0].http, "GET", "/watch/config", &accept, b"");
    let second = second.expect("an answer");
    assert_eq!(second.code, 200);
    assert_eq!(second.header("X-Accel-Buffering").as_deref(), Some("no"));
    for part in ["event: end", "limits.http_watchers", "retry: "] {
        assert!(second.text().contains(part), "{}", second.text());
    }
}
