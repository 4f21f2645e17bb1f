//! Checks a log of your own against the rules of [`Storage`].
//!
//! Implement [`TestLog`] for the log, and call [`check_log`] in a test. It votes, appends, replaces
//! conflicting entries, takes and installs snapshots, and opens the log again. After each step it
//! checks that the log answers as [`MemoryStorage`] does.
//!
//! ```
//! use raft_core::testing::{TestLog, check_log};
//! use raft_core::{MemoryStorage, Persist, SnapshotMeta, Storage};
//!
//! struct MyLog(MemoryStorage);
//!
//! impl TestLog for MyLog {
//!     fn storage(&self) -> &dyn Storage {
//!         &self.0
//!     }
//!
//!     fn persist(&mut self, persist: Persist) {
//!         self.0.persist(persist);
//!     }
//!
//!     fn compact(&mut self, snapshot: SnapshotMeta) {
//!         self.0.take_snapshot(snapshot.id.index);
//!         self.0.purge(snapshot.id.index);
//!     }
//!
//!     fn reopen(self) -> MyLog {
//!         self // A log on a disk closes its files, and reads them again.
//!     }
//! }
//!
//! check_log(|founding| MyLog(MemoryStorage::with_configuration(founding)))?;
//! # Ok::<(), raft_core::testing::Violation>(())
//! ```
//!
//! # Limits
//!
//! A missing sync shows only if [`TestLog::reopen`] loses what was not synced, as a simulated file
//! system can. No step is interrupted, and no entry is damaged. Indexes and terms go beyond 32
//! bits, but a log stays short: its longest batch has 70 entries. An installed snapshot may lie
//! billions of entries ahead, so a log must not purge by counting through all indexes.

mod compare;
mod steps;

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use self::steps::{Step, Steps};
use crate::{
    Configuration, Entry, LogIndex, MemoryStorage, NodeId, Persist, SnapshotMeta, Storage,
};

/// The number of logs that are created. Later ones get more steps, so the first failure is short.
const RUNS: u64 = 64;

/// A log under test, with what a driver does to it. The methods panic if they fail.
pub trait TestLog: Sized {
    /// Set this to false if the members never change. The log then gets no configuration entries,
    /// and each snapshot has the founding configuration.
    const CHANGES_MEMBERS: bool = true;

    /// The length of the longest command. Lower it if the log has a limit.
    const COMMAND_BYTES_MAX: usize = 70_000;

    /// The log as the core reads it.
    fn storage(&self) -> &dyn Storage;

    /// Writes a part of a [`Ready`](crate::Ready), and returns when it is durable.
    fn persist(&mut self, persist: Persist);

    /// Stores a snapshot of the own state machine. The log may purge any entries that it covers.
    fn compact(&mut self, snapshot: SnapshotMeta);

    /// Closes the log and opens it again, as a restart does.
    fn reopen(self) -> Self;

    /// Reads entries as for a [`Fetch`](crate::Fetch). Only a log that answers
    /// [`StorageError::Later`](crate::StorageError::Later) needs this.
    fn fetch(&self, range: Range<LogIndex>, max_bytes: u64) -> Vec<Entry> {
        let _ = (range, max_bytes);
        Vec::new()
    }

    /// The [checksum](Entry::checksum) of a payload. A log that computes, verifies or stores
    /// checksums gives its function here.
    fn checksum(payload: &[u8]) -> u32 {
        let _ = payload;
        0
    }
}

/// A wrong answer of a log, with the steps that led to it. `Debug` prints the same text as
/// `Display`, so a test may return it.
#[derive(Clone, PartialEq, Eq)]
pub struct Violation {
    what: String,
    steps: Vec<Step>,
}

/// Checks logs that `create` makes. Each must be new and empty, and belong to a cluster that was
/// created with the given configuration, whose voters are 1, 2 and 3. The steps are the same in
/// every call: about 1,250 in all.
///
/// The [module](self) has an example.
///
/// # Errors
/// The first wrong answer.
pub fn check_log<L: TestLog>(mut create: impl FnMut(Configuration) -> L) -> Result<(), Violation> {
    for run in 0..RUNS {
        let founding = Configuration::new([1, 2, 3].map(NodeId));
        let model = MemoryStorage::with_configuration(founding.clone());
        let mut steps = Vec::new();
        let checked = check_run(create(founding), model, run, &mut steps);
        checked.map_err(|what| Violation { what, steps })?;
    }
    Ok(())
}

/// The model purges nothing by itself, so it has every entry that the log may keep.
fn check_run<L: TestLog>(
    mut log: L,
    mut model: MemoryStorage,
    run: u64,
    done: &mut Vec<Step>,
) -> Result<(), String> {
    compare::initial_state(log.storage(), &model)?;
    compare::content(&log, &model)?;
    let mut steps = Steps::new::<L>(run);
    for left in (0..4 + run / 2).rev() {
        let step = match left {
            0 => Step::Reopen,
            _ => steps.draw(&model),
        };
        done.push(step.clone());
        log = carry_out(step, log, &mut model)?;
        compare::content(&log, &model)?;
    }
    Ok(())
}

fn carry_out<L: TestLog>(step: Step, mut log: L, model: &mut MemoryStorage) -> Result<L, String> {
    match step {
        Step::Persist(persist) => {
            model.persist(persist.clone());
            log.persist(persist);
        }
        Step::Compact(index) => log.compact(model.take_snapshot(index)),
        Step::Reopen => {
            log = log.reopen();
            compare::initial_state(log.storage(), model)?;
        }
    }
    Ok(log)
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}\nsteps (entries are index@term):\n  create",
            self.what
        )?;
        self.steps
            .iter()
            .try_for_each(|step| write!(f, "\n  {step}"))
    }
}

impl fmt::Debug for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for Violation {}
