//! Tests a node that was down until the others had discarded the log entries that it needs.

use kvd_tests::{Cluster, PATIENCE, eventually, wait_for};

use kvd_tests::small_log::{self, small_segments};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const SEGMENT_BYTES: u64 = 256 * KIB;
const LOG_BYTES: u64 = MIB;
const KEYS: u64 = 200;
const VALUE_BYTES: usize = 1 << 10;
/// Written after the compaction: enough for four snapshots.
const HISTORY_BYTES: u64 = MIB;

fn small_log() -> Cluster {
    let cluster = small_segments()
        .set("log", "max_bytes", "1MiB")
        .set("snapshot", "every_bytes", "256KiB")
        .steady()
        .build();
    // With all past revisions, each snapshot would be slow on a busy machine.
    cluster
        .kvctl_line("compact --max-bytes 256KiB --timeout 60s")
        .ok();
    cluster
}

/// Overwrites the same keys with this number of bytes in total.
fn overwrite(cluster: &Cluster, bytes: u64) {
    let value = |number| format!("{number:08}").repeat(VALUE_BYTES / 8);
    let count = bytes / VALUE_BYTES as u64;
    small_log::overwrite(cluster, KEYS, (0..count).map(value));
}

/// A node is stopped while much more than `log.max_bytes` is written. It catches up with a
/// snapshot, its local export equals that of the others, and no data directory exceeds its limit.
#[test]
fn a_node_that_was_away_catches_up_by_a_snapshot() {
    let mut cluster = small_log();
    overwrite(&cluster, 64 * KIB);
    cluster.wait_converged();
    let away = (cluster.leader() + 1) % 3;
    let last_seen = cluster.view(away).expect("it runs").last_applied;
    cluster.nodes[away].kill();
    overwrite(&cluster, 6 * LOG_BYTES);
    let leader = cluster.leader();
    let discarded = wait_for("the leader to discard old log", PATIENCE, || {
        cluster
            .view(leader)
            .filter(|view| view.first_index > last_seen + 1)
    });
    println!(
        "away at {last_seen}, the log now begins at {}",
        discarded.first_index
    );
    cluster.nodes[away].start();
    let target = cluster.view(leader).expect("it runs").commit_index;
    cluster.wait_applied(away, target);
    let view = cluster.view(away).expect("it runs");
    assert!(
        view.snapshot_index > last_seen,
        "it did not get a snapshot: {view:?}"
    );
    // Snapshots have the past revisions too. New ones take the place of those that were written
    // before the compaction.
    cluster.kvctl(&["compact"]).ok();
    overwrite(&cluster, HISTORY_BYTES);
    cluster.wait_converged();
    let expected = cluster.local_export(leader);
    assert!(
        expected.len() > VALUE_BYTES * 100,
        "{} bytes",
        expected.len()
    );
    assert!(cluster.local_export(away) == expected, "the exports differ");
    for node in 0..3 {
        await_bounded(&cluster, node);
    }
    restart_all(&mut cluster);
    assert!(
        cluster.local_export(away) == expected,
        "the exports differ after a restart"
    );
}

/// Case 36: the leader's snapshots are damaged when a node needs one. The leader writes a new one
/// and sends it.
#[test]
fn a_node_that_was_away_gets_another_snapshot_when_the_first_has_rotted() {
    let mut cluster = small_log();
    overwrite(&cluster, 64 * KIB);
    cluster.wait_converged();
    let away = (cluster.leader() + 1) % 3;
    let last_seen = cluster.view(away).expect("it runs").last_applied;
    cluster.nodes[away].kill();
    overwrite(&cluster, 3 * LOG_BYTES);
    let leader = cluster.leader();
    wait_for("the leader to discard old log", PATIENCE, || {
        cluster
            .view(leader)
            .filter(|view| view.first_index > last_seen + 1)
    });
    // After a snapshot of the last entry, no other one is under way or due.
    let name = &cluster.nodes[leader].name;
    cluster
        .kvctl(&["node", "discard-log", name, "--timeout", "60s"])
        .ok();
    let rotten = rot_snapshots(&cluster, leader);
    cluster.nodes[away].start();
    let target = cluster.view(leader).expect("it runs").commit_index;
    cluster.wait_applied(away, target);
    let is_report = |line: &str| line.contains("snapshot not delivered") && line.contains(&rotten);
    wait_for("the report of the rotten snapshot", PATIENCE, || {
        let log = cluster.nodes[leader].log();
        log.lines().any(is_report).then_some(())
    });
    cluster.wait_converged();
    assert!(cluster.local_export(away) == cluster.local_export(leader));
}

/// Flips a bit in every snapshot of a node, and returns the name of the newest.
fn rot_snapshots(cluster: &Cluster, node: usize) -> String {
    // A running node may remove an old snapshot meanwhile.
    cluster.nodes[node].pause();
    let dir = cluster.nodes[node].data_dir().join("snapshots");
    let mut files: Vec<_> = std::fs::read_dir(dir)
        .expect("a data directory can be read")
        .map(|entry| entry.expect("a data directory can be read").path())
        .collect();
    files.sort();
    for file in &files {
        let mut bytes = std::fs::read(file).expect("a snapshot can be read");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 4;
        // Changed in place, as by bit rot; the node may have the file open.
        std::fs::write(file, bytes).expect("a snapshot can be written");
    }
    cluster.nodes[node].resume();
    let newest = files.last().and_then(|file| file.file_name());
    newest.expect("there is one").display().to_string()
}

fn restart_all(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start_all();
    cluster.leader();
    cluster.wait_converged();
}

/// Waits until a data directory has its intended size: the log with its newest and a spare segment,
/// two snapshots and one being written, and small files.
fn await_bounded(cluster: &Cluster, node: usize) {
    let snapshot = 2 * KEYS * VALUE_BYTES as u64 + HISTORY_BYTES * 5 / 4;
    let bound = LOG_BYTES + 3 * SEGMENT_BYTES + 3 * snapshot + 256 * KIB;
    let what = format!("n{} to take at most {bound} bytes", node + 1);
    eventually(&what, || cluster.nodes[node].data_bytes() <= bound);
}
