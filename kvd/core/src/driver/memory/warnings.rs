//! The warnings of `status` and `health` about memory.

use std::time::Duration;

use kvd_api::cause::Phrase;
use kvd_api::history::Retention;
use kvd_api::memory::{DataQuota, MemoryStatus};
use kvd_api::protocol::Concern;
use kvd_api::wording::rounded_bytes;
use kvd_store::history::Cut;

use super::Budgets;
use crate::budget::{Budget, mebibytes};
use crate::tick::TICK_MS;

/// With less room than this, a store counts as full: even ordinary keys and locks are refused, or
/// will be in a moment.
const FULL_WITHIN_BYTES: u64 = 64 << 10;

/// For this long a refusal shows that a store is full, unless it gets more room.
const REFUSAL_TICKS: u64 = 300_000 / TICK_MS;

const FULL: &str = Phrase::MemoryFull.text();

impl Budgets<'_> {
    /// A node speaks for itself. A leader also does for a learner that is too small, and for the
    /// member that limits the cluster, if that is absent or cannot know of a refusal.
    pub(in crate::driver) fn warnings(&self) -> Vec<Concern> {
        let status = self.status();
        let own = self.reports.get(&self.replica.id);
        let exhausted = own.filter(|it| it.is_exhausted).map(|_| exhausted(&status));
        let own = self.nearly_full(&status, self.own(), status.source.remedy());
        let (smallest, member) = self.smallest();
        let is_absent = self.replica.is_leader() && !self.replica.reaches(member);
        let is_unaware = self.replica.is_leader()
            && member != self.replica.id
            && self.has_refused(smallest)
            && self.data_room(smallest) >= FULL_WITHIN_BYTES;
        let of_smallest = self
            .nearly_full(&status, smallest, "give it more memory")
            .filter(|_| is_absent || is_unaware);
        let deciding_quota = self.quota().filter(|_| self.replica.is_leader());
        let concern = |(id, text): (_, Option<String>)| {
            let member = self.replica.name_of(id);
            text.map(|text| Concern { member, text })
        };
        let warnings = [
            (self.replica.id, exhausted),
            (self.replica.id, own),
            (member, of_smallest),
            (self.replica.id, deciding_quota.and_then(reached)),
            (self.replica.id, self.lost_history()),
        ];
        let learners = self.replica.node.configuration().learners.iter();
        let learners = learners.filter(|_| self.replica.is_leader()).map(|id| {
            let budget = self.too_small_to_vote(*id);
            (*id, budget.map(|it| self.why_no_vote(it)))
        });
        let warnings = warnings.into_iter().chain(learners);
        warnings.filter_map(concern).collect()
    }

    /// The last cut, while a revision that it has dropped would still be wanted.
    pub(super) fn unwanted_cut(&self) -> Option<Cut> {
        let (store, now_ms) = (&self.replica.store, self.replica.log_time().0);
        let cut = store.last_cut()?;
        let age = Duration::from_millis(now_ms.saturating_sub(cut.log_time_ms()));
        let is_unwanted = match self.replica.memory.retention {
            Some(Retention::Period(period)) => age < period,
            Some(Retention::Revisions(count)) => {
                store.revision().saturating_sub(count) < store.oldest_change()
            }
            None => store.is_history_managed() && store.has_cut_within_limits(now_ms),
        };
        is_unwanted.then_some(cut)
    }

    pub(in crate::driver) fn lost_history(&self) -> Option<String> {
        let reason = if self.unwanted_cut()?.is_for_memory {
            "for memory: give the members more memory"
        } else {
            "at the limits of the history: raise them with `kvctl compact --max-bytes`"
        };
        let oldest = self.replica.store.oldest_change();
        Some(format!(
            "it keeps fewer past revisions than were asked for; those before {oldest} were \
             dropped {reason}, or ask for fewer"
        ))
    }

    /// Whether this budget admits no ordinary key, or has not admitted a large one lately.
    pub(super) fn is_full(&self, budget: Budget) -> bool {
        self.data_room(budget) < FULL_WITHIN_BYTES || self.has_refused(budget)
    }

    fn has_refused(&self, budget: Budget) -> bool {
        self.replica.memory.refusal.is_some_and(|(tick, room)| {
            self.replica.now < tick + REFUSAL_TICKS && self.data_room(budget) <= room
        })
    }

    /// The warning from four fifths of the limit on.
    fn nearly_full(&self, status: &MemoryStatus, budget: Budget, raise: &str) -> Option<String> {
        let (data_bytes, limit) = (status.data_bytes(), budget.share().data_bytes());
        let is_full = self.is_full(budget);
        if data_bytes <= limit / 5 * 4 && !is_full {
            return None;
        }
        let text = format!(
            "the data takes {} of memory, and its budget of {budget} allows {} ({}); at that size \
             writes that add data are refused: {}, or {raise}",
            mebibytes(data_bytes),
            mebibytes(limit),
            status.parts(),
            status.remedy()
        );
        Some(if is_full {
            format!("{FULL}: {text}")
        } else {
            text
        })
    }
}

fn reached(quota: DataQuota) -> Option<String> {
    quota.is_reached().then(|| {
        format!(
            "{}: keys and values take {}, and --quota-backend-bytes allows {}; delete keys, or raise \
             the quota",
            Phrase::QuotaReached.text(),
            rounded_bytes(quota.used_bytes),
            rounded_bytes(quota.limit_bytes)
        )
    })
}

fn exhausted(status: &MemoryStatus) -> String {
    format!(
        "{FULL}: its process uses nearly all of its memory budget of {} ({}), so writes wait \
         while it frees memory; if this lasts, {}",
        Budget(status.budget_bytes),
        status.parts(),
        status.source.remedy()
    )
}
