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

    /// Checks the data that was read so far. The loop checks the whole state afterwards.
    pub(super) fn check_memory(&self, reader: &SnapshotReader) -> Result<(), SnapshotDirError> {
        let (Some((budget, held_bytes)), Some(store)) = (self.state().memory, reader.store())
        else {
            return Ok(());
        };
        // The size of the history is known only at the end. Until then the store reports all that
        // the cluster has ever added to it.
        let checked = budget.check(store.needed_data_bytes(), held_bytes);
        checked.map_err(SnapshotDirError::NoMemory)
    }
}
