//! Tests `kvctl watch --batch`.

use std::fs;
use std::os::unix::fs::symlink;

use kvd_tests::{Background, Cluster, eventually};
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

/// Replaces the store of the only node by an empty one, while a client does not look.
fn make_anew(cluster: &mut Cluster, client: &mut Background, fill: impl FnOnce(&Cluster)) {
    client.send(Signal::STOP);
    cluster.nodes[0].stop();
    cluster.join_again(0);
    cluster.start_all();
    fill(cluster);
    client.send(Signal::CONT);
}

#[test]
fn batch_follows_a_store_that_is_made_anew_at_any_revision() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let mut watch = watch(&cluster, "1ms", "cat");
    assert!(values(&watch).is_empty());
    cluster.kvctl_line("set p/old old").ok();
    assert_eq!(values(&watch), ["old"]);
    for (name, writes) in [("equal", 1), ("higher", 3), ("lower", 1)] {
        make_anew(&mut cluster, &mut watch, |cluster| {
            for _ in 0..writes {
                cluster.kvctl(&["set", &format!("p/{name}"), name]).ok();
            }
        });
        assert_eq!(values(&watch), [name]);
    }
}

#[test]
fn registration_comes_back_in_a_new_store_and_leaves_its_leases_alone() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let words = ["register", "web", "up", "--", "sleep", "1d"];
    let mut service = Background::start(cluster.kvctl_command(&words));
    let wait_for_key =
        |cluster: &Cluster| eventually("the key", || cluster.kvctl_line("get web").code == 0);
    wait_for_key(&cluster);
    // The key comes back only when the watch has its connection.
    cluster.kvctl_line("del web").ok();
    wait_for_key(&cluster);
    let lease = |cluster: &Cluster| cluster.kvctl_line("get web -o json").json()["lease"].clone();
    let former = lease(&cluster);
    make_anew(&mut cluster, &mut service, |_| {});
    wait_for_key(&cluster);
    // An id that the cluster has counted could be another client's by now.
    assert!(former.as_u64() > Some(1 << 40) && lease(&cluster) != former);
}

#[test]
fn lock_is_lost_in_a_new_store_although_another_client_has_its_counted_lease() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let words = ["lock", "job", "--ttl", "5s", "--", "sleep", "1d"];
    let mut holder = Background::start(cluster.kvctl_command(&words));
    let keys = |cluster: &Cluster| cluster.kvctl_line("ls job/").ok();
    eventually("the lock", || !keys(&cluster).is_empty());
    let hex = keys(&cluster).trim().replace("job/", "");
    assert!(u64::from_str_radix(&hex, 16).expect("a lease") > 1 << 40);
    let granted = cluster.kvctl_line("lease grant -o json").json();
    assert!(granted["id"].as_u64() > Some(1 << 40), "{granted}");
    make_anew(&mut cluster, &mut holder, |cluster| {
        // The cluster counts the ids of these leases.
        for key in 0..10 {
            cluster.kvctl_line(&format!("set k{key} v --ttl 1h")).ok();
        }
    });
    holder.wait_for_note("lost");
}

#[test]
fn only_the_first_run_must_start() {
    let cluster = Cluster::builder().nodes(1).build();
    let words = ["watch", "p/", "--prefix", "--batch", "--", "./show"];
    cluster.kvctl(&words).expect_code(2);
    let program = cluster.home().join("show");
    symlink("/bin/cat", &program).expect("a new link");
    let watch = Background::start(cluster.kvctl_command(&words));
    assert!(values(&watch).is_empty());
    fs::remove_file(&program).expect("our link");
    cluster.kvctl_line("set p/a 1").ok();
    watch.wait_for_note("runs again");
    symlink("/bin/cat", &program).expect("a new link");
    assert_eq!(values(&watch), ["1"]);
}
