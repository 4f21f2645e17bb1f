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

    /// Checks the data and the history that were read so far.
    pub(super) fn check_memory(&self, reader: &SnapshotReader) -> Result<(), SnapshotDirError> {
        let Some((budget, held_bytes)) = self.state().memory else {
            return Ok(());
        };
        let needed = reader.needed_bytes();
        budget.check(needed).map_err(SnapshotDirError::NoMemory)?;
        if needed + held_bytes > budget.exhausted_bytes() {
            return Err(SnapshotDirError::NoMemoryForTwo(budget));
        }
        Ok(())
    }
}
