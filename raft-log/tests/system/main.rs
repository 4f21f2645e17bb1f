//! A power cut on a real file system: a writer dies, and the content of its disk at that moment is
//! compared with what it has acknowledged.
//!
//! ```text
//! writer --writes--> page cache of ext4 --syncs, journal commits--> loop device --> image file
//!    |                                                                                  | copied
//!    | prints what it begins and what is done                                           | while
//!    |                                                                                  | mounted
//!    v                                                                                  v
//! this test <---- compared ---- Wal::open <---- mount, which replays the journal <---- copy
//! ```
//!
//! Bytes that were written and not synced are only in the page cache, so the copy does not have
//! them. Some of them are then added at random, as if the kernel had written them out by itself. A
//! writer dies at a random time or, more often, in place of a sync, where the most is at stake.
//! Sometimes several writers die before the power fails.
//!
//! The test needs root, loop devices and a few tools. Without them it is skipped.
//! Mounts are made in a mount namespace of their own, so they and the loop devices
//! disappear with the processes, also when those are killed. `RAFT_LOG_POWER_CUTS=200` makes more
//! rounds; `RAFT_LOG_POWER_CUT_SEED=n` repeats the same choices, as far as the timing of the calls
//! allows.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(unreachable_pub, reason = "modules of one test")]

mod account;
mod cut_fs;
mod disk;
mod proof;
mod rig;
#[path = "../support/mod.rs"]
mod support;
mod writer;

use std::process::Command;

use raft_log::record::payload_checksum;
use test_tier::{Missing, need_programs, need_root, need_success, run_again, skip};

use self::disk::TOOLS;
use self::support::random::Random;
use self::support::{BINDING, Model};
use self::writer::{Orders, write_until_death};

/// Tells a process that this test started its role: [`RIG`] or, with its arguments, a writer.
const ROLE: &str = "RAFT_LOG_POWER_CUT_ROLE";
/// Cuts the power; in a mount namespace of its own.
const RIG: &str = "rig";

/// Case 17, on a real file system: everything acknowledged is there after a power cut, and nothing
/// that was not sent.
#[test]
fn power_cuts_on_ext4_lose_nothing_acknowledged() {
    match std::env::var(ROLE).as_deref() {
        Ok(RIG) => rig::run_rounds(),
        Ok(orders) => write_until_death(&Orders::decode(orders)),
        Err(_) => match need_loop_devices() {
            Ok(()) => run_again(unshare().env(ROLE, RIG)),
            Err(missing) => skip(&missing),
        },
    }
}

fn need_loop_devices() -> Result<(), Missing> {
    need_root()?;
    need_programs(&TOOLS)?;
    need_success(unshare().args(["losetup", "--find"]))
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--propagation", "private"]);
    command
}

/// A log's content in one line.
fn sketch(model: &Model) -> String {
    let mut bytes = Vec::new();
    for (index, (term, payload)) in &model.entries {
        bytes.extend(index.to_le_bytes());
        bytes.extend(term.to_le_bytes());
        bytes.extend(payload);
    }
    format!(
        "floor {:?} last {}@{} hard {:?} checksum {:08x}",
        model.floor,
        model.last_index(),
        model.last_term(),
        model.hard_state,
        payload_checksum(BINDING.cluster, &bytes)
    )
}
