//! Measures acknowledged writes of 256 bytes per second:
//! `cargo bench -p kvd-tests --bench load [-- SECONDS [SECTION.NAME=NUMBER]...]`, such as
//! `-- 10 recorder.max_bytes=0` for nodes with another configuration. `programs=DIR` runs the `kvd`
//! and `kvctl` in this directory, to compare two releases under the same clients. `only=64x1` runs
//! one load: 64 clients with one write in flight each.
//!
//! A cluster of three processes runs on the same machine as the clients: one client with one write
//! in flight, one client with 64 and with 1000 in flight on one connection, and 64 clients with one
//! each. The processor time is that of the three nodes.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd::client::{Client, ClientOptions};
use kvd::kv::command::{Command, Op};
use kvd_tests::{Binaries, Cluster, bench_arguments, client_options, machine_facts, open_runtime};
use tokio::task::JoinSet;

const SECONDS: u64 = 10;
const VALUE_BYTES: usize = 256;
const KEYS: u64 = 10_000;
const WARM_UP: Duration = Duration::from_secs(1);

fn main() {
    let seconds = bench_arguments()
        .first()
        .map_or(SECONDS, |text| text.parse().expect("a number of seconds"));
    print!("{}", machine_facts());
    let mut builder = Cluster::builder().as_shipped();
    let mut loads = vec![(1, 1), (1, 64), (64, 1), (1, 1000)];
    for setting in bench_arguments().into_iter().skip(1) {
        // As long as the program runs, like a literal.
        let setting: &'static str = setting.leak();
        let (name, value) = setting.split_once('=').expect("NAME=NUMBER");
        if name == "programs" {
            builder = builder.programs(&Binaries::of_dir(Path::new(value)));
            continue;
        }
        if name == "only" {
            let (clients, in_flight) = value.split_once('x').expect("CLIENTSxWRITES");
            let number = |text: &str| text.parse().expect("a number");
            loads = vec![(number(clients), number(in_flight))];
            continue;
        }
        let (section, name) = name.split_once('.').expect("SECTION.NAME");
        let value: i64 = value.parse().expect("a number");
        builder = builder.set(section, name, value);
    }
    let cluster = builder.build();
    let mut options = client_options(&cluster, Duration::from_secs(30));
    options.prefer_leader = true;
    for (clients, in_flight) in loads {
        let options = options.clone();
        let duration = Duration::from_secs(seconds);
        let before = processor_time(&cluster);
        let taken = open_runtime()
            .block_on(async move { measure(options, clients, in_flight, duration).await });
        let used = processor_time(&cluster) - before;
        // The warm-up has writes too, at the same rate.
        let all = taken.len() as f64 * (duration + WARM_UP).as_secs_f64() / duration.as_secs_f64();
        let us = used.as_secs_f64() * 1e6 / all;
        report(clients, in_flight, duration, taken, us);
    }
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
        number = number
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let key = format!("load/{:06}", (number >> 33) % KEYS).into();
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

fn report(
    clients: usize,
    in_flight: usize,
    duration: Duration,
    mut taken: Vec<Duration>,
    processor_us: f64,
) {
    taken.sort();
    let at = |share: f64| {
        let place = (taken.len() as f64 * share) as usize;
        taken
            .get(place.min(taken.len().saturating_sub(1)))
            .copied()
            .unwrap_or_default()
    };
    println!(
        "{clients:3} clients x {in_flight:4} in flight: {:8.0} writes/s, {processor_us:.1} us of processor time each, p50 {:?}, p99 {:?}, largest {:?}",
        taken.len() as f64 / duration.as_secs_f64(),
        at(0.5),
        at(0.99),
        at(1.0)
    );
}
