//! Tells what takes the memory of this node.

use kvd_api::memory::MemoryStatus;

use super::Budgets;
use crate::driver::Driver;

impl Driver {
    /// The parts of the memory, and their limits.
    pub fn memory_status(&self) -> MemoryStatus {
        Budgets::of(&self.replica).status()
    }
}

impl Budgets<'_> {
    pub(super) fn status(&self) -> MemoryStatus {
        let (store, usage) = (&self.replica.store, self.replica.memory.usage);
        let sizes = store.data_sizes();
        let mut status = MemoryStatus::default();
        status.budget_bytes = self.own().0;
        status.source = usage.source;
        status.data_limit_bytes = self.share(self.smallest().0).data_bytes();
        status.key_bytes = sizes.keys;
        status.lease_bytes = sizes.leases;
        status.machine_bytes = sizes.machines;
        status.session_bytes = store.session_bytes();
        status.history_bytes = store.history_bytes();
        // Charges are upper estimates.
        status.client_bytes = usage.client_bytes.min(usage.used_bytes);
        status.used_bytes = usage.used_bytes;
        status
    }
}
