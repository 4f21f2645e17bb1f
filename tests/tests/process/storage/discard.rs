//! Tests `kvctl node discard-log`, which replaces the log by a snapshot on request.

use kvd_tests::Cluster;
use serde_json::Value;

/// Size of the values. The same few keys are overwritten, so that the log grows but the snapshot
/// does not.
const VALUE_BYTES: usize = 16 << 10;
const WRITES: usize = 256;

/// A cluster that writes no snapshots by itself, so that the test sees the effect of the command.
fn without_snapshots() -> Cluster {
    Cluster::builder()
        .set("log", "segment_bytes", "1MiB")
        .set("limits", "value_bytes", "64KiB")
        .set("limits", "request_bytes", "128KiB")
        .set("snapshot", "every_bytes", "512MiB")
        .build()
}

fn overwrite(cluster: &Cluster) {
    let line = |number: usize| {
        let value = format!("{number:08}").repeat(VALUE_BYTES / 8);
        format!("key{}\t{value}\n", number % 4)
    };
    let lines: String = (0..WRITES).map(line).collect();
    cluster
        .kvctl_with(&["import", "-", "--batch", "4"], lines.as_bytes())
        .ok();
    cluster.wait_converged();
}

fn number(value: &Value) -> u64 {
    value.as_u64().expect("a number")
}

/// On every node, the log then begins after the snapshot, and the data directory is smaller. No
/// write is lost, even after `kill -9` of all nodes.
#[test]
fn discarded_log_makes_the_directory_smaller_and_loses_nothing() {
    let mut cluster = without_snapshots();
    overwrite(&cluster);
    let sizes: Vec<u64> = cluster.nodes.iter().map(|node| node.data_bytes()).collect();
    let applied = cluster.view(0).expect("it runs").last_applied;
    let expected = cluster.local_export(0);
    // Otherwise the snapshot has the old values too, as past revisions.
    cluster.kvctl(&["compact"]).ok();
    let output = cluster
        .kvctl(&["node", "discard-log", "--timeout", "60s", "-o", "json"])
        .json();
    let nodes = output["nodes"].as_array().expect("a list");
    assert_eq!(nodes.len(), 3);
    for (place, node) in nodes.iter().enumerate() {
        assert_eq!(node["done"], true, "{output}");
        assert_eq!(number(&node["first_index"]["before"]), 1, "{output}");
        assert!(number(&node["first_index"]["after"]) > applied, "{output}");
        assert!(number(&node["snapshot_index"]) >= applied, "{output}");
        let before = sizes[place];
        let what = format!("n{} to take less than {before} bytes", place + 1);
        // The files are removed a little later.
        kvd_tests::eventually(&what, || {
            cluster.nodes[place].data_bytes() + (WRITES * VALUE_BYTES / 2) as u64 <= before
        });
    }
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start_all();
    cluster.leader();
    cluster.wait_converged();
    for node in 0..3 {
        assert!(cluster.local_export(node) == expected, "n{}", node + 1);
    }
}

/// Only the named nodes discard their logs. A member that is down is reported, and the others still
/// do it.
#[test]
fn named_nodes_discard_their_log_and_a_dead_one_is_said() {
    let mut cluster = without_snapshots();
    cluster.kvctl(&["set", "color", "red"]).ok();
    cluster.wait_converged();
    cluster.kvctl(&["node", "discard-log", "n2"]).ok();
    let first = |cluster: &Cluster, node: usize| cluster.view(node).expect("it runs").first_index;
    assert!(first(&cluster, 1) > 1);
    assert_eq!((first(&cluster, 0), first(&cluster, 2)), (1, 1));

    let dead = (cluster.leader() + 1) % 3;
    cluster.nodes[dead].kill();
    let ran = cluster.kvctl(&["node", "discard-log"]).expect_code(1);
    let name = format!("n{}", dead + 1);
    for line in ran.text().lines() {
        let state = line.split('\t').nth(1);
        let is_dead = line.starts_with(&name);
        assert_eq!(state == Some("done"), !is_dead, "{}", ran.text());
    }
    cluster.kvctl(&["node", "discard-log", "n9"]).expect_code(2);
}

/// The leader still has all entries, because it keeps two snapshots.
#[test]
#[ignore = "slow"]
fn only_a_restarted_follower_gets_a_snapshot_that_is_smaller_than_the_log() {
    let mut cluster = Cluster::steady();
    let away = (cluster.leader() + 1) % 3;
    let others = [1, 2].map(|it| cluster.nodes[(away + it) % 3].name.clone());
    let discard = format!("node discard-log --timeout 60s {}", others.join(" "));
    let value = "v".repeat(512 << 10);
    // Each case has 36 MiB of log. Only the first gets a snapshot: the last state has 38 MiB.
    for (prefix, keys, restarts) in [("a", 4, true), ("a", 4, false), ("b", 72, true)] {
        cluster.kvctl_line(&discard).ok();
        cluster.wait_converged();
        if restarts {
            cluster.nodes[away].kill()
        } else {
            cluster.nodes[away].pause()
        }
        cluster.nodes[(away + 2) % 3].wait_logged("link down");
        let line = |number| format!("{prefix}{}\t{value}\n", number % keys);
        let lines: String = (0..72).map(line).collect();
        cluster
            .kvctl_with(&["import", "-", "--batch", "1"], lines.as_bytes())
            .ok();
        cluster.kvctl(&["compact"]).ok();
        cluster.kvctl_line(&discard).ok();
        if restarts {
            cluster.nodes[away].start()
        } else {
            cluster.nodes[away].resume()
        }
        cluster.wait_converged();
        let installed = || {
            cluster.nodes[away]
                .log()
                .matches("installed snapshot")
                .count()
        };
        kvd_tests::eventually("the line of the snapshot", || installed() > 0);
        assert_eq!(installed(), 1, "{keys} keys, restarts: {restarts}");
    }
}
