//! Tests nodes that are restarted again and again under load.

use std::time::{Duration, Instant};

use kvd_tests::{Cluster, Load, NodeView, dump, seeded_rng, wait_for};
use raft_log::Opened;
use rand::RngExt as _;
use test_tier::long;

const PATIENCE: Duration = Duration::from_secs(60);

/// Case 22: under load, a random node is restarted every two seconds, after `kill -9` or a clean
/// stop. No acknowledged write is missing, and no node's commit index is ever lower than its stored
/// one.
#[test]
fn nothing_acknowledged_is_missing_after_a_restart_loop() {
    let duration = Duration::from_secs(if long() { 300 } else { 30 });
    let mut rng = seeded_rng();
    let mut cluster = Cluster::start();
    let load = Load::writing(&cluster, 8, "loop");
    let start = Instant::now();
    let mut restarts = 0;
    while start.elapsed() < duration {
        let next = Instant::now() + Duration::from_secs(2);
        let node = rng.random_range(0..cluster.nodes.len());
        restart(&mut cluster, node, rng.random_bool(0.7));
        restarts += 1;
        std::thread::sleep(next.saturating_duration_since(Instant::now()));
    }
    load.wait_for_more(50);
    let outcomes = load.finish();
    println!(
        "{restarts} restarts, {} acknowledged, {} unknown",
        outcomes.written.len(),
        outcomes.unknown.len()
    );
    outcomes.check(&dump(&cluster));
    cluster.wait_converged();
}

fn restart(cluster: &mut Cluster, node: usize, by_force: bool) {
    let before = view(cluster, node);
    // The status shows a new term before it is stored, so a kill may lose it.
    let term = if by_force {
        acted_term(cluster, &before.name)
    } else {
        before.term
    };
    if by_force {
        cluster.nodes[node].kill();
    } else {
        cluster.nodes[node].stop();
    }
    let opened = stored_log(cluster, node);
    let stored = opened.commit;
    // The commit index is stored lazily, but a clean stop completes all writes to the log.
    assert!(
        by_force || opened.last_index >= before.commit_index,
        "stopped at {before:?}, stored {opened:?}"
    );
    cluster.nodes[node].start();
    let after = view(cluster, node);
    assert!(
        after.commit_index >= stored,
        "n{}: {} stored, then {after:?}",
        node + 1,
        stored
    );
    assert!(
        term <= opened.term && opened.term <= after.term,
        "term {term}, then {} stored, then {after:?}",
        opened.term
    );
}

/// The term in which this node leads or has acknowledged entries to a leader; 0 during an election.
fn acted_term(cluster: &Cluster, name: &str) -> u64 {
    let answers = cluster.nodes.iter().filter_map(|node| node.get("/status"));
    answers
        .filter(|answer| answer.code == 200)
        .map(|answer| answer.json())
        .filter(|status| status["role"] == "leader")
        .filter(|leader| leader["name"] == name || leader["match_index"][name].as_u64() > Some(0))
        .map(|leader| NodeView::parse(&leader).term)
        .max()
        .unwrap_or(0)
}

fn view(cluster: &Cluster, node: usize) -> NodeView {
    wait_for("the status of a node", PATIENCE, || cluster.view(node))
}

/// Opens the log of a stopped node. Uses a copy, because opening a log repairs it.
fn stored_log(cluster: &Cluster, node: usize) -> Opened {
    let node = &cluster.nodes[node];
    let copy = tempfile::tempdir_in(cluster.home()).expect("the test owns the directory");
    for entry in std::fs::read_dir(node.log_dir()).expect("the log of a node") {
        let entry = entry.expect("the log of a node");
        std::fs::copy(entry.path(), copy.path().join(entry.file_name()))
            .expect("a file can be copied");
    }
    let credentials = raft_net::Credentials::load(&node.dir.join("tls")).expect("joined");
    let raft_net::Identity::Node { cluster, id, .. } = credentials.identity() else {
        panic!("a node has a node's certificate");
    };
    let binding = raft_log::Binding {
        cluster: cluster.0,
        node: *id,
    };
    let opened = raft_log::Wal::open(
        &raft_log::OsFs,
        copy.path(),
        binding,
        raft_log::Options::default(),
    );
    opened.expect("the log of a stopped node is sound").1
}
