//! Tests slow disks, with nodes that run inside the test process.

use std::time::{Duration, Instant};

use kvd::config::{Config, Sources};
use kvd::node::Node;
use kvd_tests::{Cluster, Load, PATIENCE, eventually, wait_for};

use crate::cluster::rolling::finish;

/// Duration of a sync on a slow disk: several election timeouts.
const SLOW: Duration = Duration::from_millis(1500);
/// Number of attempts, because a busy machine may also cause an election.
const TRIES: usize = 4;

/// Starts the nodes of a cluster inside this process, as a program that embeds them.
pub(crate) fn start_here(cluster: &Cluster) -> Vec<Node> {
    let start = |file| {
        let sources = Sources {
            file: Some(file),
            ..Sources::default()
        };
        let loaded = Config::load(&sources).expect("join writes a configuration");
        Node::start(loaded.config).expect("a joined node starts")
    };
    let files = cluster.nodes.iter().map(|node| node.config_file());
    files.map(start).collect()
}

pub(crate) fn stop(nodes: Vec<Node>) {
    nodes.iter().for_each(Node::shutdown);
    for node in nodes {
        node.join().expect("a clean stop");
    }
}

/// Three nodes with the default timeouts.
pub(crate) fn three_nodes() -> (Cluster, Vec<Node>) {
    let cluster = Cluster::builder()
        .as_shipped()
        .set("log", "segment_bytes", "4MiB")
        .not_started()
        .build();
    let nodes = start_here(&cluster);
    (cluster, nodes)
}

/// The leader and its term.
fn leadership(cluster: &Cluster) -> Option<(usize, u64)> {
    let leader = cluster.agreed_leader()?;
    Some((leader, cluster.view(leader)?.term))
}

/// Case 54, with real threads: the leader's disk becomes slow under load. The leader transfers
/// leadership once, does not get it back while its disk is slow, and no request fails.
#[test]
fn leadership_leaves_a_slow_disk_and_stays_away() {
    let (mut cluster, nodes) = three_nodes();
    let slow = cluster.leader();
    let load = Load::writing_and_reading(&cluster, 4, "slow");
    load.wait_for_each(20);
    load.begin_span();
    let begun = Instant::now();
    nodes[slow].slow_disk(SLOW);
    eventually("another leader", || {
        cluster.agreed_leader().is_some_and(|leader| leader != slow)
    });
    println!("another leader is known after {:?}", begun.elapsed());
    for _ in 0..10 {
        load.wait_for_each(20);
        assert_ne!(cluster.leader(), slow, "it leads again");
    }
    println!("longest gap of a client: {:?}", load.longest_gap());
    nodes[slow].slow_disk(Duration::ZERO);
    load.wait_for_each(20);
    finish(&cluster, load);
    stop(nodes);
}

/// Case 54: all disks are slow. No other node is faster, so the leader stays, and writes continue
/// slowly.
///
/// On a busy machine, a heartbeat may be late by an election timeout, so a single change of leader
/// is allowed. The test fails if the leader keeps changing while the disks are slow.
#[test]
#[ignore = "slow"]
fn cluster_whose_disks_are_all_slow_keeps_its_leader() {
    let (mut cluster, nodes) = three_nodes();
    cluster.leader();
    let load = Load::writing_and_reading(&cluster, 4, "slow");
    load.wait_for_each(20);
    nodes.iter().for_each(|node| node.slow_disk(SLOW));
    let stays = (0..TRIES).any(|attempt| {
        if attempt > 0 {
            test_tier::report_repetition("a span without a change of leader");
        }
        // Afterwards, all requests from before the change have ended.
        load.wait_for_each(2);
        let before = wait_for("a leader", PATIENCE, || leadership(&cluster));
        load.wait_for_each(8);
        leadership(&cluster) == Some(before)
    });
    assert!(stays, "leadership moves on and on");
    nodes.iter().for_each(|node| node.slow_disk(Duration::ZERO));
    load.wait_for_each(20);
    finish(&cluster, load);
    stop(nodes);
}

#[test]
fn guards_do_not_count_a_voter_whose_syncs_hang() {
    let (mut cluster, nodes) = three_nodes();
    let leader = cluster.leader();
    let (hanging, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let (name, other) = (&cluster.nodes[hanging].name, &cluster.nodes[other].name);
    nodes[hanging].slow_disk(Duration::from_secs(3600));
    cluster.kvctl_line("set color red --timeout 60s").ok();
    eventually("a warning", || {
        let health = cluster.kvctl_line("health").text();
        health.contains("2 of 3 voters") && health.contains(&format!("{name}: "))
    });
    for verb in ["node stop", "node drain", "member remove"] {
        let line = format!("{verb} {other} --dry-run");
        // The node itself may warn a moment before its leader does.
        eventually(&format!("{line} to be refused"), || {
            let ran = cluster.kvctl_line(&line);
            ran.code == 7 && ran.stderr.contains(&format!("{name}: its disk hangs"))
        });
        let line = format!("{verb} {name} --dry-run -o json");
        assert_eq!(cluster.kvctl_line(&line).json()["after"]["reachable"], 2);
    }
    nodes[hanging].slow_disk(Duration::ZERO);
    stop(nodes);
}
