//! Keeps a node within its memory budget: follows the budget, measures the process, and has freed
//! memory returned to the system. See `docs/dev/design/021`.

use raft_log::fs::OsFs;

use super::intake::Intake;
use super::observe::process::anonymous_bytes;
use crate::config::{FoundBudget, mebibytes};
use crate::exit::Failure;
use kvd_core::driver::{Driver, Note};
use kvd_core::storage::snapshots::SnapshotDir;
use kvd_core::tick::TICK_MS;

/// Ticks between two measurements of the process.
const MEASURE_TICKS: u64 = 100 / TICK_MS;

/// Ticks between two returns of freed memory, while memory is not tight.
const RELEASE_TICKS: u64 = 1_000 / TICK_MS;

/// A node that applies more entries between two such returns would soon ask for the memory again,
/// and pay a page fault for each page. The allocator returns what stays unused.
const BUSY_ENTRIES: u64 = 1_000;

/// Ticks between two readings of the control group, whose limit can change at any time.
const FIND_TICKS: u64 = 10_000 / TICK_MS;

/// The part of the event loop that looks after memory.
pub(super) struct Memory {
    /// `limits.memory_bytes`.
    setting: Option<u64>,
    found: FoundBudget,
    /// Returns freed memory to the system. Only a node that has its process to itself has one.
    pub(super) release: Option<fn()>,
    /// The applied index when a return of memory was last due.
    applied: u64,
    is_exhausted: bool,
    intake: Intake,
    snapshots: SnapshotDir<OsFs>,
}

impl Memory {
    pub(super) fn start(
        setting: Option<u64>,
        found: FoundBudget,
        intake: Intake,
        snapshots: SnapshotDir<OsFs>,
        driver: &mut Driver,
    ) -> Memory {
        let memory = Memory {
            setting,
            found,
            release: None,
            applied: 0,
            is_exhausted: false,
            intake,
            snapshots,
        };
        memory.pass_on(driver);
        memory
    }

    /// Takes a new value of `limits.memory_bytes`.
    ///
    /// # Errors
    /// The node would have to stop with it. Nothing has changed.
    pub(super) fn reconfigure(
        &mut self,
        setting: Option<u64>,
        driver: &mut Driver,
    ) -> Result<(), String> {
        let found = FoundBudget::find(setting);
        let store = driver.store();
        if let Err(why) = found.hard.check(store.needed_bytes(), 0) {
            let history = mebibytes(store.history_bytes());
            return Err(format!(
                "limits.memory_bytes: {why}; past revisions take up to {history} of that, and \
                 `kvctl compact` drops them"
            ));
        }
        self.setting = setting;
        self.follow(found);
        self.pass_on(driver);
        Ok(())
    }

    pub(super) fn tick(&mut self, driver: &mut Driver) {
        let ticks = driver.ticks();
        if !ticks.is_multiple_of(MEASURE_TICKS) {
            return;
        }
        if ticks.is_multiple_of(FIND_TICKS) {
            self.follow(FoundBudget::find(self.setting));
        }
        if let Some(release) = self.release {
            let is_due = ticks.is_multiple_of(RELEASE_TICKS) && self.was_calm(driver);
            self.measure(release, is_due);
        }
        self.pass_on(driver);
    }

    /// Checks that the node can go on with its state.
    pub(super) fn check(&self, driver: &Driver) -> Result<(), Failure> {
        let fits = self.found.hard.check(driver.store().needed_bytes(), 0);
        fits.map_err(Failure::from)
    }

    /// Whether few entries were applied since the last call.
    fn was_calm(&mut self, driver: &Driver) -> bool {
        let applied = driver.store().applied_index();
        applied.saturating_sub(std::mem::replace(&mut self.applied, applied)) <= BUSY_ENTRIES
    }

    fn follow(&mut self, found: FoundBudget) {
        if std::mem::replace(&mut self.found, found) != found {
            tracing::info!(budget = %found, "the memory budget has changed");
        }
    }

    /// Runs on the thread of the loop, which has allocated the state: an allocator may keep memory
    /// that other threads have freed until that thread asks.
    fn measure(&mut self, release: fn(), is_release_due: bool) {
        let budget = self.found.budget;
        let mut used = anonymous_bytes();
        if is_release_due || used > Some(budget.tight_bytes()) {
            release();
            used = anonymous_bytes();
        }
        let is_exhausted = used > Some(budget.exhausted_bytes());
        if std::mem::replace(&mut self.is_exhausted, is_exhausted) != is_exhausted {
            let used = mebibytes(used.unwrap_or(0));
            match is_exhausted {
                true => tracing::warn!(used, %budget, "memory is exhausted: writes are refused"),
                false => tracing::info!(used, %budget, "memory is available again"),
            }
        }
    }

    fn pass_on(&self, driver: &mut Driver) {
        let budget = self.found.budget;
        self.intake.set_limit(budget.intake_bytes());
        let held_bytes = driver.store().memory_bytes();
        self.snapshots.limit_memory(self.found.hard, held_bytes);
        let note = Note::Memory {
            budget_bytes: budget.0,
            is_exhausted: self.is_exhausted,
        };
        driver.step(note.into());
    }
}
