//! The warnings of `status` and `health` about memory.

use kvd_api::cause::Phrase;
use kvd_api::memory::MemoryStatus;
use kvd_api::protocol::Concern;

use super::Budgets;
use crate::budget::{Budget, mebibytes};

/// With less room than this, a store counts as full: even ordinary keys and locks are refused, or
/// will be in a moment.
const FULL_WITHIN_BYTES: u64 = 64 << 10;

const FULL: &str = Phrase::MemoryFull.text();

impl Budgets<'_> {
    /// A node speaks for itself, and a leader also for an absent member that limits the cluster,
    /// and for a learner that is too small.
    pub(in crate::driver) fn warnings(&self) -> Vec<Concern> {
        let status = self.status();
        let own = self.reports.get(&self.replica.id);
        let exhausted = own.filter(|it| it.is_exhausted).map(|_| exhausted(&status));
        let own = self.nearly_full(&status, self.own(), status.source.remedy());
        let (smallest, member) = self.smallest();
        let is_absent = self.replica.is_leader() && !self.replica.reaches(member);
        let absent = self
            .nearly_full(&status, smallest, "give it more memory")
            .filter(|_| is_absent);
        let concern = |(id, text): (_, Option<String>)| {
            let member = self.replica.name_of(id);
            text.map(|text| Concern { member, text })
        };
        let warnings = [
            (self.replica.id, exhausted),
            (self.replica.id, own),
            (member, absent),
        ];
        let learners = self.replica.node.configuration().learners.iter();
        let learners = learners.filter(|_| self.replica.is_leader()).map(|id| {
            let budget = self.too_small_to_vote(*id);
            (*id, budget.map(|it| self.why_no_vote(it)))
        });
        let warnings = warnings.into_iter().chain(learners);
        warnings.filter_map(concern).collect()
    }

    /// The warning from four fifths of the limit on.
    fn nearly_full(&self, status: &MemoryStatus, budget: Budget, raise: &str) -> Option<String> {
        let (data_bytes, limit) = (status.data_bytes(), self.share(budget).data_bytes());
        if data_bytes <= limit / 5 * 4 {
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
        let is_full = limit.saturating_sub(data_bytes) < FULL_WITHIN_BYTES;
        Some(if is_full {
            format!("{FULL}: {text}")
        } else {
            text
        })
    }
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
