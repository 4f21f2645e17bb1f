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
}

/// The budgets of the members, against the present state.
#[derive(Clone, Copy)]
pub(super) struct Budgets<'a> {
    reports: &'a BTreeMap<NodeId, MemoryReport>,
    replica: &'a Replica,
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

impl Memory {
    /// Stores the report of a member. Returns whether it has changed.
    pub(super) fn note(&mut self, member: NodeId, report: MemoryReport) -> bool {
        self.reports.insert(member, report) != Some(report)
    }
}

impl Budgets<'_> {
    pub(super) fn of(replica: &Replica) -> Budgets<'_> {
        let reports = &replica.memory.reports;
        Budgets { reports, replica }
    }

    /// The budget of this node.
    pub(super) fn own(&self) -> Budget {
        let own = self.reports.get(&self.replica.id);
        own.map_or(Budget::UNLIMITED, |it| Budget(it.budget_bytes))
    }

    /// The reports of the members that can hold the data.
    ///
    /// An absent member counts, so that it can return. One that is too small for the data stops
    /// anyway, and must not block the others. Nor must a learner that is too small to be promoted.
    fn counted_reports(&self) -> impl Iterator<Item = (NodeId, MemoryReport)> {
        let data_bytes = data_bytes(&self.replica.store);
        let reports = self.reports.iter().map(|(id, it)| (*id, *it));
        reports.filter(move |(id, report)| {
            let holds_data = data_bytes <= Budget(report.budget_bytes).state_bytes_max();
            let is_member = self.replica.node.configuration().contains(*id);
            *id == self.replica.id
                || holds_data && is_member && self.too_small_to_vote(*id).is_none()
        })
    }

    /// The smallest budget, and its member.
    pub(super) fn smallest(&self) -> (Budget, NodeId) {
        let reports = self.counted_reports();
        let budgets = reports.map(|(id, report)| (Budget(report.budget_bytes), id));
        budgets
            .min()
            .unwrap_or((Budget::UNLIMITED, self.replica.id))
    }

    /// The budget of a running member whose memory is exhausted.
    fn exhausted(&self) -> Option<Budget> {
        let mut reports = self.counted_reports();
        let (_, report) = reports.find(|(id, it)| it.is_exhausted && self.replica.reaches(*id))?;
        Some(Budget(report.budget_bytes))
    }

    /// The compaction that the smallest budget needs. It begins when the history takes seven
    /// eighths of its room, so that writes rarely wait for it, and keeps five eighths.
    pub(super) fn compaction(&self) -> Option<HistoryChange> {
        let store = &self.replica.store;
        let room = self.smallest().0.history_bytes(data_bytes(store));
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

/// Takes a measurement of this node.
pub(super) fn note_own(budget_bytes: u64, is_exhausted: bool, replica: &mut Replica) {
    let report = MemoryReport {
        budget_bytes,
        is_exhausted,
        applied: 0,
    };
    if replica.memory.note(replica.id, report) {
        let cache_bytes = CACHE_BYTES.min(Budget(budget_bytes).cache_bytes());
        replica.node.storage_mut().set_limit(cache_bytes);
        send_report(replica.links.clone(), replica);
    }
}

pub(super) fn tick(replica: &mut Replica) {
    if replica.now.0.is_multiple_of(REPORT_TICKS) {
        send_report(replica.links.clone(), replica);
    }
}

pub(super) fn send_report(peers: impl IntoIterator<Item = NodeId>, replica: &mut Replica) {
    let Some(mut report) = replica.memory.reports.get(&replica.id).copied() else {
        return;
    };
    if replica.stopping.is_none() {
        report.applied = replica.store.applied_index();
    }
    for peer in peers {
        if replica.versions.peer_knows(peer, Feature::MEMORY) {
            replica.send(peer, PeerMessage::Memory(report));
        }
    }
}

impl Driver {
    /// The size of the state, and its limits.
    pub fn memory_use(&self) -> MemoryUse {
        let replica = &self.replica;
        MemoryUse {
            budget_bytes: Budgets::of(replica).own().0,
            data_bytes: data_bytes(&replica.store),
            data_bytes_max: Budgets::of(replica).smallest().0.data_bytes(),
            history_bytes: replica.store.history_bytes(),
        }
    }
}
