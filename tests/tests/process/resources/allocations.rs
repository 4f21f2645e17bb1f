//! Counts the allocations of whole nodes for a put, on all their threads.

use std::io::read_to_string;
use std::os::unix::net::UnixStream;

use kvd_tests::{Cluster, NodeProcess, put_new_keys};

const IN_FLIGHT: u64 = 500;
const PUTS_OF_EACH: u64 = 16;

const LEADER_MAX: f64 = 5.0;
const FOLLOWER_MAX: f64 = 3.0;

/// An election, or the ticks of a busy machine, can only add allocations. So one round is enough.
const ROUNDS_MAX: usize = 5;

#[test]
fn put_costs_the_leader_at_most_five_allocations_and_a_follower_three() {
    let mut cluster = counting_cluster();
    let mut rounds = Vec::new();
    let is_within = (0..ROUNDS_MAX).any(|round| {
        if round > 0 {
            test_tier::report_repetition("a count of allocations");
        }
        let (leader, followers) = per_put(&mut cluster, &format!("round{round}"));
        rounds.push(format!("leader {leader:.2}, followers {followers:.2?}"));
        // The value must be copied into the store.
        let fits = |follower: &f64| (1.0..=FOLLOWER_MAX).contains(follower);
        leader <= LEADER_MAX && followers.iter().all(fits)
    });
    println!("allocations for a put: {rounds:?}");
    assert!(is_within, "allocations for a put: {rounds:?}");
}

fn counting_cluster() -> Cluster {
    let builder = Cluster::builder().set("log", "segment_bytes", "16MiB");
    let mut cluster = builder.not_started().build();
    for node in &mut cluster.nodes {
        node.program = env!("CARGO_BIN_EXE_counting-kvd").into();
        node.set_variable("ALLOCATIONS_SOCKET", node.dir.join("allocations"));
    }
    cluster.start_all();
    cluster
}

/// The allocations for a put of the leader, and of each follower.
fn per_put(cluster: &mut Cluster, prefix: &str) -> (f64, Vec<f64>) {
    let leader = cluster.leader();
    let before: Vec<u64> = cluster.nodes.iter().map(allocations).collect();
    put_new_keys(cluster, prefix, IN_FLIGHT, PUTS_OF_EACH);
    cluster.wait_converged();
    let puts = (IN_FLIGHT * PUTS_OF_EACH) as f64;
    let share = |(node, before)| (allocations(node) - before) as f64 / puts;
    let mut all: Vec<f64> = cluster.nodes.iter().zip(before).map(share).collect();
    (all.remove(leader), all)
}

fn allocations(node: &NodeProcess) -> u64 {
    let socket = UnixStream::connect(node.dir.join("allocations")).expect("the node counts");
    let count = read_to_string(socket).expect("the node answers");
    count.parse().expect("a number")
}
