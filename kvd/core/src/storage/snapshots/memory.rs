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

    /// Checks what was read so far: all of it alone, and its data beside the present state.
    pub(super) fn check_memory(&self, reader: &SnapshotReader) -> Result<(), SnapshotDirError> {
        let Some((budget, held_bytes)) = self.state().memory else {
            return Ok(());
        };
        let data_bytes = reader.store().map_or(0, |it| it.needed_data_bytes());
        let alone = budget.check(reader.needed_bytes(), 0);
        let checked = alone.and(budget.check(data_bytes, held_bytes));
        checked.map_err(SnapshotDirError::NoMemory)
    }
}
