//! The anonymous memory of a node: beside etcd, and for each further key.

use std::time::Duration;

use kvd_tests::{Cluster, NodeProcess, RealEtcd};

use crate::load::{self, KEY_BYTES, VALUE_BYTES, grouped};
use crate::options::Options;

const KEYS: u64 = 500_000;

/// The keys before the first and the second measurement of the memory per key. The first ones fill
/// the buffers and caches.
const STEPS: [u64; 2] = [300_000, 1_000_000];

/// Both stores get this time after a load, to finish snapshots and to return memory.
const REST: Duration = Duration::from_secs(5);

pub(crate) const MIB: f64 = (1 << 20) as f64;

/// Three nodes each, with their histories. The largest node counts.
pub(crate) fn beside_etcd(options: &Options) {
    if !options.has("memory") {
        return;
    }
    let (cluster, keys) = (options.cluster(3).build(), options.keys(KEYS));
    load::fill(&cluster, keys, KEY_BYTES, "");
    let kvd = at_rest(&cluster) / MIB;

    let etcd = load::start_etcd(&cluster);
    // With `--etcd`, the cluster would be filled a second time.
    let only_etcd = format!("--quiet --etcd-api {}", load::urls(&etcd));
    eprintln!("etcd, filling");
    load::fill(&cluster, keys, KEY_BYTES, &only_etcd);
    std::thread::sleep(REST);
    let etcd = largest(etcd.iter().map(RealEtcd::memory_bytes)) / MIB;

    let (keys, bytes) = (grouped(keys), KEY_BYTES + VALUE_BYTES);
    println!("\n| anonymous memory of a node | kvd, MiB | etcd | ratio |\n|---|---|---|---|");
    println!(
        "| {keys} keys of {bytes} bytes | {kvd:.0} | {etcd:.0} | {:.2} |",
        kvd / etcd
    );
}

/// One node that keeps next to no history.
pub(crate) fn per_key(options: &Options) {
    if !options.has("per-key") {
        return;
    }
    let steps = STEPS.map(|keys| options.keys(keys));
    let [first, all] = [steps[0], steps[0] + steps[1]].map(grouped);
    println!("\n| key, bytes | MiB with {first} keys | with {all} | further bytes per key |");
    println!("|---|---|---|---|");
    for key_bytes in [16, 80] {
        let cluster = options.cluster(1).build();
        cluster.kvctl_line("compact --max-bytes 1MiB --yes").ok();
        let [before, after] = steps.map(|keys| {
            load::fill(&cluster, keys, key_bytes, "");
            at_rest(&cluster)
        });
        let further = (after - before) / steps[1] as f64 - (key_bytes + VALUE_BYTES) as f64;
        let [before, after] = [before / MIB, after / MIB];
        println!("| {key_bytes} | {before:.0} | {after:.0} | {further:.0} |");
    }
}

/// The bytes of the largest node, a little after a load.
pub(crate) fn at_rest(cluster: &Cluster) -> f64 {
    std::thread::sleep(REST);
    largest(cluster.nodes.iter().map(NodeProcess::memory_bytes))
}

fn largest(bytes: impl Iterator<Item = u64>) -> f64 {
    bytes.max().expect("a cluster has a node") as f64
}
