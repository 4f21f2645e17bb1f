//! Rates beside etcd: three nodes each, mutual TLS, 100,000 keys with values of 256 bytes.
//!
//! Each line has new clusters. Only the gets find all keys there; the puts create them.

use kvd_tests::EtcdAccess;
use serde_json::Value;

use crate::load::{self, number, rate_cell};
use crate::options::Options;

const KEYS: u64 = 100_000;
const ROUNDS: u64 = 5;

/// The part that is drawn.
const PLOTTED: &str = "put-1000";
/// The part in which kvd gets its load through the etcd API.
const THROUGH_API: &str = "put-etcd-api";

/// The name of each part, its title, and its flags. Clients share at most 16 connections.
const LINES: [(&str, &str, &str); 5] = [
    ("put-1", "put, 1 client", "--clients 1"),
    ("put-64", "put, 64 in flight", "--clients 64"),
    (PLOTTED, "put, 1000 in flight", "--clients 1000"),
    (
        THROUGH_API,
        "put through the etcd API, 256 in flight",
        "--clients 256",
    ),
    (
        "get-1000",
        "linearizable get, 1000 in flight",
        "--clients 1000 --mix get",
    ),
];

pub(crate) fn run(options: &Options) {
    let lines: Vec<_> = LINES
        .iter()
        .filter(|(part, ..)| options.has(part))
        .collect();
    if lines.is_empty() {
        return;
    }
    println!("\n| | kvd, per second | etcd | ratio (range) | p99 of kvd, ms | of etcd |");
    println!("|---|---|---|---|---|---|");
    for (part, title, flags) in lines {
        println!(
            "| {title} | {} |",
            cells(&measure(part, flags, options)).join(" | ")
        );
    }
}

fn measure(part: &str, flags: &str, options: &Options) -> Value {
    let cluster = match part {
        THROUGH_API => options.cluster(3).etcd(EtcdAccess::Tls).build(),
        _ => options.cluster(3).build(),
    };
    let etcd = load::start_etcd(&cluster);
    let (keys, rounds) = (options.keys(KEYS), options.rounds(ROUNDS));
    let flags = format!("{flags} --keys {keys} --key-bytes 16 --value-bytes 256 {rounds}");
    let mut command = load::command(&cluster, &flags);
    command.args(["--etcd", &load::urls(&etcd)]);
    if part == THROUGH_API {
        command.args(["--etcd-api", &cluster.etcd_urls().join(",")]);
    }
    if let Some(dir) = options.plots.as_ref().filter(|_| part == PLOTTED) {
        command.arg("--svg").arg(dir.join("bench.svg"));
    }
    load::run(command)
}

fn cells(result: &Value) -> [String; 5] {
    let [kvd, etcd] = [0, 1].map(|place| &result["stores"][place]);
    let ratio = match ["min", "median", "max"].map(|it| result["ratio"][it].as_f64()) {
        [Some(min), Some(median), Some(max)] => format!("{median:.1} ({min:.1}-{max:.1})"),
        _ => "none".to_owned(),
    };
    let p99 = |store: &Value| format!("{:.1}", number(&store["requests"][0]["p99_us"]) / 1e3);
    [rate_cell(kvd), rate_cell(etcd), ratio, p99(kvd), p99(etcd)]
}
