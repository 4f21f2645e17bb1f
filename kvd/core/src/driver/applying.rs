//! Applies committed entries in portions, so that the node keeps answering its peers.
//!
//! The core hands out a bounded number of bytes until it learns that they are applied. A turn that
//! has applied its portion reports that only at the next event or turn. So it gets no more entries,
//! however many are committed.
//!
//! A portion is also bounded in keys. An entry with more keys than a whole portion is
//! [heavy](self::heavy).

pub(super) mod heavy;

use std::collections::VecDeque;

use kvd_api::command::HashAt;
use kvd_store::store::{Applied, Opened};
use raft_core::{Entry, EntryKind, LogIndex};

use super::memory::Budgets;
use super::{ApplyOutcome, Driver, Output};

/// Bytes of committed entries that one turn applies: about 4 ms of work. The rest follows in later
/// turns, see [`Driver::has_more`]. So a node with a long backlog still answers its peers.
pub const TURN_APPLY_BYTES: u64 = 512 << 10;

/// About what a write copies of a tree that it shares with a view.
const COPIED_NODE_BYTES: u64 = 1 << 10;

/// The progress of applying.
#[derive(Debug, Default)]
pub(super) struct Applying {
    /// Committed entries that wait: for the next turn, for the helper thread, or for a state that
    /// is being rebuilt. A heavy entry stays here until its outcome is adopted.
    waiting: VecDeque<Entry>,
    turn_bytes: u64,
    turn_keys: u64,
    /// Applied, but not yet reported to the core.
    unreported: Option<LogIndex>,
}

/// Where and when an entry is applied.
enum Place {
    ThisTurn,
    LaterTurn,
    Helper,
}

impl Applying {
    pub(super) fn begin_turn(&mut self) {
        self.turn_bytes = 0;
        self.turn_keys = 0;
    }
}

impl Driver {
    /// Whether work remains that no input will trigger. If so, call [`Driver::run_turn`] soon.
    pub fn has_more(&self) -> bool {
        let has_answers = self.reads.due.has_more() || self.watches.due.has_more();
        let has_entries =
            !self.applying.waiting.is_empty() && self.may_apply() && !self.replica.helper.is_busy();
        self.applying.unreported.is_some() || has_entries || has_answers && !self.halted
    }

    /// Reports the entries that the previous turn applied, so that the core hands out more.
    pub(super) fn report_applied(&mut self) {
        if let Some(index) = self.applying.unreported.take() {
            self.replica.node.on_applied(index);
        }
    }

    /// Takes committed entries, and applies as many as this turn may.
    pub(super) fn apply(&mut self, entries: Vec<Entry>) {
        self.applying.waiting.extend(entries);
        self.apply_waiting();
    }

    pub(super) fn apply_waiting(&mut self) {
        while self.may_apply()
            && let Some(entry) = self.applying.waiting.pop_front()
        {
            if !self.apply_next(&entry) {
                self.applying.waiting.push_front(entry);
                break;
            }
            self.count_applied(&entry);
        }
        if self.applying.turn_bytes < TURN_APPLY_BYTES {
            self.report_applied();
        }
    }

    fn may_apply(&self) -> bool {
        let replica = &self.replica;
        // The snapshot keeps every replaced value. A leader holds new writes back instead.
        let lacks_memory = self.snapshots.is_writing()
            && !replica.is_leader()
            && Budgets::of(replica).is_critical();
        let is_stopped = self.halted || replica.memory.is_outgrown;
        !is_stopped && !self.quarantine.is_frozen() && !replica.is_vacant && !lacks_memory
    }

    /// Applies an entry unless it must wait. Returns whether the driver is done with it.
    fn apply_next(&mut self, entry: &Entry) -> bool {
        // The state may come from a snapshot that is ahead of the core.
        if entry.index <= LogIndex(self.replica.store.applied_index()) {
            return true;
        }
        if self.replica.helper.is_busy() {
            return false;
        }
        if entry.kind != EntryKind::Command {
            self.skip(entry);
            return true;
        }
        let opened = Opened::new(&entry.payload);
        match self.place_of(&opened) {
            Place::ThisTurn => {
                let store = &mut self.replica.store;
                let agreed = store.agreed();
                let is_awaited = self.writes.awaits(entry.index);
                let applied = store.apply_opened(entry.index.0, &opened, is_awaited);
                self.follow_command(entry, applied, agreed);
                true
            }
            Place::LaterTurn => false,
            Place::Helper => {
                self.replica.order_apply(entry);
                false
            }
        }
    }

    /// Counts the work of a command against the portion of this turn.
    fn place_of(&mut self, opened: &Opened<'_>) -> Place {
        let Some(keys_max) = self.replica.helper.turn_keys else {
            return Place::ThisTurn;
        };
        if self.applying.turn_keys > keys_max {
            return Place::LaterTurn;
        }
        let keys = self.replica.store.work_of_opened(opened, keys_max);
        if keys > keys_max {
            return Place::Helper;
        }
        self.applying.turn_keys += keys;
        if self.applying.turn_keys > keys_max {
            Place::LaterTurn
        } else {
            Place::ThisTurn
        }
    }

    /// Adopts the store to which the helper thread has applied the first waiting entry.
    pub(super) fn handle_applied(&mut self, outcome: ApplyOutcome) {
        if !self.replica.helper.end_job() || !self.may_apply() {
            // A snapshot covers the entry, or it is applied again to another state.
            return self.replica.helper.discard(outcome.store);
        }
        let entry = self.applying.waiting.pop_front();
        let entry = entry.expect("a heavy entry waits for its outcome");
        assert_eq!(outcome.store.applied_index(), entry.index.0);
        let replica = &mut self.replica;
        self.watches.wake(replica);
        let before = std::mem::replace(&mut replica.store, outcome.store);
        self.watches.wake(replica);
        let agreed = before.agreed();
        replica.helper.discard(before);
        self.follow_command(&entry, Some(outcome.applied), agreed);
        self.count_applied(&entry);
    }

    fn count_applied(&mut self, entry: &Entry) {
        self.applying.turn_bytes += entry.payload.len() as u64;
        self.replica.memory.turnover += entry.payload.len() as u64 + COPIED_NODE_BYTES;
        if !self.halted {
            self.applying.unreported = Some(entry.index);
        }
    }

    /// Applies an entry without a command.
    fn skip(&mut self, entry: &Entry) {
        let replica = &mut self.replica;
        let (index, term) = (entry.index, entry.term);
        self.snapshots.count(entry);
        replica.applied_term = term;
        replica.store.skip(index.0);
        self.writes.reroute_displaced(index);
        self.history.note_applied(index);
        self.results.note_applied(index);
        self.leases.note_applied(index, term, replica);
        self.checkpoints.note_applied(index.0, replica);
    }

    /// Tells all parts of a command that the store has just applied. `agreed` is the hash of a
    /// majority that the store knew before. `applied` is `None` for a success that nobody awaits.
    fn follow_command(&mut self, entry: &Entry, applied: Option<Applied>, agreed: Option<HashAt>) {
        let replica = &mut self.replica;
        let (index, term) = (entry.index, entry.term);
        self.snapshots.count(entry);
        replica.applied_term = term;
        let refusal = match &applied {
            Some(Applied::Refused(refusal)) => Some(refusal),
            Some(Applied::Done { .. }) | None => None,
        };
        if let Some(refusal) = refusal
            && refusal.must_stop()
        {
            self.halted = true;
            let refusal = refusal.clone();
            replica.effects.push(Output::Halt { index, refusal });
            return;
        }
        replica.log_rights(index.0, &entry.payload);
        self.members.note_applied(index, term, refusal, replica);
        self.writes.answer_applied(index, term, applied, replica);
        self.history.note_applied(index);
        self.results.note_applied(index);
        self.leases.note_applied(index, term, replica);
        let news = replica.store.agreed().filter(|news| Some(*news) != agreed);
        if let Some(suspect) = news.and_then(|news| self.checkpoints.compare(news)) {
            self.begin_quarantine(suspect);
        }
        self.checkpoints.note_applied(index.0, &self.replica);
    }
}
