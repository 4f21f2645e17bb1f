//! Makes the first state of a new cluster from the state of another one, for example from a backup.

use super::history::History;
use super::members::MemberTable;
use super::session::SessionTable;
use super::store::Store;

/// If the clock is behind the old revisions and log indexes, the new ones begin this far above them.
pub(super) const GAP: u64 = 1_000_000_000_000;

impl Store {
    /// Turns this state into the first state of another cluster. Keys, their versions and
    /// revisions, rights and state machines are kept; sessions, members and the list of issued
    /// certificates are removed.
    ///
    /// The new revision and log index are the present time in microseconds since 1970. They are
    /// higher than all numbers that the old cluster has used, even after this state, and higher
    /// than those of every cluster that was created from the same state before.
    #[must_use]
    pub fn into_first_state(mut self, now_us: u64) -> Store {
        let first = self.number_above_all(now_us);
        self.applied = first;
        self.revision = first;
        self.forget_history(Some(now_us));
        self.sessions = SessionTable::default();
        self.members = MemberTable::default();
        self.forget_etcd_members();
        self.roster = None;
        self.forget_issued();
        self.agreed = None;
        self
    }

    /// Gives a rebuilt state its first log index, and keeps its revision. The ids of leases are log
    /// indexes, and must differ from all that an earlier cluster has given.
    #[doc(hidden)]
    #[must_use]
    pub fn into_continued_state(mut self, now_us: u64) -> Store {
        self.applied = self.number_above_all(now_us);
        self
    }

    /// Begins the history anew after the present revision. Revisions between the old numbers and the
    /// new ones never existed, so nobody may read them or wait for them.
    pub(super) fn forget_history(&mut self, now_us: Option<u64>) {
        let limits = self.history.as_ref().map(|history| history.limits);
        self.history = limits.map(|limits| History::after(self.revision, limits));
        if let Some(history) = &mut self.history {
            history.times.dropped = now_us.map(|now_us| (self.revision, now_us / 1_000));
        }
    }

    /// A revision and log index above all numbers that the cluster has used, even after this state.
    pub(super) fn number_above_all(&self, now_us: u64) -> u64 {
        let old = self.applied.max(self.revision);
        // Numbers grow slower than a clock in microseconds. So a right clock is ahead of them all,
        // and no margin may be added: it would put this cluster ahead of the next one.
        if now_us > old.max(GAP) {
            now_us
        } else {
            old.saturating_add(GAP)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvd_api::limits::StoreLimits;

    fn at(applied: u64, revision: u64) -> Store {
        let mut store = Store::new(StoreLimits::default());
        store.applied = applied;
        store.revision = revision;
        store
    }

    #[test]
    fn numbers_of_the_new_cluster_lie_above_the_old_ones_whatever_the_clock_says() {
        let now = 1_797_000_000_000_000;
        let first = at(20, 10).into_first_state(now);
        assert_eq!((first.applied_index(), first.revision()), (now, now));
        let later = at(20, 10).into_first_state(now + 1);
        assert!(later.revision() > first.revision());
        let lost_clock = at(now + 20, now + 10).into_first_state(0);
        assert_eq!(lost_clock.revision(), now + 20 + GAP);
        assert_eq!(at(20, 10).into_first_state(30).revision(), 20 + GAP);
    }

    /// Backup a is restored, backup b is taken there and restored twice, and then a again.
    #[test]
    fn later_restore_has_higher_numbers_whatever_it_restores() {
        let (now, minute) = (1_797_000_000_000_000, 60_000_000);
        let (a, b) = (|| at(20, 10), || at(now + 20, now + 10));
        let restored = [a(), b(), b(), a()].into_iter().zip(0..);
        let first = restored.map(|(state, step)| state.into_first_state(now + step * minute));
        let revisions: Vec<u64> = first.map(|state| state.revision()).collect();
        assert!(
            revisions.is_sorted_by(|one, next| one < next),
            "{revisions:?}"
        );
    }
}
