//! Runs 64 clients of the library `aetcd` on three nodes while leaders are killed.

mod checks;
mod forgeries;
mod record;

use std::process::Command;

use kvd_tests::{Cluster, EtcdAccess};
use test_tier::{long, skip};

use self::record::Record;
use super::{script, tools};

#[test]
fn promises_hold_while_leaders_are_killed() {
    if let Err(missing) = tools::install_with_pip("aetcd") {
        return skip(&missing);
    }
    let record = run_clients(if long() { 30 } else { 2 });
    println!("{record}");
    assert!(record.resumed_watches > 0, "no watch was interrupted");
    checks::history_is_linearizable(&record).unwrap_or_else(|why| panic!("{why}"));
    checks::writes_happen_once(&record).unwrap_or_else(|why| panic!("{why}"));
    checks::no_lease_ends_early(&record).unwrap_or_else(|why| panic!("{why}"));
    checks::watches_miss_nothing(&record).unwrap_or_else(|why| panic!("{why}"));
    forgeries::assert_all_are_found(&record);
}

fn run_clients(kills: u32) -> Record {
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Plain).build();
    let mut command = Command::new("python3");
    command.args(script::arguments("crowd.py"));
    command.arg(format!("--kills={kills}"));
    command.env("PYTHONPATH", tools::directory("aetcd"));
    let dir = script::run(&mut command, &mut cluster);
    cluster.wait_converged();
    let record = std::fs::read(dir.join("record.json")).expect("the script writes a record");
    serde_json::from_slice(&record).expect("a valid record")
}
