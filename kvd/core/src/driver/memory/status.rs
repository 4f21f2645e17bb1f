//! Tells what takes the memory of this node.

use kvd_api::memory::{DataQuota, MemoryStatus};

use super::Budgets;
use crate::driver::Driver;

impl Driver {
    /// The parts of the memory, and their limits.
    pub fn memory_status(&self) -> MemoryStatus {
        Budgets::of(&self.replica).status()
    }

    /// Whether new keys are refused for want of memory.
    pub fn is_memory_full(&self) -> bool {
        let budgets = Budgets::of(&self.replica);
        budgets.is_full(budgets.smallest().0)
    }

    /// Whether the history is shorter than an administrator, a flag or a client has asked for.
    pub fn has_lost_history(&self) -> bool {
        Budgets::of(&self.replica).unwanted_cut().is_some()
    }

    /// The [quota](crate::driver::Note::Quota) of this node, if it has one.
    #[doc(hidden)]
    pub fn quota(&self) -> Option<DataQuota> {
        Budgets::of(&self.replica).quota()
    }
}

impl Budgets<'_> {
    pub(super) fn quota(&self) -> Option<DataQuota> {
        Some(DataQuota {
            used_bytes: self.replica.store.payload_bytes(),
            limit_bytes: self.replica.memory.quota_bytes?,
        })
    }

    pub(super) fn status(&self) -> MemoryStatus {
        let (store, usage) = (&self.replica.store, self.replica.memory.usage);
        let sizes = store.data_sizes();
        let mut status = MemoryStatus::default();
        status.budget_bytes = self.own().0;
        status.source = usage.source;
        status.data_limit_bytes = self.smallest().0.share().data_bytes();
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
