//! Measures acknowledged writes of 256 bytes per second:
//! `cargo bench -p kvd-tests --bench load [-- SECONDS [SECTION.NAME=NUMBER]...]`, such as
//! `-- 10 recorder.max_bytes=0` for nodes with another configuration. `programs=DIR` runs the `kvd`
//! and `kvctl` in this directory, to compare two releases under the same clients. `only=64x1` runs
//! one load: 64 clients with one write in flight each. `only=http` runs 64 HTTP clients instead,
//! each with one connection to the leader that stays open.
//!
//! A cluster of three processes runs on the same machine as the clients: one client with one write
//! in flight, one client with 64 and with 1000 in flight on one connection, and 64 clients with one
//! each. The processor time is that of the three nodes; the syncs are those of the leader.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd::client::{Client, ClientOptions};
use kvd::kv::command::{Command, Op};
use kvd_tests::{
    Binaries, Cluster, HttpConnection, bench_arguments, client_options, machine_facts, open_runtime,
};
use tokio::task::JoinSet;

const SECONDS: u64 = 10;
const VALUE_BYTES: usize = 256;
const KEYS: u64 = 10_000;
const WARM_UP: Duration = Duration::from_secs(1);
const HTTP_CLIENTS: u64 = 64;

/// The clients of one measurement.
#[derive(Clone, Copy)]
enum Load {
    /// The number of clients, and the writes that each has in flight.
    Quic(usize, usize),
    Http,
}

impl Load {
    fn parse(text: &str) -> Load {
        if text == "http" {
            return Load::Http;
        }
        let (clients, in_flight) = text.split_once('x').expect("CLIENTSxWRITES or http");
        let number = |text: &str| text.parse().expect("a number");
        Load::Quic(number(clients), number(in_flight))
    }

    fn label(self) -> String {
        match self {
            Load::Quic(clients, in_flight) => {
                format!("{clients:3} clients x {in_flight:4} in flight")
            }
            Load::Http => format!("{HTTP_CLIENTS:3} clients over HTTP"),
        }
    }
}

fn main() {
    let seconds = bench_arguments()
        .first()
        .map_or(SECONDS, |text| text.parse().expect("a number of seconds"));
    print!("{}", machine_facts());
    let mut builder = Cluster::builder().as_shipped();
    let mut loads = vec![
        Load::Quic(1, 1),
        Load::Quic(1, 64),
        Load::Quic(64, 1),
        Load::Quic(1, 1000),
    ];
    for setting in bench_arguments().into_iter().skip(1) {
        // As long as the program runs, like a literal.
        let setting: &'static str = setting.leak();
        let (name, value) = setting.split_once('=').expect("NAME=NUMBER");
        if name == "programs" {
            builder = builder.programs(&Binaries::of_dir(Path::new(value)));
            continue;
        }
        if name == "only" {
            loads = vec![Load::parse(value)];
            continue;
        }
        let (section, name) = name.split_once('.').expect("SECTION.NAME");
        let value: i64 = value.parse().expect("a number");
        builder = builder.set(section, name, value);
    }
    let mut cluster = builder.build();
    for load in loads {
        run(&mut cluster, load, Duration::from_secs(seconds));
    }
}

/// Measures one load, and prints a line.
fn run(cluster: &mut Cluster, load: Load, duration: Duration) {
    let leader = cluster.leader();
    let leader = &cluster.nodes[leader];
    let (time_before, syncs_before) = (processor_time(cluster), leader.sync_count());
    let taken = match load {
        Load::Quic(clients, in_flight) => {
            let mut options = client_options(cluster, Duration::from_secs(30));
            options.prefer_leader = true;
            open_runtime().block_on(measure(options, clients, in_flight, duration))
        }
        Load::Http => measure_http(leader.http, duration),
    };
    let used = processor_time(cluster) - time_before;
    // The warm-up has writes too, at the same rate.
    let all = taken.len() as f64 * (duration + WARM_UP).as_secs_f64() / duration.as_secs_f64();
    let us = used.as_secs_f64() * 1e6 / all;
    let syncs = (leader.sync_count() - syncs_before) as f64 / all;
    report(load, duration, taken, us, syncs);
}

/// What all nodes have used together.
fn processor_time(cluster: &Cluster) -> Duration {
    let ticks = cluster.nodes.iter().map(|node| {
        let pid = node.pid().expect("the node runs");
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the node runs");
        // The name, in parentheses, may have spaces. User and system time are the fields 14 and 15.
        let (_, fields) = stat.rsplit_once(')').expect("a name");
        let times = fields.split_whitespace().skip(11).take(2);
        times
            .map(|ticks| ticks.parse::<u64>().expect("a number"))
            .sum::<u64>()
    });
    Duration::from_secs(ticks.sum()) / rustix::param::clock_ticks_per_second() as u32
}

/// Runs the clients, and returns the latencies of the writes that were answered in the measured
/// period.
async fn measure(
    options: ClientOptions,
    clients: usize,
    in_flight: usize,
    duration: Duration,
) -> Vec<Duration> {
    let from = Instant::now() + WARM_UP;
    let until = from + duration;
    let mut tasks = JoinSet::new();
    for client_number in 0..clients {
        let client = Client::new(options.clone());
        for lane in 0..in_flight {
            let client = client.clone();
            let number = (client_number * in_flight + lane) as u64;
            tasks.spawn(async move { write_until(client, number, from, until).await });
        }
    }
    let mut taken = Vec::new();
    while let Some(one) = tasks.join_next().await {
        taken.extend(one.expect("no client panics"));
    }
    taken
}

async fn write_until(client: Client, lane: u64, from: Instant, until: Instant) -> Vec<Duration> {
    let value = Bytes::from(vec![b'x'; VALUE_BYTES]);
    let mut taken = Vec::new();
    let mut number = lane;
    loop {
        let key = next_key(&mut number).into();
        let op = Op::Put {
            key,
            value: value.clone(),
            want_previous: false,
        };
        let began = Instant::now();
        client
            .write(Command::Op(op))
            .await
            .expect("a healthy cluster takes writes");
        let end = Instant::now();
        if end > until {
            return taken;
        }
        if began >= from {
            taken.push(end - began);
        }
    }
}

/// As [`measure`], with a thread for each HTTP client.
fn measure_http(to: SocketAddr, duration: Duration) -> Vec<Duration> {
    let from = Instant::now() + WARM_UP;
    let start = |lane| std::thread::spawn(move || put_until(to, lane, from, from + duration));
    let clients: Vec<_> = (0..HTTP_CLIENTS).map(start).collect();
    let ended = clients.into_iter().map(std::thread::JoinHandle::join);
    ended
        .flat_map(|taken| taken.expect("no client panics"))
        .collect()
}

fn put_until(to: SocketAddr, lane: u64, from: Instant, until: Instant) -> Vec<Duration> {
    let mut connection = HttpConnection::open(to).expect("the node listens");
    let mut taken = Vec::new();
    let mut number = lane;
    loop {
        let path = format!("/set/{}", next_key(&mut number));
        let began = Instant::now();
        let sent = connection.send("PUT", &path, &[b'x'; VALUE_BYTES]);
        let answer = sent.and_then(|()| connection.answer()).expect("an answer");
        assert_eq!(answer.code, 200, "{}", answer.text());
        let end = Instant::now();
        if end > until {
            return taken;
        }
        if began >= from {
            taken.push(end - began);
        }
    }
}

/// Advances a random sequence, and returns its key.
fn next_key(number: &mut u64) -> String {
    *number = number
        .wrapping_mul(6_364_136_223_846_793_005)
        .wrapping_add(1_442_695_040_888_963_407);
    format!("load/{:06}", (*number >> 33) % KEYS)
}

fn report(load: Load, duration: Duration, mut taken: Vec<Duration>, processor_us: f64, syncs: f64) {
    taken.sort();
    let at = |share: f64| {
        let place = (taken.len() as f64 * share) as usize;
        taken
            .get(place.min(taken.len().saturating_sub(1)))
            .copied()
            .unwrap_or_default()
    };
    println!(
        "{}: {:8.0} writes/s, {syncs:.3} syncs and {processor_us:.1} us of processor time each, p50 {:?}, p99 {:?}, largest {:?}",
        load.label(),
        taken.len() as f64 / duration.as_secs_f64(),
        at(0.5),
        at(0.99),
        at(1.0)
    );
}
