//! Tests that the entries which pile up behind a stalled sync do not get a node killed.

use std::fs;
use std::process::Command;

use bytes::Bytes;
use kvd::client::ClientError;
use kvd_tests::{Background, Cluster};
use test_tier::{need_programs, skip};

use super::MIB;
use super::data::Lot;
use super::rig::{Rig, with_groups};

/// Holds up the syncs of a node's log, until the result is dropped.
fn stall_log(rig: &Rig, node: usize) -> Background {
    let pid = rig.cluster.nodes[node].pid().expect("it runs");
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("it runs");
    let mut threads = threads.flatten();
    let log =
        threads.find(|it| fs::read(it.path().join("comm")).is_ok_and(|it| it == b"kvd-log\n"));
    let mut strace = Command::new("strace");
    strace.arg("-p").arg(log.expect("a log thread").file_name());
    strace.args(["-e", "trace=fdatasync"]);
    strace.args(["-e", "inject=fdatasync:delay_enter=120s"]);
    let strace = Background::start(strace);
    strace.wait_for_note("attached");
    strace
}

/// Overwrites one key until the leader refuses that, or with as much as its whole budget.
fn overwrite_until_refused(rig: &Rig) {
    let value = Bytes::from(vec![b'v'; MIB / 2]);
    for _ in 0..2 * rig.mib {
        match rig.wait(rig.client.put("hot", value.clone())) {
            Err(ClientError::Refused(_)) => return,
            written => drop(written.expect("a put")),
        }
    }
}

/// A leader commits without its own disk, so only its memory bounds the entries that wait for it.
#[test]
fn backlog_of_a_stalled_log_is_written_within_the_budget() {
    if let Err(missing) = need_programs(&["strace"]) {
        return skip(&missing);
    }
    with_groups(|| {
        // The leader must not hand over, for its disk or for room, before its memory is full.
        let builder = Cluster::builder()
            .set("raft", "election_timeout", "10s")
            .set("log", "segment_bytes", "64MiB");
        let rig = Rig::start(64, builder);
        let mut lot = Lot::new("kept/", 4_000);
        lot.must_grow(&rig);
        let stall = stall_log(&rig, rig.leader());
        overwrite_until_refused(&rig);
        rig.note("the disk answers again");
        drop(stall);
        rig.discard_logs();
        rig.wait_caught_up();
        lot.assert_kept(&rig);
    });
}
