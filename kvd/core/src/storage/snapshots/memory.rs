//! Ends the loading of a snapshot before its state exceeds the memory budget.

use kvd_store::snapshot::SnapshotReader;
use raft_log::fs::Fs;

use super::{SnapshotDir, SnapshotDirError};
use crate::budget::Budget;

impl<F: Fs> SnapshotDir<F> {
    /// Sets the budget for the snapshots that are loaded or received from now on. The present state
    /// takes `held_bytes` of it meanwhile.
    pub fn limit_memory(&self, budget: Budget, held_bytes: u64) {
        self.state().memory = Some((budget, held_bytes));
    }

    /// Checks that the node can hold what was read so far.
    pub(super) fn check_memory(&self, reader: &SnapshotReader) -> Result<(), SnapshotDirError> {
        let (budget, _) = self.memory();
        budget
            .check(reader.needed_bytes())
            .map_err(SnapshotDirError::NoMemory)
    }

    /// Whether what was read so far fits beside the present state.
    pub(super) fn fits_beside(&self, reader: &SnapshotReader) -> bool {
        let (budget, held_bytes) = self.memory();
        let results = reader.store().map_or(0, |it| it.sessions().kept_bytes());
        held_bytes + reader.needed_bytes() + results <= budget.share().bytes()
    }

    fn memory(&self) -> (Budget, u64) {
        self.state().memory.unwrap_or((Budget::UNLIMITED, 0))
    }
}
