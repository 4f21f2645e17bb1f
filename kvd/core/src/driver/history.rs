//! The leader starts the history of the store, and drops the revisions that exceed the limits.

use kvd_api::command::Command;
use kvd_api::etcd::{self, EtcdChange, HISTORY_LIMITS, RAISED_AGE_MS};
use kvd_api::history::{CHANGE_BYTES, HistoryChange, HistoryLimits};
use kvd_api::past::Reach;
use kvd_api::protocol::Refusal;
use kvd_store::store::Store;
use raft_core::{EntryId, LogIndex};

use super::TURN_APPLY_KEYS;
use super::memory::Budgets;
use super::replica::Replica;
use super::space;
use super::space::INTERNAL_ENTRY_BYTES;
use super::space::reserve;
use super::status::clocks::Clocks;
use super::time::Tick;
use crate::budget::Budget;
use crate::tick::TICK_MS;

/// Ticks between two checks of the limits.
const LOOK_TICKS: u64 = 1_000 / TICK_MS;

/// A turn frees this many records, plus twice the number that it added. Freeing this many takes
/// less than half a millisecond.
const FREED_PER_TURN: usize = 512;

/// How long after a compaction its newest revisions stay, for the watchers that have not read them.
const SPARE_TICKS: u64 = 2_000 / TICK_MS;

/// The least time between two lines about cuts. A full history is cut all the time.
const LOG_TICKS: u64 = 600_000 / TICK_MS;

/// The upkeep of the history.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The entry that starts or shortens the history.
    proposed: Option<EntryId>,
    /// The tick of the next check of the limits.
    next_look: Tick,
    /// The beginning of the history, and the tick at which it last moved.
    oldest: u64,
    compacted_at: Tick,
    /// The tick from which a cut is logged again.
    next_log: Tick,
}

impl History {
    /// Proposes an entry if one is due and this node leads. Returns whether it did.
    pub(super) fn advance(&mut self, replica: &mut Replica) -> bool {
        if self.proposed.is_some() || !replica.is_leader() || replica.lacks_state() {
            return false;
        }
        if self.drop_newest_changes(replica) {
            return true;
        }
        let Some(change) = Budgets::of(replica)
            .compaction()
            .or_else(|| self.due_change(replica))
        else {
            return false;
        };
        let has_room = match change {
            HistoryChange::Keep(_) => replica.space.has_room_for_internal(),
            _ => has_room_to_compact(replica),
        };
        if has_room {
            self.proposed = replica.propose_internal(&Command::History(change)).ok();
        }
        self.proposed.is_some()
    }

    /// The start of the history, or the compaction that its own limits ask for.
    fn due_change(&mut self, replica: &Replica) -> Option<HistoryChange> {
        if !replica.store.has_history() {
            // The store must be up to date in this term, because an earlier leader may have started
            // the history.
            let start = HistoryChange::Keep(HistoryLimits::default());
            return replica.is_all_applied().then_some(start);
        }
        if let Some(limits) = raised_limits(replica) {
            // An entry that is not applied yet may have the limits of an administrator.
            let is_current = replica.store.applied_index() == replica.node.last_index().0;
            return is_current.then_some(HistoryChange::Keep(limits));
        }
        if replica.now < self.next_look {
            return None;
        }
        self.next_look = replica.now + LOOK_TICKS;
        let wanted = replica.store.wanted_compaction(replica.log_time().0);
        wanted.map(|revision| cut_before(revision, &replica.store))
    }

    /// Completes a compaction that is to make room; returns whether it has proposed that.
    ///
    /// A compaction keeps the changes of the newest revision. After a deletion these hold all the
    /// deleted values, and no write may follow.
    fn drop_newest_changes(&mut self, replica: &mut Replica) -> bool {
        let revision = replica.store.oldest_change();
        let asked = &mut replica.space.compacted_for_room;
        asked.take_if(|asked| *asked < revision);
        if *asked != Some(revision) || !has_room_to_compact(replica) {
            return false;
        }
        let command = Command::History(HistoryChange::CompactThrough { revision });
        self.proposed = replica.propose_internal(&command).ok();
        self.proposed.is_some()
    }

    /// An entry was applied.
    pub(super) fn note_applied(&mut self, index: LogIndex) {
        self.proposed.take_if(|entry| entry.index <= index);
    }

    /// Role, term or leader has changed.
    pub(super) fn leadership_changed(&mut self) {
        self.proposed = None;
    }

    /// Frees some of the dropped records.
    pub(super) fn free(&mut self, replica: &mut Replica) {
        // The outcome of a heavy entry replaces the store.
        if replica.helper.is_busy() {
            return;
        }
        let oldest = replica.store.oldest_change();
        if std::mem::replace(&mut self.oldest, oldest) != oldest {
            self.compacted_at = replica.now;
            self.log_cut(replica);
        } else if self.compacted_at + SPARE_TICKS <= replica.now {
            replica.store.release_spared_history();
        }
        // The clone is the last owner of the keys of a large revision.
        if replica.store.keys_of_next_freed() > TURN_APPLY_KEYS {
            replica.helper.discard(replica.store.clone());
        }
        let slices = if replica.now < replica.memory.hurries_until {
            16
        } else {
            1
        };
        replica.store.free_unspared_history(slices * FREED_PER_TURN);
    }

    /// Clients of etcd expect every revision to stay. Others know of the limits.
    fn log_cut(&mut self, replica: &Replica) {
        let store = &replica.store;
        let Some(cut) = store.last_cut().filter(|_| self.next_log <= replica.now) else {
            return;
        };
        if let Some(warning) = Budgets::of(replica).lost_history() {
            tracing::warn!(target: "kvd::driver::history", warning, "the history is shorter than was asked for");
        } else if cut.is_for_memory || store.etcd().is_some() {
            let (oldest, for_memory) = (self.oldest, cut.is_for_memory);
            tracing::info!(target: "kvd::driver::history", oldest, for_memory, "past revisions were dropped");
        } else {
            return;
        }
        self.next_log = replica.now + LOG_TICKS;
    }
}

/// The limits that etcd's flags ask for, if those are higher, and no administrator has decided.
fn raised_limits(replica: &Replica) -> Option<HistoryLimits> {
    let (memory, store) = (&replica.memory, &replica.store);
    let max_bytes = etcd::history_bytes(memory.quota_bytes, memory.retention.is_some());
    let present = store
        .history_limits()
        .max_bytes
        .max(HISTORY_LIMITS.max_bytes);
    (max_bytes > present && !store.has_administered_history()).then_some(HistoryLimits {
        max_age_ms: RAISED_AGE_MS,
        max_bytes,
    })
}

/// The change by which the cluster itself drops the revisions before this one.
pub(super) fn cut_before(revision: u64, store: &Store) -> HistoryChange {
    if store.has_begun_version_9() {
        HistoryChange::Cut { revision }
    } else {
        HistoryChange::Compact { revision }
    }
}

/// Notes whether a client's command compacts everything while a disk is full. Watchers expect
/// the revision that it names, so nothing else takes it from them.
pub(super) fn note_compaction(command: &Command, replica: &mut Replica) {
    if let Command::History(HistoryChange::Compact { revision })
    | Command::Etcd(EtcdChange::Compact { revision }) = command
        && *revision == replica.store.revision()
        && replica.is_leader()
        && space::knows_of_a_full_disk(replica)
    {
        replica.space.compacted_for_room = Some(*revision);
    }
}

fn has_room_to_compact(replica: &mut Replica) -> bool {
    if replica.node.quorum_has_room() {
        replica.space.has_room_for_internal()
    } else {
        reserve::room_to_free(INTERNAL_ENTRY_BYTES, replica) > 0
    }
}

/// The refusal of requests that need the history, while the cluster has none.
pub(super) fn without_history(replica: &Replica) -> Option<Refusal> {
    if replica.store.has_history() {
        return None;
    }
    // The log may not be applied yet.
    if replica.leader.is_none() {
        return Some(replica.no_leader());
    }
    // The client tries again.
    let detail = "the history of this cluster is about to begin".into();
    Some(Refusal::NoLeader { detail })
}

/// How far back the history reaches, with the revision of a time.
pub(super) fn reach(unix_ms: u64, replica: &Replica) -> Reach {
    let store = &replica.store;
    let now_unix_ms = Clocks::of_leader(replica);
    Reach {
        revision: store.revision(),
        oldest: store.oldest_change(),
        since_unix_ms: store.history_since(),
        room_bytes: Budget::history_after_cut(Budgets::of(replica).history_room()),
        // The default grows with the data, of which a deletion may leave nothing.
        limit_bytes: store.history_limits().bytes_beside(0),
        all_bytes: store.data_sizes().total() + store.key_count() as u64 * CHANGE_BYTES,
        now_unix_ms,
        has_stepped_back: store.has_clock_stepped_back(unix_ms, now_unix_ms.unwrap_or(u64::MAX)),
        can_undo: store.has_begun_version_10(),
        at: store.revision_at(unix_ms),
    }
}
