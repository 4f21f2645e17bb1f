//! Rate, memory and restart by the number of keys and of nodes.
//!
//! Each size has a new cluster, which is filled with keys of 16 bytes and values of 100. The rate is
//! that of puts over all keys, 1000 in flight. The memory is that of the largest node afterwards,
//! with its history. A restart lasts from the start after `kill -9` of all nodes to the first write.

use std::time::{Duration, Instant};

use kvd_tests::{Cluster, NodeProcess, wait_for};

use crate::load::{self, KEY_BYTES, VALUE_BYTES, grouped, rate_cell};
use crate::memory::{self, MIB};
use crate::options::Options;

/// Nodes and keys.
type Size = (usize, u64);

const BY_KEYS: [Size; 6] = [
    (1, 100_000),
    (1, 1_000_000),
    (1, 10_000_000),
    (3, 100_000),
    (3, 1_000_000),
    (3, 3_000_000),
];
const BY_NODES: [Size; 4] = [(1, 100_000), (3, 100_000), (5, 100_000), (7, 100_000)];

const ROUNDS: u64 = 3;
const RESTART_MAX: Duration = Duration::from_secs(600);

pub(crate) fn run(options: &Options) {
    let parts = [("keys", &BY_KEYS[..]), ("nodes", &BY_NODES)];
    let chosen = parts.into_iter().filter(|(part, _)| options.has(part));
    let mut sizes: Vec<_> = chosen.flat_map(|(_, sizes)| sizes).copied().collect();
    sizes.sort_unstable();
    sizes.dedup();
    if sizes.is_empty() {
        return;
    }
    println!("\n| nodes | keys | puts per second | memory of a node, MiB | restart, s |");
    println!("|---|---|---|---|---|");
    for size in sizes {
        measure(size, options);
    }
}

/// Prints the row of this size.
fn measure((nodes, keys): Size, options: &Options) {
    let (mut cluster, keys) = (options.cluster(nodes).build(), options.keys(keys));
    let sizes = format!("--keys {keys} --key-bytes {KEY_BYTES} --value-bytes {VALUE_BYTES}");
    let flags = format!("--fill --clients 1000 {sizes} {}", options.rounds(ROUNDS));
    let store = &load::run(load::command(&cluster, &flags))["stores"][0];
    let memory = memory::at_rest(&cluster) / MIB;
    let restart = restart(&mut cluster).as_secs_f64();
    let (keys, rate) = (grouped(keys), rate_cell(store));
    println!("| {nodes} | {keys} | {rate} | {memory:.0} | {restart:.1} |");
}

fn restart(cluster: &mut Cluster) -> Duration {
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    let began = Instant::now();
    cluster.start_all();
    wait_for("a write after the restart", RESTART_MAX, || {
        cluster.nodes.iter_mut().for_each(NodeProcess::assert_alive);
        // A short timeout, because the pauses of a client between its attempts grow.
        let written = cluster.kvctl_line("set restarted 1 --timeout 500ms");
        (written.code == 0).then(|| began.elapsed())
    })
}
