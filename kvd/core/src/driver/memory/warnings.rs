//! The warnings of `status` and `health` about memory.

use kvd_api::cause::Phrase;
use kvd_api::protocol::Concern;

use super::{Budgets, data_bytes};
use crate::budget::{Budget, mebibytes};

/// With less room than this, a store counts as full: even ordinary keys and locks are refused, or
/// will be in a moment.
const FULL_WITHIN_BYTES: u64 = 64 << 10;

const FULL: &str = Phrase::MemoryFull.text();

impl Budgets<'_> {
    /// A node speaks for itself, and a leader also for an absent member that limits the cluster,
    /// and for a learner that is too small.
    pub(in crate::driver) fn warnings(&self) -> Vec<Concern> {
        let data_bytes = data_bytes(&self.replica.store);
        let own = self.reports.get(&self.replica.id);
        let own = if own.is_some_and(|it| it.is_exhausted) {
            Some(exhausted(self.own()))
        } else {
            nearly_full(data_bytes, self.own())
        };
        let (smallest, member) = self.smallest();
        let is_absent = self.replica.is_leader() && !self.replica.reaches(member);
        let absent = nearly_full(data_bytes, smallest).filter(|_| is_absent);
        let concern = |(id, text): (_, Option<String>)| {
            let member = self.replica.name_of(id);
            text.map(|text| Concern { member, text })
        };
        let warnings = [(self.replica.id, own), (member, absent)];
        let learners = self.replica.node.configuration().learners.iter();
        let learners = learners.filter(|_| self.replica.is_leader()).map(|id| {
            let budget = self.too_small_to_vote(*id);
            (*id, budget.map(|it| self.why_no_vote(it)))
        });
        let warnings = warnings.into_iter().chain(learners);
        warnings.filter_map(concern).collect()
    }
}

fn exhausted(budget: Budget) -> String {
    format!(
        "{FULL}: its process uses nearly all of its memory budget of {budget}, so writes that set \
         keys are refused; close connections and backups, or raise limits.memory_bytes"
    )
}

/// The warning from four fifths of the limit on.
fn nearly_full(data_bytes: u64, budget: Budget) -> Option<String> {
    let limit = budget.data_bytes();
    (data_bytes > limit / 5 * 4).then(|| {
        let text = format!(
            "the data takes {} of memory, and its budget of {budget} allows {}; at that size \
             writes that add data are refused: delete keys, or raise limits.memory_bytes",
            mebibytes(data_bytes),
            mebibytes(limit)
        );
        if limit.saturating_sub(data_bytes) < FULL_WITHIN_BYTES {
            format!("{FULL}: {text}")
        } else {
            text
        }
    })
}
