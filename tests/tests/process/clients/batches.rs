//! Tests `kvctl watch --batch`.

use kvd_tests::{Background, Cluster};
use rustix::process::Signal;
use serde_json::Value;

fn watch(cluster: &Cluster, settle: &str, script: &str) -> Background {
    let words = [
        "watch", "p/", "--prefix", "--batch", "--settle", settle, "--", "sh", "-c", script,
    ];
    Background::start(cluster.kvctl_command(&words))
}

/// The values that the next run of the command has printed.
fn values(watch: &Background) -> Vec<String> {
    let state: Value = serde_json::from_str(&watch.line()).expect("JSON");
    let items = state["items"].as_array().expect("a list of keys");
    items
        .iter()
        .map(|item| item["value"].as_str().expect("text").to_owned())
        .collect()
}

#[test]
fn failed_run_is_repeated_and_a_compaction_does_not_end_the_watch() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut watch = watch(
        &cluster,
        "1ms",
        "cat; test -e failed || { touch failed; exit 3; }",
    );
    assert!(values(&watch).is_empty());
    watch.wait_for_note("exited with code 3");
    assert!(values(&watch).is_empty());
    watch.send(Signal::STOP);
    for line in [
        "set p/a 1",
        "set p/b 2",
        "del p/a",
        "set other 1",
        "compact",
    ] {
        cluster.kvctl_line(line).ok();
    }
    watch.send(Signal::CONT);
    while values(&watch) != ["2"] {}
    cluster.kvctl_line("set p/c 3").ok();
    assert_eq!(values(&watch), ["2", "3"]);
    watch.send(Signal::TERM);
    assert_eq!(watch.end(), Some(0));
}

#[test]
fn changes_that_never_pause_still_run_the_command() {
    let cluster = Cluster::builder().nodes(1).build();
    let watch = watch(&cluster, "300ms", "cat");
    assert!(values(&watch).is_empty());
    // The lock ends the loop when the test ends.
    let kvctl = cluster.programs.kvctl.display();
    let script = format!("while {kvctl} incr p/n >/dev/null; do :; done");
    let _writer = Background::start(
        cluster.kvctl_command(&["lock", "writer", "--ttl", "1h", "--", "sh", "-c", &script]),
    );
    assert_eq!(values(&watch).len(), 1);
}
