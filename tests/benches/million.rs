//! Measures a cluster with a large store:
//! `cargo bench -p kvd-tests --bench million [-- KEYS]`. `-- KEYS backups` measures only
//! backups; `-- KEYS history` measures a store that also keeps an old version of each key.
//! `programs=DIR` runs the `kvd` and `kvctl` in this directory.
//!
//! The cluster has three processes with the default settings and a million keys of 16 bytes with
//! values of 256 bytes. It uses the disk of the build directory, and the clients run on the same
//! machine. The program prints:
//!
//! - current and peak memory of every node, from `/proc/PID/status`, also as a multiple of the
//!   data;
//! - writes without and during snapshots: the highest latency, the longest time without an answer,
//!   and the longest turn of each node's event loop, as the node reports it;
//! - duration and size of a snapshot, for one node at a time and for all at once;
//! - a backup through the leader and through a follower, and its restore: duration, size, and
//!   memory of the command;
//! - the time from the start of a node with a snapshot and a log tail until it answers `/livez` and
//!   the first local read, and from a restart of all killed nodes until the first acknowledged
//!   write;
//! - the time until a new node becomes a voter under load.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd::client::{Client, ClientOptions};
use kvd::kv::command::{Command as Write, Op};
use kvd::kv::history::{HistoryChange, HistoryLimits};
use kvd_tests::{
    Binaries, Cluster, NodeProcess, bench_arguments, client_options, http_request, machine_facts,
    open_runtime, wait_for,
};
use tokio::task::JoinSet;

const KEYS: u64 = 1_000_000;
const VALUE_BYTES: usize = 256;
const KEY_BYTES: usize = 16;
/// Writes in flight while the keys are loaded.
const LOAD_LANES: u64 = 512;
/// Writes in flight while latencies are measured: few, so that the processors are not saturated.
const PROBE_LANES: u64 = 4;
/// How long writes are measured without a snapshot: longer than the period over which a node
/// reports its longest turn.
const QUIET: Duration = Duration::from_secs(12);
/// Number of writes after the last snapshot when nodes are restarted.
const TAIL: u64 = 100_000;
const PATIENCE: Duration = Duration::from_secs(300);
const MIB: f64 = (1 << 20) as f64;

fn main() {
    let (programs, arguments): (Vec<String>, Vec<String>) = bench_arguments()
        .into_iter()
        .partition(|it| it.starts_with("programs="));
    let keys = arguments
        .first()
        .map_or(KEYS, |text| text.parse().expect("a number of keys"));
    print!("{}", machine_facts());
    println!("load     {}", load_average());
    let mut builder = Cluster::builder().as_shipped();
    if let Some((_, dir)) = programs.first().and_then(|it| it.split_once('=')) {
        builder = builder.programs(&Binaries::of_dir(Path::new(dir)));
    }
    let mut cluster = builder.build();
    fill(&cluster, keys);
    cluster.wait_converged();
    memory(&cluster, keys, "loaded");
    match arguments.get(1).map(String::as_str) {
        Some("backups") => return backups(&mut cluster, keys),
        Some("history") => return history(&mut cluster, keys),
        _ => {}
    }
    pauses(&mut cluster, keys);
    backups(&mut cluster, keys);
    restarts(&mut cluster, keys);
    newcomer(&mut cluster, keys);
}

fn load_average() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.trim().to_owned()
}

fn options(cluster: &Cluster) -> ClientOptions {
    ClientOptions {
        prefer_leader: true,
        retry_overloaded: true,
        ..client_options(cluster, Duration::from_secs(30))
    }
}

/// The key for a number. Consecutive numbers get distant keys.
fn key(number: u64) -> Bytes {
    format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15)).into()
}

fn put(number: u64) -> Write {
    let value = format!("{number:016x}").repeat(VALUE_BYTES / KEY_BYTES);
    Write::Op(Op::Put {
        key: key(number),
        value: value.into(),
        want_previous: false,
    })
}

/// Writes the keys for these numbers, many at a time.
async fn write_all(client: &Client, numbers: std::ops::Range<u64>) {
    let mut tasks = JoinSet::new();
    for lane in 0..LOAD_LANES {
        let client = client.clone();
        let own = numbers
            .clone()
            .skip(lane as usize)
            .step_by(LOAD_LANES as usize);
        tasks.spawn(async move {
            for number in own {
                let written = client.write(put(number)).await;
                written.expect("a healthy cluster takes writes");
            }
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.expect("no client panics");
    }
}

fn fill(cluster: &Cluster, keys: u64) {
    let began = Instant::now();
    open_runtime().block_on(async {
        let client = Client::new(options(cluster));
        write_all(&client, 0..keys).await;
        client.close().await;
    });
    let took = began.elapsed().as_secs_f64();
    println!(
        "filled   {keys} keys in {took:.1} s, {:.0} writes/s",
        keys as f64 / took
    );
}

/// Prints the memory of every running node, and the size of its data directory.
fn memory(cluster: &Cluster, keys: u64, when: &str) {
    let data = keys as f64 * (KEY_BYTES + VALUE_BYTES) as f64 / MIB;
    for node in &cluster.nodes {
        let Some(pid) = node.pid() else { continue };
        let now = status_field(pid, "VmRSS");
        let most = status_field(pid, "VmHWM");
        println!(
            "memory   {when}: {} {now:.0} MiB ({:.2} of {data:.0} MiB of data), at most {most:.0} MiB ({:.2}); directory {:.0} MiB",
            node.name,
            now / data,
            most / data,
            node.data_bytes() as f64 / MIB
        );
    }
}

/// A size from `/proc/PID/status` of a running process, in MiB.
fn status_field(pid: u32, name: &str) -> f64 {
    memory_of(pid, name).expect("the node runs")
}

/// The peak memory of a process, in MiB; `None` if it has ended.
fn peak_memory(pid: u32) -> Option<f64> {
    memory_of(pid, "VmHWM")
}

fn memory_of(pid: u32, name: &str) -> Option<f64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let mut lines = text.lines();
    let line = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    let kib: f64 = line.trim().trim_end_matches(" kB").parse().ok()?;
    Some(kib / 1024.0)
}

/// Clients that write from their own thread.
struct Probe {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Vec<(Instant, Duration)>>,
}

impl Probe {
    /// Overwrites keys with [`PROBE_LANES`] writes in flight.
    fn start(cluster: &Cluster, keys: u64) -> Probe {
        let stop = Arc::new(AtomicBool::new(false));
        let (options, stopping) = (options(cluster), stop.clone());
        let thread =
            std::thread::spawn(move || open_runtime().block_on(probe(options, keys, stopping)));
        Probe { stop, thread }
    }

    /// Stops the clients and prints their latencies.
    fn finish(self, what: &str) {
        self.stop.store(true, Ordering::Relaxed);
        let mut answered = self.thread.join().expect("no client panics");
        answered.sort_unstable();
        let gaps = answered.windows(2).map(|pair| pair[1].0 - pair[0].0);
        let gap = gaps.max().unwrap_or_default();
        let span = match answered.as_slice() {
            [first, .., last] => (last.0 - first.0).as_secs_f64(),
            [] | [_] => f64::NAN,
        };
        let mut taken: Vec<Duration> = answered.iter().map(|(_, took)| *took).collect();
        taken.sort_unstable();
        let at = |share: f64| {
            let place = (taken.len() as f64 * share) as usize;
            ms(taken[place.min(taken.len() - 1)])
        };
        println!(
            "writes   {what}: {:.0}/s, p50 {:.2} ms, p99 {:.2} ms, p99.9 {:.2} ms, longest {:.2} ms, longest time without an answer {:.2} ms",
            taken.len() as f64 / span,
            at(0.5),
            at(0.99),
            at(0.999),
            at(1.0),
            ms(gap)
        );
    }
}

async fn probe(
    options: ClientOptions,
    keys: u64,
    stop: Arc<AtomicBool>,
) -> Vec<(Instant, Duration)> {
    let client = Client::new(options);
    let mut tasks = JoinSet::new();
    for lane in 0..PROBE_LANES {
        let (client, stop) = (client.clone(), stop.clone());
        tasks.spawn(async move {
            let mut answered = Vec::new();
            let mut number = lane;
            while !stop.load(Ordering::Relaxed) {
                let began = Instant::now();
                let written = client.write(put(number % keys)).await;
                written.expect("a healthy cluster takes writes");
                answered.push((Instant::now(), began.elapsed()));
                number += PROBE_LANES;
            }
            answered
        });
    }
    let mut all = Vec::new();
    while let Some(one) = tasks.join_next().await {
        all.extend(one.expect("no client panics"));
    }
    client.close().await;
    all
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// Measures writes without a snapshot, then while one node writes a snapshot, then while all do.
fn pauses(cluster: &mut Cluster, keys: u64) {
    let leader = cluster.leader();
    let followers: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    let probe = Probe::start(cluster, keys);
    std::thread::sleep(QUIET);
    probe.finish("no snapshot");
    turns(cluster, "no snapshot");
    let rounds = [
        ("snapshot of the leader", vec![leader]),
        ("snapshot of a follower", vec![followers[0]]),
        ("snapshots of all", vec![0, 1, 2]),
    ];
    for (what, nodes) in rounds {
        // Waits until the nodes no longer report earlier turns.
        std::thread::sleep(QUIET);
        let probe = Probe::start(cluster, keys);
        snapshots(cluster, &nodes);
        probe.finish(what);
        // The reported status may be a second old.
        std::thread::sleep(Duration::from_millis(1200));
        turns(cluster, what);
    }
    memory(cluster, keys, "after snapshots");
}

/// Measures the store with an old version of each key, and the compaction that drops these.
fn history(cluster: &mut Cluster, keys: u64) {
    let keep = HistoryLimits {
        max_age_ms: u64::MAX,
        max_bytes: u64::MAX,
    };
    change_history(cluster, HistoryChange::Keep(keep));
    fill(cluster, keys);
    cluster.wait_converged();
    memory(cluster, keys, "with old versions");
    pauses(cluster, keys);
    restarts(cluster, keys);
    std::thread::sleep(QUIET);
    let newest = open_runtime().block_on(async {
        let client = Client::new(options(cluster));
        let newest = client.newest_revision().await;
        client.close().await;
        newest.expect("a healthy cluster answers")
    });
    let probe = Probe::start(cluster, keys);
    change_history(cluster, HistoryChange::Compact { revision: newest });
    // The memory is given back in small steps after the command.
    std::thread::sleep(Duration::from_secs(15));
    probe.finish("compaction");
    turns(cluster, "compaction");
    memory(cluster, keys, "compacted");
}

fn change_history(cluster: &Cluster, change: HistoryChange) {
    open_runtime().block_on(async {
        let client = Client::new(options(cluster));
        let changed = client.change_history(change).await;
        changed.expect("a healthy cluster takes writes");
        client.close().await;
    });
}

/// Lets these nodes write snapshots, and waits for all of them.
fn snapshots(cluster: &Cluster, nodes: &[usize]) {
    let wanted: Vec<(usize, u64)> = nodes
        .iter()
        .map(|node| (*node, number(&cluster.nodes[*node], "last_applied")))
        .collect();
    let began = Instant::now();
    open_runtime().block_on(async {
        for node in nodes {
            let client = Client::new(ClientOptions {
                endpoints: vec![cluster.nodes[*node].address.to_string()],
                pinned: true,
                ..options(cluster)
            });
            client.discard_log().await.expect("an operator may do so");
            client.close().await;
        }
    });
    for (node, applied) in wanted {
        let node = &cluster.nodes[node];
        let what = format!("the snapshot of {}", node.name);
        wait_for(&what, PATIENCE, || {
            (number(node, "snapshot_index") >= applied).then_some(())
        });
        println!(
            "snapshot {}: {:.2} s after it was ordered; snapshots now take {:.0} MiB",
            node.name,
            began.elapsed().as_secs_f64(),
            snapshot_bytes(node) as f64 / MIB
        );
    }
}

/// Measures backups under load, and a restore.
fn backups(cluster: &mut Cluster, keys: u64) {
    let leader = cluster.leader();
    let file = cluster.home().join("million.kvdbackup");
    let name = file.display().to_string();
    for (what, node) in [
        ("backup through the leader", leader),
        ("backup through a follower", (leader + 1) % 3),
    ] {
        // Waits until the nodes no longer report earlier turns.
        std::thread::sleep(QUIET);
        let probe = Probe::start(cluster, keys);
        let asked = &cluster.nodes[node].name;
        let words = ["backup", "save", &name, "--force", "--node", asked];
        let ran = measured(cluster.kvctl_command(&words), what);
        probe.finish(what);
        let bytes = std::fs::metadata(&file).map_or(0, |file| file.len());
        println!("backup   {ran}, {:.0} MiB", bytes as f64 / MIB);
        std::thread::sleep(Duration::from_millis(1200));
        turns(cluster, what);
    }
    memory(cluster, keys, "after backups");
    let inspect = cluster.kvctl_command(&["backup", "inspect", &name]);
    println!("backup   {}", measured(inspect, "inspect"));
    let into = cluster.home().join("restored").display().to_string();
    let member = "n1=127.0.0.1:7400";
    let restore = [
        "restore",
        &name,
        "--dir",
        &into,
        "--member",
        member,
        "--no-context",
    ];
    let restore = cluster.kvd_command(&restore);
    println!("backup   {}", measured(restore, "restore of one node"));
    for file in [file.as_path(), into.as_ref()] {
        let removed = if file.is_dir() {
            std::fs::remove_dir_all(file)
        } else {
            std::fs::remove_file(file)
        };
        removed.expect("the test owns the directory");
    }
}

/// Runs a command to its end; returns its duration and peak memory as text.
fn measured(mut command: Command, what: &str) -> String {
    let began = Instant::now();
    let mut child = command
        .stdout(Stdio::null())
        .spawn()
        .expect("the command starts");
    let mut most: f64 = 0.0;
    let status = loop {
        most = most.max(peak_memory(child.id()).unwrap_or(0.0));
        match child.try_wait().expect("a child can be polled") {
            Some(status) => break status,
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    };
    assert!(status.success(), "{what}: {status}");
    let took = began.elapsed().as_secs_f64();
    format!("{what}: {took:.2} s, {most:.0} MiB of memory at most")
}

fn snapshot_bytes(node: &NodeProcess) -> u64 {
    let files = std::fs::read_dir(node.data_dir().join("snapshots")).expect("a data directory");
    files
        .filter_map(|file| file.ok()?.metadata().ok())
        .map(|file| file.len())
        .sum()
}

/// A number from the status that a node reports.
fn number(node: &NodeProcess, field: &str) -> u64 {
    let answer = wait_for("an answer of a node", PATIENCE, || node.get("/status"));
    answer.json()[field].as_u64().expect("a number")
}

fn turns(cluster: &Cluster, what: &str) {
    let turns: Vec<String> = cluster
        .nodes
        .iter()
        .map(|node| {
            let longest = number(node, "longest_turn_us") as f64 / 1e3;
            format!("{} {longest:.2} ms", node.name)
        })
        .collect();
    println!("loop     {what}: longest turn {}", turns.join(", "));
}

/// Kills and restarts one follower, and then all nodes, with log entries after the snapshot.
fn restarts(cluster: &mut Cluster, keys: u64) {
    snapshots(cluster, &[0, 1, 2]);
    open_runtime().block_on(async {
        let client = Client::new(options(cluster));
        write_all(&client, 0..TAIL.min(keys)).await;
        client.close().await;
    });
    cluster.wait_converged();
    let follower = (cluster.leader() + 1) % 3;
    for round in 1..=3 {
        cluster.nodes[follower].kill();
        let began = Instant::now();
        cluster.nodes[follower].start();
        let http = cluster.nodes[follower].http;
        let served = until_answered(http, "/livez", began);
        let read = until_answered(http, &local_read(), began);
        println!(
            "restart  {} round {round}, {} entries behind its snapshot: serves after {served:.2} s, first local read after {read:.2} s",
            cluster.nodes[follower].name,
            TAIL.min(keys)
        );
        cluster.wait_converged();
    }
    memory(cluster, keys, "restarted");
    for node in &mut cluster.nodes {
        node.kill();
    }
    let began = Instant::now();
    cluster.start_all();
    open_runtime().block_on(async {
        let client = Client::new(options(cluster));
        client.write(put(0)).await.expect("the cluster comes back");
        client.close().await;
    });
    println!(
        "restart  all: first write answered after {:.2} s",
        began.elapsed().as_secs_f64()
    );
    cluster.wait_converged();
    memory(cluster, keys, "all restarted");
}

fn local_read() -> String {
    let key = String::from_utf8(key(1).to_vec()).expect("hex digits");
    format!("/get/{key}?consistency=local")
}

/// Seconds from `began` until a request for the path gets status 200.
fn until_answered(http: SocketAddr, path: &str, began: Instant) -> f64 {
    while began.elapsed() < PATIENCE {
        match http_request(http, "GET", path, &[], b"") {
            Ok(answer) if answer.code == 200 => return began.elapsed().as_secs_f64(),
            Ok(_) | Err(_) => std::thread::sleep(Duration::from_millis(2)),
        }
    }
    panic!("{path} is never answered");
}

/// Measures how a fourth node joins under load.
fn newcomer(cluster: &mut Cluster, keys: u64) {
    let probe = Probe::start(cluster, keys);
    let began = Instant::now();
    cluster.add_node("n4", &["add"]);
    println!(
        "new node added, joined and started after {:.2} s",
        began.elapsed().as_secs_f64()
    );
    wait_for("n4 to vote", PATIENCE, || {
        let status = cluster.nodes[3].get("/status")?.json();
        let voters = status["voters"].as_array()?.clone();
        voters.iter().any(|name| name == "n4").then_some(())
    });
    println!(
        "new node votes after {:.2} s under load",
        began.elapsed().as_secs_f64()
    );
    probe.finish("a new node catches up");
    std::thread::sleep(Duration::from_millis(1200));
    turns(cluster, "a new node catches up");
    cluster.wait_converged();
    memory(cluster, keys, "with a new node");
}
