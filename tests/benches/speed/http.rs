//! The rate of puts over plain HTTP, which `kvctl bench` does not speak: three nodes, 10,000 keys
//! with values of 256 bytes. Each client has one connection to the leader, which stays open.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use kvd_tests::HttpConnection;

use crate::load::grouped;
use crate::options::Options;

const CLIENTS: usize = 64;
const KEYS: u64 = 10_000;
const VALUE_BYTES: usize = 256;
const ROUNDS: u64 = 5;
const WARM_UP: Duration = Duration::from_secs(1);

/// Prints the round with the median rate.
pub(crate) fn run(options: &Options) {
    if !options.has("put-http") {
        return;
    }
    let mut cluster = options.cluster(3).build();
    let mut rounds = Vec::new();
    for _ in 0..options.round_count(ROUNDS) {
        let leader = cluster.leader();
        rounds.push(measure(cluster.nodes[leader].http, options));
    }
    rounds.sort_by_key(Vec::len);
    let latencies = &rounds[rounds.len() / 2];
    let rate = grouped((latencies.len() as f64 / options.duration.as_secs_f64()).round() as u64);
    let [p50, p99] = [50, 99].map(
        |percent| match latencies.get(latencies.len() * percent / 100) {
            Some(latency) => format!("{:.1}", latency.as_secs_f64() * 1e3),
            None => "none".to_owned(),
        },
    );
    println!("\n| | kvd, per second | p50, ms | p99 |\n|---|---|---|---|");
    println!("| put over HTTP, {CLIENTS} clients | {rate} | {p50} | {p99} |");
}

/// Runs one round, and returns its latencies in ascending order.
fn measure(leader: SocketAddr, options: &Options) -> Vec<Duration> {
    let keys = options.keys(KEYS);
    let start = Instant::now() + WARM_UP;
    let end = start + options.duration;
    let spawn = |_| std::thread::spawn(move || put_during(leader, keys, start..end));
    let clients: Vec<_> = (0..CLIENTS).map(spawn).collect();
    let mut latencies = Vec::new();
    for client in clients {
        latencies.extend(client.join().expect("no client panics"));
    }
    latencies.sort_unstable();
    latencies
}

/// Writes until the period ends, and returns the latencies of the puts that were answered in it.
fn put_during(leader: SocketAddr, keys: u64, period: Range<Instant>) -> Vec<Duration> {
    let mut connection = HttpConnection::open(leader).expect("the node listens");
    let mut latencies = Vec::new();
    while Instant::now() < period.end {
        let path = format!("/set/b/{:06}", rand::random_range(0..keys));
        let began = Instant::now();
        let sent = connection.send("PUT", &path, &[b'x'; VALUE_BYTES]);
        let answer = sent.and_then(|()| connection.answer()).expect("an answer");
        assert_eq!(answer.code, 200, "{}", answer.text());
        let answered = Instant::now();
        if period.contains(&answered) {
            latencies.push(answered - began);
        }
    }
    latencies
}
