//! Decides whether a leader may propose a write that takes memory.
//!
//! Far from the budget an upper bound of the cost decides, and nothing is looked up. Near the
//! budget a write first waits until all earlier ones are applied. So a refusal follows from the
//! real state, and the store knows the result of an earlier attempt.

use std::collections::VecDeque;

use kvd_api::command::Command;
use kvd_api::protocol::Refusal;
use raft_core::EntryId;

use super::data_bytes;
use crate::budget::Budget;
use crate::driver::memory::Budgets;
use crate::driver::replica::Replica;

/// The costs of the batches that this node has proposed and not applied yet.
#[derive(Debug, Default)]
pub(in crate::driver) struct Pending {
    /// Each with its last entry, oldest first.
    batches: VecDeque<(EntryId, u64)>,
    bytes: u64,
}

/// What becomes of a write.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::driver) enum Verdict {
    Admit,
    /// Entries that are on their way decide, or make room.
    Wait,
    Refuse(Refusal),
}

/// The memory that is left for the next batch.
#[derive(Debug)]
pub(in crate::driver) struct Admission {
    budget: Budget,
    exhausted: Option<Budget>,
    data_left: u64,
    history_left: u64,
    /// The cost of earlier batches that are not applied.
    pending: u64,
    /// The cost of this batch.
    admitted: u64,
}

impl Admission {
    /// Judges the next write. `cost` is [`Store::memory_cost`](kvd_store::Store::memory_cost) of its
    /// encoded `command`.
    pub(in crate::driver) fn judge(
        &mut self,
        cost: u64,
        command: &[u8],
        replica: &Replica,
    ) -> Verdict {
        let verdict = self.verdict(cost, command, replica);
        if verdict == Verdict::Admit {
            // A delete counts too, so that the writes behind it wait for the room that it makes.
            self.admitted += cost.max(1);
        }
        verdict
    }

    fn verdict(&self, cost: u64, command: &[u8], replica: &Replica) -> Verdict {
        if cost == 0 || self.budget == Budget::UNLIMITED {
            return Verdict::Admit;
        }
        // The cost of the entries of earlier leaders is unknown.
        if !replica.has_applied_earlier_terms() {
            return Verdict::Wait;
        }
        let ahead = self.pending + self.admitted;
        match self.lacking(ahead, cost, command, replica) {
            Some(_) if ahead > 0 => Verdict::Wait,
            Some(budget) => Verdict::Refuse(Refusal::out_of_memory(budget.0)),
            None if ahead + cost <= self.history_left => Verdict::Admit,
            None if ahead > 0 || Budgets::of(replica).compaction().is_some() => Verdict::Wait,
            // No compaction is due. This write makes one due, and the next write waits for it.
            None => Verdict::Admit,
        }
    }

    /// The budget that has no room for the data of a write, after writes that cost `ahead`.
    fn lacking(&self, ahead: u64, cost: u64, command: &[u8], replica: &Replica) -> Option<Budget> {
        let fits = |growth: u64| growth == 0 || ahead + growth <= self.data_left;
        let growth =
            || Command::decode(command).map_or(cost, |it| replica.store.memory_growth(&it));
        let is_full = !fits(cost) && !fits(growth());
        self.exhausted.or(is_full.then_some(self.budget))
    }
}

impl Pending {
    /// Begins to judge the writes of one batch.
    pub(in crate::driver) fn admission(&mut self, replica: &Replica) -> Admission {
        self.forget_applied_batches(replica);
        let (budget, _) = Budgets::of(replica).smallest();
        let data_bytes = data_bytes(&replica.store);
        let history_room = budget.history_bytes(data_bytes);
        Admission {
            budget,
            exhausted: Budgets::of(replica).exhausted(),
            data_left: budget.data_bytes().saturating_sub(data_bytes),
            history_left: history_room.saturating_sub(replica.store.history_bytes()),
            pending: self.bytes,
            admitted: 0,
        }
    }

    /// The admitted writes were proposed, as the entries up to `last`.
    pub(in crate::driver) fn note_admitted(&mut self, admission: &Admission, last: EntryId) {
        self.batches.push_back((last, admission.admitted));
        self.bytes += admission.admitted;
    }

    /// Batches of earlier terms go too, because a new leader applies its log before it admits more.
    fn forget_applied_batches(&mut self, replica: &Replica) {
        let applied = replica.store.applied_index();
        while let Some(&(last, bytes)) = self.batches.front()
            && (last.term != replica.node.term() || last.index.0 <= applied)
        {
            self.batches.pop_front();
            self.bytes -= bytes;
        }
    }
}
