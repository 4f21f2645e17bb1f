//! The memory budgets of this node and of the other members. See `docs/dev/design/021`.
//!
//! All members hold the same state, so the smallest budget decides for all of them: which writes
//! the leader admits (`memory/admission.rs`), and how much history it keeps.

pub(super) mod admission;
mod learners;
mod status;
pub(super) mod vacancy;
mod warnings;

use std::collections::BTreeMap;

use kvd_api::command::Command;
use kvd_api::history::{HistoryChange, Retention};
use kvd_api::memory::BudgetSource;
use kvd_store::store::{Repacking, Store};
use raft_core::{LogIndex, NodeId};

use super::Driver;
use super::history::cut_before;
use super::replica::Replica;
use super::time::Tick;
use super::writes::Writes;
use crate::budget::Budget;
use crate::peers::wire::memory::MemoryReport;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_cache::CACHE_BYTES;
use crate::tick::TICK_MS;

/// Ticks after which a report is repeated, because messages may be lost.
const REPORT_TICKS: u64 = 1_000 / TICK_MS;

const HURRY_TICKS: u64 = 1_000 / TICK_MS;

/// The records that one tick repacks: about a millisecond of work.
const REPACK_BYTES: usize = 512 << 10;

/// What this node knows of the memory of the members.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The last report of each member, this node included.
    reports: BTreeMap<NodeId, MemoryReport>,
    pub(super) usage: Usage,
    /// The room in the history for which a write has waited in this tick.
    pub(super) wanted_bytes: u64,
    /// See [`Driver::turnover`].
    pub(super) turnover: u64,
    /// The size of the state at the last tick.
    state_bytes: u64,
    /// Until then dropped revisions are freed in larger slices, because the memory is needed.
    pub(super) hurries_until: Tick,
    pub(super) repacking: Option<Repacking>,
    /// See [`Note::Outgrown`](super::Note::Outgrown).
    pub(super) is_outgrown: bool,
    /// See [`Note::Quota`](super::Note::Quota).
    pub(super) quota_bytes: Option<u64>,
    /// See [`Note::Retention`](super::Note::Retention).
    pub(super) retention: Option<Retention>,
    /// When this node last saw a write refused for memory, and the room that the data had then.
    refusal: Option<(Tick, u64)>,
}

/// The budgets of the members, against the present state.
#[derive(Clone, Copy)]
pub(super) struct Budgets<'a> {
    reports: &'a BTreeMap<NodeId, MemoryReport>,
    replica: &'a Replica,
}

/// What the caller knows of the memory of this node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Where the budget comes from.
    pub source: BudgetSource,
    /// What connections, requests and answers take.
    pub client_bytes: u64,
    /// What the whole node takes.
    pub used_bytes: u64,
    /// Whether anybody keeps a view of the state.
    pub has_views: bool,
}

/// The part of the state that stays until a client removes it.
fn data_bytes(store: &Store) -> u64 {
    store.data_sizes().total()
}

impl Memory {
    pub(super) fn recall(&mut self, member: NodeId, budget_bytes: u64) {
        self.reports.entry(member).or_insert(MemoryReport {
            budget_bytes,
            is_exhausted: false,
            applied: 0,
        });
    }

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
    pub(super) fn exhausted(&self) -> Option<Budget> {
        let mut reports = self.counted_reports();
        let (_, report) = reports.find(|(id, it)| it.is_exhausted && self.replica.reaches(*id))?;
        Some(Budget(report.budget_bytes))
    }

    /// What the data can still grow by in this budget.
    fn data_room(&self, budget: Budget) -> u64 {
        let limit = budget.share().data_bytes();
        limit.saturating_sub(data_bytes(&self.replica.store))
    }

    /// The most sessions.
    pub(super) fn sessions_max(&self) -> usize {
        self.smallest().0.sessions_max()
    }

    /// For the writes that wait at this node. Those that wait for memory must not keep it exhausted.
    pub(super) fn waiting_bytes(&self) -> u64 {
        let own = self.own();
        if self.replica.memory.usage.used_bytes > own.exhausted_bytes() {
            own.intake_bytes()
        } else {
            own.waiting_bytes()
        }
    }

    /// The history uses what the data leaves, unless a member needs that for its clients.
    pub(super) fn history_room(&self) -> u64 {
        let (store, (budget, _)) = (&self.replica.store, self.smallest());
        let share = budget.share();
        let reserved = self.exhausted().map_or(0, |_| share.data_bytes());
        let other_bytes = reserved.max(data_bytes(store) + store.session_bytes());
        let is_capped = self.replica.memory.usage.source == BudgetSource::ControlGroup
            && store.has_begun_version_9()
            && !self.is_history_asked_for();
        budget.history_room(other_bytes, is_capped)
    }

    /// Whether an administrator, a flag or a client decides how long the history is.
    fn is_history_asked_for(&self) -> bool {
        self.replica.memory.retention.is_some() || self.replica.store.is_history_managed()
    }

    /// Whether this node is about to exceed its budget.
    pub(super) fn is_critical(&self) -> bool {
        self.replica.memory.usage.used_bytes > self.own().critical_bytes()
    }

    /// The compaction that the smallest budget needs.
    pub(super) fn compaction(&self) -> Option<HistoryChange> {
        self.compaction_for(self.replica.memory.wanted_bytes)
    }

    /// The same if a write needs this much of the room.
    fn compaction_for(&self, wanted_bytes: u64) -> Option<HistoryChange> {
        let store = &self.replica.store;
        let room = self.history_room().saturating_sub(wanted_bytes);
        compaction_to(Budget::history_cut(store.history_bytes(), room)?, store)
    }
}

/// Watchers may still be reading the newest revision, so it stays until a write follows.
fn compaction_to(bytes: u64, store: &Store) -> Option<HistoryChange> {
    let revision = store.first_revision_within(bytes).min(store.revision());
    (revision > store.oldest_change()).then(|| cut_before(revision, store))
}

pub(super) fn shorten_history(bytes: u64, writes: &mut Writes, replica: &mut Replica) {
    replica.memory.hurries_until = replica.now + HURRY_TICKS;
    if let Some(change) = compaction_to(bytes, &replica.store).filter(|_| !replica.lacks_state()) {
        writes.take_own(&Command::History(change), replica);
    }
}

/// A write that this node has taken does not fit into the smallest budget.
pub(super) fn note_refusal(replica: &mut Replica) {
    let budgets = Budgets::of(replica);
    let room = budgets.data_room(budgets.smallest().0);
    // Otherwise the write was huge, and the store is not full.
    if room < data_bytes(&replica.store) {
        replica.memory.refusal = Some((replica.now, room));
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

pub(super) fn tick(writes: &mut Writes, replica: &mut Replica) {
    let bytes = replica.store.memory_bytes();
    let before = std::mem::replace(&mut replica.memory.state_bytes, bytes);
    replica.memory.turnover += before.saturating_sub(bytes);
    replica.memory.wanted_bytes = 0;
    repack(replica);
    if replica.now.0.is_multiple_of(REPORT_TICKS) {
        send_report(replica.links.clone(), replica);
        ask_for_compaction(writes, replica);
    }
}

fn repack(replica: &mut Replica) {
    let (budgets, usage) = (Budgets::of(replica), replica.memory.usage);
    if replica.memory.repacking.is_none() || replica.helper.is_busy() || budgets.is_critical() {
        return;
    }
    // Views would keep the old records beside the new ones. They age all the same, so that they end.
    let must_wait = usage.has_views && usage.used_bytes > budgets.own().short_bytes();
    replica.memory.turnover += REPACK_BYTES as u64;
    if let Some(from) = replica.memory.repacking.take_if(|_| !must_wait) {
        replica.memory.repacking = replica.store.repack(from, REPACK_BYTES);
    }
}

/// Drops synced entries from the cache of the log. Those that are not applied yet are needed soon, so
/// they stay while they are few. A follower can receive entries much faster than it applies them.
pub(super) fn trim_cache(replica: &mut Replica) {
    let backlog_bytes = Budgets::of(replica).own().backlog_bytes();
    let node = &mut replica.node;
    let needless = if node.storage().recent_bytes() > backlog_bytes {
        node.commit_index()
    } else {
        LogIndex(replica.store.applied_index())
    };
    let through = needless.min(node.persisted_index());
    node.storage_mut().evict(through);
}

/// Drops revisions that this node cannot hold, because the log was written for larger budgets.
pub(super) fn shed_history(replica: &mut Replica) {
    let (own, store) = (Budgets::of(replica).own(), &mut replica.store);
    if own.check(store.needed_bytes()).is_err() && own.check(store.needed_data_bytes()).is_ok() {
        store.shed_history(own.share().history_bytes(store.needed_data_bytes()));
    }
}

/// Has the other members drop the revisions that this one has shed, so that the states are equal.
fn ask_for_compaction(writes: &mut Writes, replica: &mut Replica) {
    if !replica.store.has_shed_history() || replica.lacks_state() {
        return;
    }
    let (first, newest) = (replica.store.oldest_change(), replica.store.revision());
    let change = if first <= newest {
        cut_before(first, &replica.store)
    } else {
        HistoryChange::CompactThrough { revision: newest }
    };
    writes.take_own(&Command::History(change), replica);
}

pub(super) fn send_report(peers: impl IntoIterator<Item = NodeId>, replica: &mut Replica) {
    let Some(mut report) = replica.memory.reports.get(&replica.id).copied() else {
        return;
    };
    if replica.stopping.is_none() {
        report.applied = replica.store.applied_index();
    }
    for peer in peers {
        replica.send(peer, PeerMessage::Memory(report));
    }
}

impl Driver {
    /// A count of bytes that grows at least as fast as parts of the state are replaced. A view keeps
    /// no more alive than this has grown since it was taken.
    pub fn turnover(&self) -> u64 {
        self.replica.memory.turnover
    }

    /// The memory that must stay free, because a delete of all keys needs it before it frees any.
    pub fn reserved_bytes(&self) -> u64 {
        let store = &self.replica.store;
        if self.replica.helper.is_busy() {
            0
        } else {
            store.budgeted_bytes() - store.memory_bytes()
        }
    }

    /// The last known budgets of the other nodes, by their ids.
    pub fn other_budgets(&self) -> BTreeMap<u64, u64> {
        let reports = self.replica.memory.reports.iter();
        let others = reports.filter(|(id, _)| **id != self.replica.id);
        others.map(|(id, it)| (id.0, it.budget_bytes)).collect()
    }

    /// Whether a snapshot is being written from a view.
    pub fn is_writing_snapshot(&self) -> bool {
        self.snapshots.is_writing()
    }

    /// Whether a snapshot or a reader of pages keeps a view.
    pub fn has_views(&self) -> bool {
        self.snapshots.is_writing() || !self.reads.views.is_empty()
    }
}
