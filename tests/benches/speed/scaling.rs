//! Rate, memory and restart by the number of keys and of nodes.
//!
//! Each size has a new cluster, which is filled with keys of 16 bytes and values of 100. The rate is
//! that of puts over all keys, 1000 in flight. The memory is that of the largest node afterwards,
//! with its history. A restart lasts from the start after `kill -9` of all nodes to the first write.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kvd_tests::{Cluster, NodeProcess, wait_for};
use kvd_timeline::chart::{Axis, Chart, Panel};

use crate::load::{self, KEY_BYTES, VALUE_BYTES, grouped, number, rate_cell};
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
const NODES_AXIS: Axis = Axis::Labelled(&[(1.0, "1"), (3.0, "3"), (5.0, "5"), (7.0, "7")]);

const ROUNDS: u64 = 3;
const RESTART_MAX: Duration = Duration::from_secs(600);

/// The title of each figure in the plot, and the axis on which its growth with the keys is shown.
const FIGURES: [(&str, Axis); 3] = [
    ("Puts per second", Axis::Linear),
    ("Memory of a node in MiB", Axis::Logarithmic),
    ("Restart in seconds", Axis::Logarithmic),
];

/// The values of [`FIGURES`] for each size.
type Results = BTreeMap<Size, [f64; 3]>;

pub(crate) fn run(options: &Options) {
    let parts = [("keys", &BY_KEYS[..]), ("nodes", &BY_NODES)];
    let chosen = parts.into_iter().filter(|(part, _)| options.has(part));
    let mut sizes = Vec::from_iter(chosen.flat_map(|(_, sizes)| sizes).copied());
    sizes.sort_unstable();
    sizes.dedup();
    if sizes.is_empty() {
        return;
    }
    println!("\n| nodes | keys | puts per second | memory of a node, MiB | restart, s |");
    println!("|---|---|---|---|---|");
    let measured = sizes.into_iter().map(|size| (size, measure(size, options)));
    let results: Results = measured.collect();
    if let Some(dir) = &options.plots {
        let written = std::fs::write(dir.join("scaling.svg"), draw(&results, options));
        written.expect("the directory of the plots is writable");
    }
}

/// Prints the row of this size, and returns its figures.
fn measure((nodes, keys): Size, options: &Options) -> [f64; 3] {
    let (mut cluster, keys) = (options.cluster(nodes).build(), options.keys(keys));
    let sizes = format!("--keys {keys} --key-bytes {KEY_BYTES} --value-bytes {VALUE_BYTES}");
    let flags = format!("--fill --clients 1000 {sizes} {}", options.rounds(ROUNDS));
    let store = &load::run(load::command(&cluster, &flags))["stores"][0];
    let memory = memory::at_rest(&cluster) / MIB;
    let restart = restart(&mut cluster).as_secs_f64();
    let (keys, rate) = (grouped(keys), rate_cell(store));
    println!("| {nodes} | {keys} | {rate} | {memory:.0} | {restart:.1} |");
    [number(&store["per_second"]["median"]), memory, restart]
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

fn draw(results: &Results, options: &Options) -> String {
    let mut chart = Chart::new("kvd by the number of keys and of nodes").caption(&format!(
        "Keys of {KEY_BYTES} bytes, values of {VALUE_BYTES}, 1000 puts in flight. \
         All nodes and clients share one machine."
    ));
    for figure in 0..FIGURES.len() {
        if options.has("keys") {
            chart = chart.panel(by_keys(figure, results, options));
        }
        if options.has("nodes") {
            chart = chart.panel(by_nodes(figure, results, options));
        }
    }
    chart.to_svg()
}

fn by_keys(figure: usize, results: &Results, options: &Options) -> Panel {
    let (title, axis) = FIGURES[figure];
    let points = |nodes| {
        let sizes = BY_KEYS.iter().filter(|size| size.0 == nodes);
        Vec::from_iter(sizes.map(|size| (options.keys(size.1) as f64, results[size][figure])))
    };
    let panel = Panel::new(title, Axis::Logarithmic, "keys", axis);
    panel.line("1 node", points(1)).line("3 nodes", points(3))
}

fn by_nodes(figure: usize, results: &Results, options: &Options) -> Panel {
    let points = BY_NODES.map(|size| (size.0 as f64, results[&size][figure]));
    let name = format!("{} keys", grouped(options.keys(BY_NODES[0].1)));
    let panel = Panel::new(FIGURES[figure].0, NODES_AXIS, "nodes", Axis::Linear);
    panel.line(&name, points.into())
}
