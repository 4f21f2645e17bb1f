//! Commands that change leases or the history.

use kvd_api::auth::{PrincipalRef, Role};
use kvd_api::command::{CommandResult, OpResult};
use kvd_api::history::{HistoryChange, HistoryLimits};
use kvd_api::lease::{LEASE_TTL_MS_MIN, LEASES_MAX, LeaseChange};

use super::Store;
use crate::history::History;
use crate::lease::Lease;
use crate::transaction::{Changes, Undo};

impl Store {
    /// Runs a change of leases. All keys that it deletes disappear in one revision.
    pub(super) fn change_leases(
        &mut self,
        who: PrincipalRef<'_>,
        change: LeaseChange,
    ) -> (CommandResult, Undo) {
        match change {
            LeaseChange::Grant { id, ttl_ms } => (self.grant(who, id, ttl_ms), Undo::new()),
            LeaseChange::Revoke { id } if !self.leases.contains(id) => {
                let result = OpResult::NoSuchLease { id };
                (self.without_change(result), Undo::new())
            }
            LeaseChange::Revoke { id } => {
                self.leases.revoked_count += 1;
                self.end_leases(&[id])
            }
            LeaseChange::Renew { ids } => (self.renew(&ids), Undo::new()),
            LeaseChange::Expire { ids } => {
                let now = self.log_time_ms;
                let is_due = |id: &u64| self.leases.get(*id).is_some_and(|it| it.due_ms <= now);
                let due: Vec<u64> = ids.into_iter().filter(is_due).collect();
                self.leases.expired_count += due.len() as u64;
                self.end_leases(&due)
            }
            _ => crate::unknown_variant(),
        }
    }

    fn grant(&mut self, who: PrincipalRef<'_>, id: u64, ttl_ms: u64) -> CommandResult {
        if self.leases.len() >= LEASES_MAX {
            let limit = LEASES_MAX as u64;
            return self.without_change(OpResult::TooManyLeases { limit });
        }
        if id != 0 && self.leases.contains(id) {
            return self.without_change(OpResult::LeaseExists { id });
        }
        // The index of the entry is unique, except among ids that clients have chosen.
        let mut free = (self.applied..).filter(|id| !self.leases.contains(*id));
        let chosen = free.next().filter(|_| id == 0);
        let id = chosen.unwrap_or(id);
        let ttl_ms = ttl_ms.max(LEASE_TTL_MS_MIN);
        self.set_lease(id, ttl_ms);
        // Callers without a name log in once auth is enabled, and must keep their leases then.
        if self.rights.table().is_enabled || self.is_guarded() && !who.is_anonymous() {
            self.leases
                .owners
                .insert(id, who.without_credential().to_owned());
        }
        self.without_change(OpResult::LeaseGranted { id, ttl_ms })
    }

    /// The result of a single renewal names the time to live. Many renewals have no results: the
    /// leader sees in the table what became of each.
    fn renew(&mut self, ids: &[u64]) -> CommandResult {
        let mut last = None;
        for id in ids.iter().copied() {
            let lease = self.leases.get(id).copied();
            if let Some(Lease { ttl_ms, .. }) = lease {
                self.set_lease(id, ttl_ms);
            }
            last = Some(match lease {
                Some(Lease { ttl_ms, .. }) => OpResult::LeaseGranted { id, ttl_ms },
                None => OpResult::NoSuchLease { id },
            });
        }
        match last.filter(|_| ids.len() == 1) {
            Some(result) => self.without_change(result),
            None => self.without_results(),
        }
    }

    fn set_lease(&mut self, id: u64, ttl_ms: u64) {
        let due_ms = self.log_time_ms.saturating_add(ttl_ms);
        self.leases.set(id, Lease { ttl_ms, due_ms });
    }

    fn end_leases(&mut self, ids: &[u64]) -> (CommandResult, Undo) {
        let mut changes = Changes::new(&mut self.data, self.revision, self.authors.mark);
        let mut count = 0;
        for id in ids {
            for key in self.leases.keys_of(*id) {
                count += u64::from(changes.remove(key.as_slice()));
            }
        }
        let result = CommandResult {
            revision: changes.revision_after(),
            succeeded: true,
            results: vec![OpResult::Deleted {
                count,
                previous: Vec::new(),
            }],
        };
        let undo = changes.undo;
        for id in ids {
            self.leases.remove(*id);
        }
        (result, undo)
    }

    /// Starts or shortens the history, or changes its limits.
    pub(super) fn change_history(
        &mut self,
        who: PrincipalRef<'_>,
        change: &HistoryChange,
    ) -> CommandResult {
        match (change, &mut self.history) {
            (HistoryChange::Keep(limits), Some(history)) => history.limits = *limits,
            (HistoryChange::Keep(limits), history @ None) => {
                *history = Some(History::after(self.revision, *limits));
            }
            (HistoryChange::Compact { revision }, Some(history))
                if (history.agreed_first..=self.revision).contains(revision) =>
            {
                history.compact(*revision);
            }
            (HistoryChange::CompactThrough { revision }, Some(history))
                if (history.agreed_first..=self.revision).contains(revision) =>
            {
                history.compact(revision + 1);
            }
            (HistoryChange::Cut { revision }, Some(history))
                if (history.agreed_first..=self.revision).contains(revision) =>
            {
                history.cut(*revision, self.log_time_ms, self.data_bytes);
            }
            (
                HistoryChange::Compact { .. }
                | HistoryChange::CompactThrough { .. }
                | HistoryChange::Cut { .. },
                _,
            ) => {
                let (oldest, newest) = (self.agreed_oldest_revision(), self.revision);
                return self.without_change(OpResult::NoSuchRevision { oldest, newest });
            }
            _ => crate::unknown_variant(),
        }
        // Members ask for the other changes too, in the name of an administrator.
        if let Some(version) = &mut self.version_9
            && matches!(
                change,
                HistoryChange::Keep(_) | HistoryChange::Compact { .. }
            )
        {
            version.is_history_managed |= who.role != Role::Internal;
        }
        self.lengthen_default_history();
        self.without_results()
    }

    pub(crate) fn without_results(&self) -> CommandResult {
        CommandResult {
            revision: self.revision,
            succeeded: true,
            results: Vec::new(),
        }
    }

    /// The result of a command that has not changed the data.
    pub(crate) fn without_change(&self, result: OpResult) -> CommandResult {
        CommandResult {
            succeeded: !result.is_undone(),
            results: vec![result],
            ..self.without_results()
        }
    }
}

/// Leases and history, for the node that runs the store.
impl Store {
    /// Whether past revisions are kept, and leases and transactions of
    /// [`kvd_api::transaction`] can be used. A cluster starts this when all its members know them.
    pub fn has_history(&self) -> bool {
        self.history.is_some()
    }

    /// The limits of the history, or those with which it will begin.
    pub fn history_limits(&self) -> HistoryLimits {
        self.history
            .as_ref()
            .map_or_else(HistoryLimits::default, |it| it.limits)
    }

    /// The leases.
    pub fn leases(&self) -> &crate::lease::LeaseTable {
        &self.leases
    }

    /// The oldest revision that the limits of the history allow at this log time, if older ones are
    /// kept.
    pub fn wanted_compaction(&self, log_time_ms: u64) -> Option<u64> {
        let history = self.history.as_ref()?;
        let wanted = history.wanted_first(log_time_ms, self.data_bytes)?;
        Some(wanted.min(self.revision)).filter(|wanted| *wanted > history.first)
    }

    /// Frees the memory of at most `keys` records that a compaction has dropped. Returns whether
    /// more are left. This does not change the state.
    pub fn free_history(&mut self, keys: usize) -> bool {
        self.release_spared_history();
        self.free_unspared_history(keys)
    }
}
