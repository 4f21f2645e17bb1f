//! Keeps a learner from becoming a voter if it would then stop for want of memory.
//!
//! A learner with as much memory as a running voter is never held back, so that a full cluster can
//! replace its members.

use kvd_api::protocol::Refusal;
use raft_core::{LogIndex, NodeId};

use super::{Budgets, data_bytes};
use crate::budget::{Budget, mebibytes};
use crate::peers::wire::memory::MemoryReport;

impl Budgets<'_> {
    /// Checks that a learner has the memory to be a voter.
    pub(in crate::driver) fn check_voter(&self, id: NodeId) -> Result<(), Refusal> {
        if let Some(budget) = self.too_small_to_vote(id) {
            let why = format!("{}: {}", self.replica.name_of(id), self.why_no_vote(budget));
            return Err(Refusal::MembersRefused { why });
        }
        match self.report_of_small_learner(id) {
            Some(report) if !self.has_passed_larger_states(report) => Err(Refusal::MembersBusy {
                why: format!("{} has not applied the log yet", self.replica.name_of(id)),
            }),
            Some(_) | None => Ok(()),
        }
    }

    /// The budget of a learner, if it does not allow the present data.
    pub(super) fn too_small_to_vote(&self, id: NodeId) -> Option<Budget> {
        let budget = Budget(self.report_of_small_learner(id)?.budget_bytes);
        (data_bytes(&self.replica.store) > budget.share().data_bytes()).then_some(budget)
    }

    pub(super) fn why_no_vote(&self, budget: Budget) -> String {
        format!(
            "it stays a learner, because the data takes {} of memory and its budget of {budget} \
             allows {}; give it more memory (limits.memory_bytes, or its control group), or \
             remove it",
            mebibytes(data_bytes(&self.replica.store)),
            mebibytes(budget.share().data_bytes())
        )
    }

    /// The report of a learner that has less memory than every running voter. An absent one may
    /// have stopped for want of memory, so it proves nothing.
    fn report_of_small_learner(&self, id: NodeId) -> Option<&MemoryReport> {
        let configuration = self.replica.node.configuration();
        let report = self.reports.get(&id);
        let report = report.filter(|_| configuration.learners.contains(&id))?;
        let running = configuration
            .voters
            .iter()
            .filter(|it| self.replica.reaches(**it));
        let mut voters = running.filter_map(|it| self.reports.get(it));
        let is_smallest = voters.all(|voter| report.budget_bytes < voter.budget_bytes);
        is_smallest.then_some(report)
    }

    /// The log before a learner joined was admitted for larger budgets. Holding that log does not
    /// show that the learner can apply it.
    fn has_passed_larger_states(&self, report: &MemoryReport) -> bool {
        let newest = self.replica.node.configuration_at(LogIndex(u64::MAX));
        let joined = newest.map_or(0, |(index, _)| index.0);
        let limit = Budget(report.budget_bytes).state_bytes_max();
        report.applied >= joined.max(1) && self.replica.store.needed_bytes() <= limit
    }
}
