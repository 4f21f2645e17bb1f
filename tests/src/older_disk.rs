//! The situations in which a node with an older disk would lose an acknowledged write.

use std::path::Path;
use std::process::Command;

use crate::{Cluster, NodeProcess, PATIENCE, Ran, eventually, run_command, wait_for};

/// The node whose disk is replaced by an older one.
pub const N1: usize = 0;
/// The other node that has the last write.
pub const N2: usize = 1;
/// The node that lacks the last write.
pub const N3: usize = 2;

/// Copies a directory with its modes and times.
pub fn copy(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    command.arg("-a").args([from, to]);
    run_command(command, b"").ok();
}

/// Writes a value to the key `k`.
pub fn set(cluster: &Cluster, value: &str) {
    cluster.kvctl(&["set", "k", value, "--timeout", "60s"]).ok();
}

/// Sets up the common situation: n1 and n2 acknowledge `k=new` and are killed. n3 was stopped
/// before and has `k=old`. `copies` may copy the disk of n1 at a time before `k=old`.
pub fn new_without_n3<T>(
    mut cluster: Cluster,
    copies: impl FnOnce(&mut Cluster) -> T,
) -> (Cluster, T) {
    set(&cluster, "first");
    cluster.wait_converged();
    let kept = copies(&mut cluster);
    set(&cluster, "old");
    cluster.wait_converged();
    cluster.nodes[N3].stop();
    set(&cluster, "new");
    cluster.nodes[N1].kill();
    cluster.nodes[N2].kill();
    (cluster, kept)
}

/// Tries to write until a write is definitely refused. On a busy machine, an attempt may time out;
/// none may succeed.
pub fn refused_write(cluster: &Cluster) -> Ran {
    wait_for("a definite refusal", PATIENCE, || {
        let ran = cluster.kvctl(&["set", "k", "lost"]);
        assert!([4, 5].contains(&ran.code), "{ran:?}");
        (ran.code == 4).then_some(ran)
    })
}

/// Checks that n3, the only other running node, refuses n1 at each start, and that no write
/// succeeds until n2 is back. Then no acknowledged write is missing. Returns the last log line of
/// n1.
pub fn assert_refused_and_nothing_lost(mut cluster: Cluster) -> String {
    cluster.nodes[N3].start();
    cluster.nodes[N3].wait_listening();
    let (code, line) = cluster.nodes[N1].start_refused(&[]);
    assert_eq!(code, 76, "{line}");
    refused_write(&cluster);
    cluster.nodes[N2].start();
    cluster.leader();
    assert_eq!(cluster.kvctl(&["get", "k"]).ok().trim_end(), "new");
    let (code, line) = cluster.nodes[N1].start_refused(&[]);
    assert_eq!(code, 76, "{line}");
    let health = cluster.kvctl(&["health", "--require-all"]).expect_code(1);
    assert!(health.text().contains("n1: "), "{}", health.text());

    // The operator then replaces the refused node.
    cluster.add_node("n4", &["replace", "n1"]);
    cluster.nodes.remove(N1);
    cluster.wait_converged();
    assert_eq!(cluster.kvctl(&["get", "k"]).ok().trim_end(), "new");
    line
}

/// Writes a key through one node, and waits until that works.
pub fn set_at(cluster: &Cluster, node: usize, key: &str) {
    eventually("a write", || {
        cluster.kvctl_at(node, &["set", key, "v"]).code == 0
    });
}

/// Starts n2 and n3, writes a key, and waits until both tell others that they have a leader. Before
/// that, a recovered n1 would go on beside them, and halt them once it has a leader itself.
pub fn start_old_majority(cluster: &mut Cluster) {
    for node in &mut cluster.nodes[N2..] {
        let file = node.data_dir().join("freshness");
        if file.exists() {
            std::fs::remove_file(file).expect("the test owns the directory");
        }
        node.start();
    }
    set_at(cluster, N2, "majority");
    cluster.nodes[N2..].iter().for_each(wait_until_proven);
}

/// Waits until a node has had the word of its quorum, which it stores.
pub fn wait_until_proven(node: &NodeProcess) {
    let file = node.data_dir().join("freshness");
    eventually("the word of a quorum", || file.exists());
}
