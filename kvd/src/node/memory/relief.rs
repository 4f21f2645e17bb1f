//! Takes memory back from clients when waiting has not helped, in the order of
//! `docs/dev/design/026`.

use kvd_account::{Account, Kind};
use kvd_core::driver::{Driver, Note};
use kvd_core::tick::TICK_MS;

use super::{ROUND_TICKS, has_views};
use crate::config::Budget;
use crate::node::backup::streams::BackupStreams;

/// How long the memory may be exhausted before views end, then the largest holders, then backups.
/// Writers wait meanwhile.
const VIEW_TICKS: u64 = 500 / TICK_MS;
const HOLDER_TICKS: u64 = 2_000 / TICK_MS;
const BACKUP_TICKS: u64 = 10_000 / TICK_MS;

/// After this time without anything to take back, the rest is gaps in the pages of the allocator.
const FUTILE_TICKS: u64 = 2_000 / TICK_MS;

/// The least time between two passes over a fragmented state.
const REPACK_TICKS: u64 = 1_000 / TICK_MS;

#[derive(Default)]
pub(super) struct Relief {
    /// The tick since which the memory is exhausted.
    exhausted_since: Option<u64>,
    /// The last tick at which waiting could still help, or was not needed.
    hopeful_at: u64,
    /// Writers do not wait, because they fill the gaps, and nothing else would.
    is_futile: bool,
    /// The memory that no count explained, at its lowest since the last pass.
    unexplained_bytes: u64,
}

impl Relief {
    pub(super) fn is_exhausted(&self) -> bool {
        self.exhausted_since.is_some()
    }

    pub(super) fn act(
        &mut self,
        used: u64,
        budget: Budget,
        account: &Account,
        driver: &mut Driver,
        backups: &mut BackupStreams,
    ) {
        let ticks = driver.ticks();
        let since = self.exhausted_since.unwrap_or(ticks);
        let may_free = account.charged() as u64 > budget.0 / 16 || has_views(driver, account);
        self.exhausted_since = self
            .must_wait(used, budget, may_free, ticks)
            .then_some(since);
        let is_critical = used > budget.critical_bytes();
        if !is_critical && !ticks.is_multiple_of(ROUND_TICKS) {
            return;
        }
        let has_lasted = |patience| is_critical || self.is_exhausted() && since + patience <= ticks;
        let is_wanted =
            account.needs_room() || driver.needs_room() && account.room(Kind::Answer) == 0;
        if is_wanted || self.is_exhausted() {
            account.end_slow_readers();
        }
        if driver.is_vacant() || has_lasted(VIEW_TICKS) {
            let rounds = if is_critical {
                u64::MAX
            } else {
                (ticks - since).saturating_sub(VIEW_TICKS) / ROUND_TICKS
            };
            // The oldest go first. One that keeps next to nothing alive stays.
            let kept_bytes = budget.0 >> rounds.clamp(1, 6);
            let before = if driver.is_vacant() {
                u64::MAX
            } else {
                driver.turnover().saturating_sub(kept_bytes)
            };
            account.end_views(before);
            driver.step(Note::EndViews(before).into());
            if driver.is_vacant() || has_lasted(BACKUP_TICKS) {
                backups.end_before(before);
            }
        }
        // These two end by themselves, and then free what they keep.
        let is_passing = driver.is_writing_snapshot() || backups.is_running();
        if is_critical || has_lasted(HOLDER_TICKS) && !is_passing {
            account.end_largest((used - budget.exhausted_bytes()) as usize / 2);
        }
        if ticks.is_multiple_of(REPACK_TICKS) && !is_passing {
            self.repack_if_due(used, budget, account, driver);
        }
    }

    /// Whether writers must wait. `may_free`: clients or views have memory that they can give back.
    fn must_wait(&mut self, used: u64, budget: Budget, may_free: bool, ticks: u64) -> bool {
        let is_between = (budget.exhausted_bytes()..=budget.critical_bytes()).contains(&used);
        if may_free || !is_between {
            self.hopeful_at = ticks;
        }
        self.is_futile = is_between && (self.is_futile || self.hopeful_at + FUTILE_TICKS <= ticks);
        used > budget.exhausted_bytes() && !self.is_futile
    }

    /// A pass is due when the memory that no count explains has grown by a sixteenth of the budget,
    /// or while the memory is exhausted.
    fn repack_if_due(&mut self, used: u64, budget: Budget, account: &Account, driver: &mut Driver) {
        let counted = driver.store().budgeted_bytes() + account.charged() as u64;
        let unexplained = used.saturating_sub(counted);
        self.unexplained_bytes = self.unexplained_bytes.min(unexplained);
        // A view would keep the old records beside the new ones.
        let has_grown =
            unexplained > self.unexplained_bytes + budget.0 / 16 && !has_views(driver, account);
        if unexplained > budget.0 / 8 && (has_grown || self.is_exhausted()) {
            self.unexplained_bytes = unexplained;
            driver.step(Note::Repack.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_wait_only_while_that_can_help_or_the_memory_is_critical() {
        let (mut relief, budget) = (Relief::default(), Budget(64 << 20));
        let [high, critical] = [budget.exhausted_bytes() + 1, budget.critical_bytes() + 1];
        assert!(relief.must_wait(high, budget, true, FUTILE_TICKS));
        assert!(relief.must_wait(high, budget, false, 2 * FUTILE_TICKS - 1));
        assert!(!relief.must_wait(high, budget, false, 2 * FUTILE_TICKS));
        assert!(relief.must_wait(critical, budget, false, 3 * FUTILE_TICKS));
        assert!(relief.must_wait(high, budget, false, 3 * FUTILE_TICKS + 1));
    }
}
