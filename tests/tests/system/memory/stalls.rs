//! Tests that the entries which pile up behind a stalled sync do not get a node killed.

use bytes::Bytes;
use kvd::client::ClientError;
use kvd_tests::Cluster;
use test_tier::{need_programs, skip};

use super::MIB;
use super::data::Lot;
use super::rig::{Rig, with_groups};
use crate::hanging::hang_log;

/// Overwrites one key until the leader refuses that.
fn overwrite_until_refused(rig: &Rig) -> Result<(), &'static str> {
    let value = Bytes::from(vec![b'v'; MIB / 2]);
    for _ in 0..2 * rig.mib {
        match rig.wait(rig.client.put("hot", value.clone())) {
            Err(ClientError::Refused(_)) => return Ok(()),
            written => drop(written.expect("a put")),
        }
    }
    Err("a whole budget was written, so the leader has handed over")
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
        let stall = rig.insist("a backlog", || {
            let stall = hang_log(&rig.cluster, rig.leader());
            overwrite_until_refused(&rig).map(|()| stall)
        });
        rig.note("the disk answers again");
        drop(stall);
        rig.discard_logs();
        rig.wait_caught_up();
        lot.assert_kept(&rig);
    });
}
