//! Counts the calls of `fdatasync` on the segments of the log, as the kernel sees them.

use kvd_tests::{Cluster, NodeProcess, put_new_keys};
use test_tier::need_programs;

const PUTS: u64 = 200;
const IN_FLIGHT: u64 = 200;
const BATCHES: u64 = 10;

/// Syncs for entries that no client has asked for, and for new segments.
const OTHERS_MAX: u64 = 50;

#[test]
fn each_write_waits_for_one_sync_of_each_node_and_writes_in_flight_share_it() {
    if let Err(missing) = need_programs(&["strace"]) {
        return test_tier::skip(&missing);
    }
    // A majority of two nodes is both of them.
    let mut cluster = Cluster::builder().nodes(2).not_started().build();
    cluster.nodes.iter_mut().for_each(trace);
    cluster.start_all();
    cluster.leader();

    for syncs in syncs_during(&cluster, || put_new_keys(&cluster, "alone", 1, PUTS)) {
        let expected = PUTS..=PUTS + OTHERS_MAX;
        assert!(expected.contains(&syncs), "{syncs} syncs for {PUTS} puts");
    }
    let together = || put_new_keys(&cluster, "together", IN_FLIGHT, BATCHES);
    for syncs in syncs_during(&cluster, together) {
        let expected = BATCHES..=IN_FLIGHT * BATCHES / 4;
        assert!(expected.contains(&syncs), "{syncs} syncs, not {expected:?}");
    }
}

/// Lets the node run under strace.
fn trace(node: &mut NodeProcess) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/traced-kvd");
    let program = std::mem::replace(&mut node.program, script.into());
    node.set_variable("TRACED_PROGRAM", program);
    node.set_variable("TRACE_FILE", node.dir.join("trace"));
}

/// The syncs of each node.
fn syncs_during(cluster: &Cluster, work: impl FnOnce()) -> Vec<u64> {
    let before: Vec<u64> = cluster.nodes.iter().map(syncs).collect();
    work();
    let after = cluster.nodes.iter().map(syncs);
    after
        .zip(before)
        .map(|(after, before)| after - before)
        .collect()
}

/// strace writes the line of a call before it lets the thread go on.
fn syncs(node: &NodeProcess) -> u64 {
    let trace = std::fs::read_to_string(node.dir.join("trace")).expect("strace has started");
    let is_of_segment = |line: &&str| line.contains("fdatasync(") && line.contains("/log/segment-");
    trace.lines().filter(is_of_segment).count() as u64
}
