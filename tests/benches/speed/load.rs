//! Runs `kvctl bench`, and starts the etcd for it.

use std::process::{Command, Stdio};

use kvd_tests::{Cluster, EtcdFiles, RealEtcd};
use serde_json::Value;

/// The sizes of the keys and values in measurements of memory.
pub(crate) const KEY_BYTES: u64 = 16;
pub(crate) const VALUE_BYTES: u64 = 100;

/// Three members with mutual TLS. They use the certificate of a node of the cluster, so both stores
/// have the same keys and ciphers.
pub(crate) fn start_etcd(cluster: &Cluster) -> Vec<RealEtcd> {
    let cert = cluster.nodes[0].certificate_file();
    let files = EtcdFiles {
        ca: cluster.etcd_files().ca,
        key: cert.with_extension("key"),
        cert,
    };
    RealEtcd::start_as_shipped(&["a", "b", "c"], &files)
}

pub(crate) fn urls(etcd: &[RealEtcd]) -> String {
    etcd.iter().map(RealEtcd::url).collect::<Vec<_>>().join(",")
}

/// `kvctl bench` with these flags. It keeps its keys: every measurement has clusters of its own.
pub(crate) fn command(cluster: &Cluster, flags: &str) -> Command {
    let line = format!("bench --prefix b/ --keep --timeout 30s -o json {flags}");
    cluster.kvctl_command(&line.split_whitespace().collect::<Vec<_>>())
}

/// Runs the command without a time limit, and returns its result.
pub(crate) fn run(mut command: Command) -> Value {
    let output = command
        .stderr(Stdio::inherit())
        .output()
        .expect("kvctl starts");
    // With 1, the result counts the requests that have failed.
    assert!(
        matches!(output.status.code(), Some(0 | 1)),
        "{command:?}: {}",
        output.status
    );
    serde_json::from_slice(&output.stdout).expect("kvctl prints JSON")
}

/// Writes new keys, each with a request of its own.
pub(crate) fn fill(cluster: &Cluster, keys: u64, key_bytes: u64, flags: &str) {
    let sizes = format!("--keys {keys} --key-bytes {key_bytes} --value-bytes {VALUE_BYTES}");
    let flags = format!("--mix get --duration 1ms --clients 256 {sizes} {flags}");
    run(command(cluster, &flags));
}

pub(crate) fn number(value: &Value) -> f64 {
    value.as_f64().expect("a number")
}

/// The median rate of a store, and what puts it in doubt.
pub(crate) fn rate_cell(store: &Value) -> String {
    let mut cell = grouped(number(&store["per_second"]["median"]).round() as u64);
    let failed = &store["requests"][0]["failed"];
    if failed != 0 {
        cell += &format!(" ({failed} failed)");
    }
    if store["at_leader"] != true {
        cell += " (not at the leader)";
    }
    cell
}

/// A number with commas between its thousands.
pub(crate) fn grouped(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}
