//! Tests nodes whose disks were restored from an old copy or wiped: their peers refuse them at
//! every start, and no acknowledged write is lost.

use std::path::{Path, PathBuf};

use kvd_core::storage::identity::NodeIdentity;
use kvd_tests::older_disk::{
    N1, N2, N3, assert_refused_and_nothing_lost, copy, new_without_n3, refused_write, set,
};
use kvd_tests::{Cluster, NodeProcess, PATIENCE, dump, eventually, wait_for};
use raft_log::OsFs;

/// Copies the data directory of a stopped or paused node.
fn copy_disk(node: &NodeProcess) -> PathBuf {
    let kept = node.dir.with_extension("copy");
    copy(&node.data_dir(), &kept);
    kept
}

fn restore_disk(node: &NodeProcess, kept: &Path) {
    std::fs::remove_dir_all(node.data_dir()).expect("the node is stopped");
    copy(kept, &node.data_dir());
}

/// Copies the disk of n1 while it is stopped, and starts it again.
fn copy_stopped_n1(cluster: &mut Cluster) -> PathBuf {
    cluster.nodes[N1].stop();
    let kept = copy_disk(&cluster.nodes[N1]);
    cluster.nodes[N1].start();
    cluster.wait_converged();
    kept
}

/// Waits until n3 has stored that the log of n1 reached this entry. The leader reports this once a
/// second.
fn wait_noted(cluster: &mut Cluster, index: u64) {
    let status = cluster.status().expect("all run");
    let id = |node: usize| {
        let id = status.json["nodes"][node]["id"].as_str().expect("an id");
        u64::from_str_radix(id, 16).expect("an id")
    };
    eventually("n3 to note how far the log of n1 reaches", || {
        let n3 = &mut cluster.nodes[N3];
        n3.stop();
        let opened = NodeIdentity::open(&OsFs, &n3.data_dir(), cluster.id, id(N3));
        let identity = opened.expect("the node is stopped").0;
        let held = identity.lineage().known.held.get(&id(N1)).copied();
        drop(identity);
        n3.start();
        n3.wait_listening();
        held >= Some(index)
    });
    cluster.wait_converged();
}

#[test]
#[ignore = "slow"]
fn restored_disk_is_refused_at_every_start() {
    let (cluster, kept) = new_without_n3(Cluster::start(), copy_stopped_n1);
    restore_disk(&cluster.nodes[N1], &kept);
    assert_refused_and_nothing_lost(cluster);
}

#[test]
#[ignore = "slow"]
fn status_says_why_a_member_was_refused_after_the_others_have_restarted() {
    let mut cluster = Cluster::start();
    let kept = copy_stopped_n1(&mut cluster);
    set(&cluster, "later");
    cluster.wait_converged();
    cluster.nodes[N1].stop();
    restore_disk(&cluster.nodes[N1], &kept);
    cluster.nodes[N1].start_refused(&[]);
    let shows_it = |cluster: &Cluster| {
        let status = cluster.kvctl(&["status", "-o", "json"]);
        status
            .text()
            .contains("n1: refused: this data directory is an older copy")
    };
    eventually("the reason", || shows_it(&cluster));
    for node in &mut cluster.nodes[N2..] {
        node.stop();
    }
    cluster.nodes[N2..].iter_mut().for_each(NodeProcess::start);
    eventually("the reason after the restart", || shows_it(&cluster));
}

/// Each start of the old copy increases its boot counter. The copy must stay refused, even if the
/// counter exceeds the value that its peers know.
#[test]
#[ignore = "slow"]
fn restored_disk_that_was_started_without_peers_is_refused() {
    let (mut cluster, kept) = new_without_n3(Cluster::start(), copy_stopped_n1);
    restore_disk(&cluster.nodes[N1], &kept);
    for _ in 0..2 {
        cluster.nodes[N1].start();
        cluster.nodes[N1].wait_listening();
        cluster.nodes[N1].kill();
    }
    assert_refused_and_nothing_lost(cluster);
}

/// A copy that was taken while the node ran contains all its starts; only its log is too short.
#[test]
#[ignore = "slow"]
fn copy_of_a_running_disk_is_refused() {
    let (cluster, kept) = new_without_n3(Cluster::start(), |cluster| {
        // Paused for the copy, so that it is consistent like a volume snapshot.
        cluster.nodes[N1].pause();
        let kept = copy_disk(&cluster.nodes[N1]);
        let last = cluster.view(N2).expect("it runs").commit_index;
        cluster.nodes[N1].resume();
        set(cluster, "later");
        wait_noted(cluster, last + 1);
        kept
    });
    restore_disk(&cluster.nodes[N1], &kept);
    assert_refused_and_nothing_lost(cluster);
}

#[test]
#[ignore = "slow"]
fn wiped_disk_that_joined_again_with_its_old_bundle_is_refused() {
    let (cluster, ()) = new_without_n3(Cluster::start(), |_| ());
    cluster.join_again(N1);
    let line = assert_refused_and_nothing_lost(cluster);
    assert!(line.contains("kvctl member replace"), "{line}");
}

/// Two of three disks are lost. Their machines must not form a new, empty cluster under the old
/// name while the third one is down.
#[test]
#[ignore = "slow"]
fn two_wiped_disks_acknowledge_nothing_without_the_third() {
    let mut cluster = Cluster::start();
    set(&cluster, "kept");
    cluster.wait_converged();
    cluster.nodes[N3].stop();
    cluster.nodes[N1].kill();
    cluster.nodes[N2].kill();
    for node in [N1, N2] {
        cluster.join_again(node);
        cluster.nodes[node].start();
        cluster.nodes[node].wait_listening();
    }
    let refused = refused_write(&cluster);
    for words in ["Start n3.", "kvd recover plan"] {
        assert!(
            refused.stderr.contains(words),
            "{words}: {}",
            refused.stderr
        );
    }

    cluster.nodes[N3].start();
    for node in [N1, N2] {
        let status = cluster.nodes[node].wait_exit(PATIENCE);
        assert_eq!(
            status.code(),
            Some(76),
            "{}",
            cluster.nodes[node].log_tail()
        );
        let (code, line) = cluster.nodes[node].start_refused(&[]);
        assert_eq!(code, 76, "{line}");
    }
    let exported = wait_for("the export of n3", PATIENCE, || {
        let ran = cluster.kvctl_at(N3, &["export", "--consistency", "local"]);
        (ran.code == 0).then_some(ran.stdout)
    });
    drop(cluster);
    let next = Cluster::builder().nodes(1).build();
    next.kvctl_with(&["import", "-"], &exported).ok();
    let held = dump(&next);
    assert_eq!(held.len(), 1);
    assert_eq!((&*held[0].key, &*held[0].value), (&b"k"[..], &b"kept"[..]));
}
