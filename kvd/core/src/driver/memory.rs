//! The memory budgets of this node and of the other members. See `docs/dev/design/021`.
//!
//! All members hold the same state, so the smallest budget decides for all of them: which writes
//! the leader admits (`memory/admission.rs`), and how much history it keeps.

pub(super) mod admission;
mod learners;
mod warnings;

use std::collections::BTreeMap;

use kvd_api::feature::Feature;
use kvd_api::history::HistoryChange;
use kvd_store::store::Store;
use raft_core::NodeId;

use super::Driver;
use super::replica::Replica;
use crate::budget::Budget;
use crate::peers::wire::memory::MemoryReport;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_cache::CACHE_BYTES;
use crate::tick::TICK_MS;

/// Ticks after which a report is repeated, because messages may be lost.
const REPORT_TICKS: u64 = 1_000 / TICK_MS;

/// What this node knows of the memory of the members.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The last report of each member, this node included. Release `b645346` reports nothing.
    reports: BTreeMap<NodeId, MemoryReport>,
    pending: admission::Pending,
}

/// The size of the state, and what the smallest budget allows.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryUse {
    /// The smallest budget of a member.
    pub budget_bytes: u64,
    /// What the data takes.
    pub data_bytes: u64,
    /// What the data may take.
    pub data_bytes_max: u64,
    /// What the history takes.
    pub history_bytes: u64,
}

/// The part of the state that no compaction frees.
fn data_bytes(store: &Store) -> u64 {
    store.budgeted_bytes() - store.history_bytes()
}

impl Replica {
    /// The budget of this node.
    pub(super) fn budget(&self) -> Budget {
        let own = self.memory.reports.get(&self.id);
        own.map_or(Budget::UNLIMITED, |it| Budget(it.budget_bytes))
    }

    /// The bytes of writes that may wait for their answers.
    pub(super) fn waiting_bytes_max(&self) -> u64 {
        let share = self.budget().waiting_bytes();
        self.options.waiting_bytes.min(share)
    }

    /// The reports of the members that can hold the data.
    ///
    /// An absent member counts, so that it can return. One that is too small for the data stops
    /// anyway, and must not block the others. Nor must a learner that is too small to be promoted.
    fn counted_reports(&self) -> impl Iterator<Item = (NodeId, MemoryReport)> {
        let data_bytes = data_bytes(&self.store);
        let reports = self.memory.reports.iter().map(|(id, it)| (*id, *it));
        reports.filter(move |(id, report)| {
            let holds_data = data_bytes <= Budget(report.budget_bytes).state_bytes_max();
            let is_member = self.node.configuration().contains(*id);
            *id == self.id || holds_data && is_member && self.too_small_to_vote(*id).is_none()
        })
    }

    /// The smallest budget, and its member.
    pub(super) fn smallest_budget(&self) -> (Budget, NodeId) {
        let reports = self.counted_reports();
        let budgets = reports.map(|(id, report)| (Budget(report.budget_bytes), id));
        budgets.min().unwrap_or((Budget::UNLIMITED, self.id))
    }

    /// The budget of a running member whose memory is exhausted.
    fn exhausted_budget(&self) -> Option<Budget> {
        let mut reports = self.counted_reports();
        let (_, report) = reports.find(|(id, it)| it.is_exhausted && self.reaches(*id))?;
        Some(Budget(report.budget_bytes))
    }

    pub(super) fn note_own_memory(&mut self, budget_bytes: u64, is_exhausted: bool) {
        let report = MemoryReport {
            budget_bytes,
            is_exhausted,
            applied: 0,
        };
        if self.memory.reports.insert(self.id, report) != Some(report) {
            let cache_bytes = CACHE_BYTES.min(self.budget().cache_bytes());
            self.node.storage_mut().set_limit(cache_bytes);
            self.report_memory();
        }
    }

    pub(super) fn handle_memory_report(&mut self, from: NodeId, report: MemoryReport) {
        self.memory.reports.insert(from, report);
    }

    pub(super) fn tick_memory(&mut self) {
        if self.now.is_multiple_of(REPORT_TICKS) {
            self.report_memory();
        }
    }

    fn report_memory(&mut self) {
        for peer in self.links.clone() {
            self.report_memory_to(peer);
        }
    }

    pub(super) fn report_memory_to(&mut self, peer: NodeId) {
        if let Some(report) = self.memory.reports.get(&self.id)
            && self.versions.peer_knows(peer, Feature::MEMORY)
        {
            let applied = match self.stopping {
                None => self.store.applied_index(),
                Some(_) => 0,
            };
            self.send(
                peer,
                PeerMessage::Memory(MemoryReport { applied, ..*report }),
            );
        }
    }

    /// The compaction that the smallest budget needs. It begins when the history takes seven
    /// eighths of its room, so that writes rarely wait for it, and keeps five eighths.
    pub(super) fn compaction_for_memory(&self) -> Option<HistoryChange> {
        let store = &self.store;
        let room = self.smallest_budget().0.history_bytes(data_bytes(store));
        if store.history_bytes() <= room / 8 * 7 {
            return None;
        }
        // Watchers may still be reading the newest revision, so it stays until a write follows.
        let revision = store
            .first_revision_within(room / 8 * 5)
            .min(store.revision());
        (revision > store.oldest_change()).then_some(HistoryChange::Compact { revision })
    }
}

impl Driver {
    /// The size of the state, and its limits.
    pub fn memory_use(&self) -> MemoryUse {
        let replica = &self.replica;
        MemoryUse {
            budget_bytes: replica.budget().0,
            data_bytes: data_bytes(&replica.store),
            data_bytes_max: replica.smallest_budget().0.data_bytes(),
            history_bytes: replica.store.history_bytes(),
        }
    }
}
