//! Applies committed entries in portions, so that the node keeps answering its peers.
//!
//! The core hands out a bounded number of bytes until it learns that they are applied. A turn that
//! has applied its portion reports that only at the next event or turn. So it gets no more entries,
//! however many are committed.

use kvd_store::store::Applied;
use raft_core::{Entry, EntryKind, LogIndex};

use super::{Driver, Output};

/// Bytes of committed entries that one turn applies: about 4 ms of work. The rest follows in later
/// turns, see [`Driver::has_more`]. So a node with a long backlog still answers its peers.
pub const TURN_APPLY_BYTES: u64 = 512 << 10;

/// The progress of applying in this turn.
#[derive(Debug, Default)]
pub(super) struct Applying {
    turn_bytes: u64,
    /// Applied, but not yet reported to the core.
    unreported: Option<LogIndex>,
}

impl Applying {
    pub(super) fn begin_turn(&mut self) {
        self.turn_bytes = 0;
    }
}

impl Driver {
    /// Whether work remains that no input will trigger. If so, call [`Driver::run_turn`] soon.
    pub fn has_more(&self) -> bool {
        let has_answers =
            self.reads.has_more(&self.replica) || self.watches.has_more(&self.replica);
        self.applying.unreported.is_some() || has_answers && !self.halted
    }

    /// Reports the entries that the previous turn applied, so that the core hands out more.
    pub(super) fn report_applied(&mut self) {
        if let Some(index) = self.applying.unreported.take() {
            self.replica.node.on_applied(index);
        }
    }

    /// Applies entries, or keeps them while the state is being rebuilt.
    pub(super) fn apply(&mut self, entries: Vec<Entry>) {
        let mut entries = entries.into_iter();
        while !self.quarantine.is_frozen()
            && let Some(entry) = entries.next()
        {
            let index = entry.index;
            self.applying.turn_bytes += entry.payload.len() as u64;
            // The state may have been rebuilt from a snapshot that is ahead of the core.
            if index > LogIndex(self.replica.store.applied_index()) && !self.apply_one(entry) {
                return;
            }
            self.applying.unreported = Some(index);
        }
        if self.applying.turn_bytes < TURN_APPLY_BYTES {
            self.report_applied();
        }
        self.quarantine.keep(entries);
    }

    /// Applies the next entry; returns whether the one after it may be applied as well.
    fn apply_one(&mut self, entry: Entry) -> bool {
        let replica = &mut self.replica;
        let (index, term) = (entry.index, entry.term);
        self.snapshots.count(&entry);
        replica.applied_term = term;
        if entry.kind != EntryKind::Command {
            replica.store.skip(index.0);
            self.writes.reroute_displaced(index);
            self.history.note_applied(index);
            self.results.note_applied(index);
            self.leases.note_applied(index, term, replica);
            self.checkpoints.note_applied(index.0, replica);
            return true;
        }
        let agreed = replica.store.agreed();
        let applied = replica.store.apply(index.0, &entry.payload);
        if let Applied::Refused(refusal) = &applied
            && refusal.must_stop()
        {
            self.halted = true;
            let refusal = refusal.clone();
            replica.effects.push(Output::Halt { index, refusal });
            return false;
        }
        replica.log_rights(index.0, &entry.payload);
        self.members.note_applied(index, term, &applied, replica);
        self.writes.answer_applied(index, term, applied, replica);
        self.history.note_applied(index);
        self.results.note_applied(index);
        self.leases.note_applied(index, term, replica);
        let news = replica.store.agreed().filter(|news| Some(*news) != agreed);
        if let Some(suspect) = news.and_then(|news| self.checkpoints.compare(news)) {
            self.begin_quarantine(suspect);
        }
        self.checkpoints.note_applied(index.0, &self.replica);
        true
    }
}
