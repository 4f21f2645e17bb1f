//! Applies the logs of releases again. The scripts in `testdata/released` say what they hold.

use std::path::Path;

use kvd::kv::limits::StoreLimits;
use kvd::kv::store::{Applied, Store};
use kvd::machine::Machines;
use kvd_core::storage::identity;
use kvd_core::storage::open::core_entries;
use raft_core::EntryKind;
use raft_log::fs::OsFs;
use raft_log::{Binding, Options, Wal};

use super::data::{read_json, unpack};

/// Returns the outcomes of all commands, and checks the hash. It covers every entry with its
/// result, so a member of that release would agree.
pub(super) fn replay(dir: &Path, machines: Machines) -> Vec<Applied> {
    let status = read_json(&dir.join("status.json"));
    let last = status["state_hash"]["applied"].as_u64().expect("an index");
    let data = dir.join("data");
    let owner = identity::look(&OsFs, &data).expect("it is whole");
    let binding = Binding {
        cluster: owner.cluster.0,
        node: owner.node,
    };
    let opened = Wal::open(&OsFs, &data.join("log"), binding, Options::default());
    let (wal, _) = opened.expect("it opens");
    let entries = wal.reader().entries(1..last + 1, u64::MAX);
    let mut store = Store::new(StoreLimits::default()).with_machines(machines);
    let mut outcomes = Vec::new();
    for entry in core_entries(entries.expect("all entries")).expect("known kinds") {
        if entry.kind == EntryKind::Command {
            outcomes.push(store.apply(entry.index.0, &entry.payload))
        } else {
            store.skip(entry.index.0)
        }
    }
    assert_eq!(store.applied_index(), last);
    assert_eq!(
        format!("{:016x}", store.hash()),
        status["state_hash"]["hash"]
    );
    outcomes
}

fn assert_same_hash(release: &str) {
    let outcomes = replay(unpack(&format!("{release}-log")).path(), Machines::new());
    assert!(outcomes.len() > 30, "{}", outcomes.len());
}

fn assert_same_hash_under_the_flags_of_etcd(release: &str) {
    let dir = unpack(&format!("{release}-etcd"));
    let outcomes = replay(&dir.path().join("d1"), Machines::new());
    assert!(outcomes.len() > 20, "{}", outcomes.len());
}

#[test]
fn log_of_b645346_is_applied_to_the_same_hash() {
    assert_same_hash("b645346");
}

#[test]
fn log_of_349aa18_is_applied_to_the_same_hash() {
    assert_same_hash("349aa18");
}

#[test]
fn log_of_a511d44a_is_applied_to_the_same_hash() {
    assert_same_hash("a511d44a");
}

#[test]
fn log_of_b200f09f_is_applied_to_the_same_hash() {
    assert_same_hash("b200f09f");
}

#[test]
fn log_of_da28e6c2_is_applied_to_the_same_hash() {
    assert_same_hash("da28e6c2");
}

#[test]
fn log_of_b200f09f_under_the_flags_of_etcd_is_applied_to_the_same_hash() {
    assert_same_hash_under_the_flags_of_etcd("b200f09f");
}

#[test]
fn log_of_da28e6c2_under_the_flags_of_etcd_is_applied_to_the_same_hash() {
    assert_same_hash_under_the_flags_of_etcd("da28e6c2");
}
