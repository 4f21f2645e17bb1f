//! Decides whether a leader may propose a write that takes memory.
//!
//! Far from the budget an upper bound of the cost decides, and nothing is looked up. Near the
//! budget a write first waits until all earlier ones are applied. So a refusal follows from the
//! real state, and the store knows the result of an earlier attempt.

use std::collections::VecDeque;

use kvd_api::cause::Limit;
use kvd_api::command::Command;
use kvd_api::protocol::Refusal;
use kvd_store::store::Store;
use raft_core::EntryId;

use super::data_bytes;
use crate::budget::Budget;
use crate::driver::memory::Budgets;
use crate::driver::replica::Replica;
use crate::driver::time::Micros;

/// How long a write waits while a member frees memory.
const HOLD_US: u64 = 3_000_000;

/// A write that makes values longer by no more than this may use the margin of a full store.
const SLIGHT_GROWTH_BYTES: u64 = 8 << 10;

/// By how much one write may exceed the room of the history.
const EXCESS_BYTES: u64 = 4 << 20;

/// What a write adds to the memory of each member.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::driver) struct Cost {
    /// The most that it adds to the data and the history.
    pub(in crate::driver) state: u64,
    /// About the size of its result.
    pub(in crate::driver) result: u64,
}

/// The costs of the batches that this node has proposed and not applied yet.
#[derive(Debug, Default)]
pub(in crate::driver) struct Pending {
    /// Each with its last entry, oldest first.
    batches: VecDeque<(EntryId, Cost)>,
    sum: Cost,
}

/// What becomes of a write.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::driver) enum Verdict {
    Admit,
    /// Entries that are on their way decide, or make room.
    Wait,
    /// It waits until the history has left this many bytes.
    Compact(u64),
    Refuse(Refusal),
}

/// The memory that is left for the next batch.
#[derive(Debug)]
pub(in crate::driver) struct Admission {
    budget: Budget,
    exhausted: Option<Budget>,
    data_bytes: u64,
    data_limit: u64,
    history_left: u64,
    /// The cost of earlier batches that are not applied.
    pending: Cost,
    /// The cost of this batch.
    admitted: Cost,
}

impl Admission {
    /// Judges the next write, with its encoded `command` and the time of its arrival.
    pub(in crate::driver) fn judge(
        &mut self,
        cost: Cost,
        command: &[u8],
        arrived: Micros,
        replica: &Replica,
    ) -> Verdict {
        let verdict = match self.shortage(cost, command, replica) {
            Some(_) if replica.time.clock.0 < arrived.0 + HOLD_US => Verdict::Wait,
            Some(budget) => {
                Verdict::Refuse(Limit::RequestMemory.overloaded(budget.waiting_bytes()))
            }
            None => self
                .verdict_by_quota(cost.state, command, replica)
                .unwrap_or_else(|| self.verdict(cost.state, command, replica)),
        };
        if verdict == Verdict::Admit {
            // A delete counts too, so that the writes behind it wait for the room that it makes.
            self.admitted.state += cost.state.max(1);
            self.admitted.result += cost.result;
        }
        verdict
    }

    /// The budget that has no room for the moment: its member is freeing memory, or the leader is
    /// dropping results.
    fn shortage(&self, cost: Cost, command: &[u8], replica: &Replica) -> Option<Budget> {
        let results =
            replica.store.sessions().kept_bytes() + self.pending.result + self.admitted.result;
        if cost.result > 0 && results >= self.budget.result_bytes() {
            return Some(self.budget);
        }
        let frees =
            || Command::decode(command).is_ok_and(|it| replica.store.frees_space(&it, true));
        self.exhausted.filter(|_| cost.state > 0 && !frees())
    }

    /// `None` unless the quota is in the way. It lets new keys in until it is reached, so that every
    /// member can tell from the size of the data that they are refused. Longer values may exceed it
    /// by a sixteenth.
    fn verdict_by_quota(&self, cost: u64, command: &[u8], replica: &Replica) -> Option<Verdict> {
        let quota = Budgets::of(replica).quota().filter(|_| cost > 0)?;
        if !replica.has_applied_earlier_terms() {
            return Some(Verdict::Wait);
        }
        let ahead = self.pending.state + self.admitted.state;
        let margin = quota.limit_bytes.saturating_add(quota.limit_bytes / 16);
        let margin = margin.saturating_sub(quota.used_bytes + ahead);
        let is_exempt = |command| match command {
            Command::Lease(_) | Command::Custom(_) => true,
            _ => {
                replica.store.only_overwrites(&command)
                    && replica.store.memory_growth(&command) <= margin
            }
        };
        if quota.used_bytes + ahead < quota.limit_bytes
            || Command::decode(command).is_ok_and(is_exempt)
        {
            None
        } else if ahead > 0 {
            Some(Verdict::Wait)
        } else {
            Some(Verdict::Refuse(Limit::Quota.overloaded(quota.limit_bytes)))
        }
    }

    fn verdict(&self, cost: u64, command: &[u8], replica: &Replica) -> Verdict {
        if cost == 0 || self.budget == Budget::UNLIMITED {
            return Verdict::Admit;
        }
        // The cost of the entries of earlier leaders is unknown.
        if !replica.has_applied_earlier_terms() {
            return Verdict::Wait;
        }
        let ahead = self.pending.state + self.admitted.state;
        let fits = self.data_bytes + ahead + cost <= self.data_limit
            || Command::decode(command).is_ok_and(|it| self.fits(ahead, &it, &replica.store));
        if fits && ahead + cost <= self.history_left {
            Verdict::Admit
        } else if ahead > 0 || fits && Budgets::of(replica).compaction().is_some() {
            Verdict::Wait
        } else if fits {
            self.verdict_without_history_room(command, replica)
        } else {
            Verdict::Refuse(Refusal::out_of_memory(self.budget.0))
        }
    }

    /// No compaction is due. An ordinary write makes one due, and the next write waits for it. But a
    /// short command can repeat many large values.
    fn verdict_without_history_room(&self, command: &[u8], replica: &Replica) -> Verdict {
        let cost = Command::decode(command).map_or(u64::MAX, |it| replica.store.memory_cost(&it));
        let wanted = cost.saturating_sub(EXCESS_BYTES.max(2 * command.len() as u64));
        let budgets = Budgets::of(replica);
        if wanted <= self.history_left {
            Verdict::Admit
        } else if wanted <= budgets.history_room() && budgets.compaction_for(wanted).is_some() {
            Verdict::Compact(wanted)
        } else {
            Verdict::Refuse(Refusal::out_of_memory(self.budget.0))
        }
    }

    /// Whether the data has room for a command, after writes that cost `ahead`.
    ///
    /// Kubernetes makes an object longer before it deletes it, and needs a new lease to stay in
    /// service. Both get a margin that new keys cannot take.
    fn fits(&self, ahead: u64, command: &Command, store: &Store) -> bool {
        let growth = store.memory_growth(command) + store.attachment_bytes(command);
        let margin = match command {
            Command::Custom(custom) => {
                return ahead == 0 && store.machine_growth(custom).is_some_and(|it| it <= 0);
            }
            Command::Lease(_) => self.data_limit / 128,
            _ if growth <= SLIGHT_GROWTH_BYTES && store.only_overwrites(command) => {
                self.data_limit / 64
            }
            _ => 0,
        };
        growth == 0 || self.data_bytes + ahead + growth <= self.data_limit + margin
    }
}

impl Pending {
    /// Begins to judge the writes of one batch.
    pub(in crate::driver) fn admission(&mut self, replica: &Replica) -> Admission {
        self.forget_applied_batches(replica);
        let budgets = Budgets::of(replica);
        let (budget, _) = budgets.smallest();
        Admission {
            budget,
            exhausted: budgets.exhausted(),
            data_bytes: data_bytes(&replica.store),
            data_limit: budget.share().data_bytes(),
            history_left: budgets
                .history_room()
                .saturating_sub(replica.store.history_bytes()),
            pending: self.sum,
            admitted: Cost::default(),
        }
    }

    /// The admitted writes were proposed, as the entries up to `last`.
    pub(in crate::driver) fn note_admitted(&mut self, admission: &Admission, last: EntryId) {
        self.batches.push_back((last, admission.admitted));
        self.sum.state += admission.admitted.state;
        self.sum.result += admission.admitted.result;
    }

    /// Batches of earlier terms go too, because a new leader applies its log before it admits more.
    fn forget_applied_batches(&mut self, replica: &Replica) {
        let applied = replica.store.applied_index();
        while let Some(&(last, cost)) = self.batches.front()
            && (last.term != replica.node.term() || last.index.0 <= applied)
        {
            self.batches.pop_front();
            self.sum.state -= cost.state;
            self.sum.result -= cost.result;
        }
    }
}
