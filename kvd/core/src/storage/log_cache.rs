//! The log in memory, as the consensus core reads it.
//!
//! The loop must never wait for a page fault. So recent entries are kept in memory, and for older
//! ones [`Storage::entries`] answers [`StorageError::Later`]: the driver has them read on another
//! thread. The terms of all stored entries are always in memory, because conflict checks cannot
//! wait; a log of millions of entries has only a handful of terms.

use std::collections::VecDeque;
use std::ops::Range;

use raft_core::{
    Entry, EntryId, InitialState, LogIndex, Persist, SnapshotMeta, Storage, StorageError, Term,
};
use raft_log::Terms;

/// Default size of the recent entries in memory.
///
/// A follower that is no further behind is brought up to date without reading the log. This is about
/// a third of a second of the fastest log. A larger cache makes writes slower, because each entry
/// gets memory that has left the caches of the processor.
pub const CACHE_BYTES: u64 = 8 << 20;

/// The newest entries, and the terms of all entries.
///
/// Entries are added when they are handed to the log thread, not when they are synced. The core
/// reads an index only after it was reported persisted.
///
/// Entries that were found damaged when the log was opened are part of it too. They are not in
/// memory, and some have an unknown term until a copy arrives from a peer.
///
/// Invariant: `recent` is contiguous and ends at `last`, so only an older part can be missing.
#[derive(Clone, Debug)]
pub struct LogCache {
    initial: InitialState,
    /// The entry before the first one.
    floor: EntryId,
    last: LogIndex,
    /// A damaged entry can have an unknown term. Purged entries may still be included.
    terms: Terms,
    recent: VecDeque<Entry>,
    recent_bytes: u64,
    limit_bytes: u64,
    snapshot: Option<SnapshotMeta>,
}

impl LogCache {
    /// An empty log after `floor`. `initial` is the state from which the core starts, `snapshot`
    /// the newest one that can be sent.
    #[must_use]
    pub fn new(
        initial: InitialState,
        floor: EntryId,
        snapshot: Option<SnapshotMeta>,
        limit_bytes: u64,
    ) -> LogCache {
        LogCache {
            initial,
            floor,
            last: floor.index,
            terms: Terms::default(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            limit_bytes,
            snapshot,
        }
    }

    /// Adds entries of `term`, up to and including `through`, that are stored but not in memory.
    ///
    /// # Panics
    /// If `through` is not above the last index, or entries are in memory already.
    pub fn note_stored(&mut self, through: LogIndex, term: Term) {
        self.note_run(through, Some(term));
    }

    /// Adds the next entry, which is damaged and has an unknown term.
    ///
    /// # Panics
    /// If entries are in memory already.
    pub fn note_unknown(&mut self) {
        self.note_run(self.last.next(), None);
    }

    fn note_run(&mut self, through: LogIndex, term: Option<Term>) {
        assert!(
            through > self.last,
            "entries up to {through} are known already, up to {}",
            self.last
        );
        assert!(
            self.recent.is_empty(),
            "only what is older than the entries in memory may be missing"
        );
        let indexes = self.last.next().0..through.next().0;
        self.terms.push_run(indexes, term.map(|term| term.0));
        self.last = through;
    }

    /// Applies one persist part. A snapshot replaces the whole log or the part before it, repaired
    /// entries replace damaged ones, and new entries replace a conflicting suffix.
    ///
    /// # Panics
    /// As [`LogCache::append`].
    pub fn persist(&mut self, persist: &Persist) {
        if let Some(meta) = &persist.snapshot {
            if persist.snapshot_keeps_log {
                self.purge(meta.id);
            } else {
                self.reset(meta.id);
            }
            self.set_snapshot((**meta).clone());
        }
        for entry in &persist.repaired {
            self.repair(entry.id());
        }
        self.append(&persist.entries);
    }

    /// Restores a damaged entry. Its bytes are read from the log like those of any old entry.
    fn repair(&mut self, id: EntryId) {
        // It may have been purged meanwhile, with the snapshot of the same part.
        if self.term(id.index) == Err(StorageError::Faulty) {
            self.terms.set(id.index.0, id.term.0);
        }
    }

    /// Appends entries. Existing entries from the first one's index on are truncated before.
    ///
    /// # Panics
    /// If the entries leave a gap, or begin at or below the floor.
    pub fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        self.truncate(first.index);
        for entry in entries {
            assert_eq!(
                entry.index,
                self.last.next(),
                "{} does not follow {}",
                entry.id(),
                self.last
            );
            self.terms.push(entry.index.0, entry.term.0);
            self.last = entry.index;
            self.recent_bytes += entry.bytes();
            self.recent.push_back(entry.clone());
        }
    }

    fn truncate(&mut self, from: LogIndex) {
        assert!(
            from > self.floor.index,
            "{from} is at or below the floor {}",
            self.floor
        );
        while self.recent.back().is_some_and(|entry| entry.index >= from) {
            let dropped = self.recent.pop_back().expect("just seen");
            self.recent_bytes -= dropped.bytes();
        }
        if from <= self.last {
            self.terms.truncate(from.0);
            self.last = from.prev();
        }
    }

    /// Empties the log, because a snapshot that ends with `id` replaces all of it.
    pub fn reset(&mut self, id: EntryId) {
        self.floor = id;
        self.last = id.index;
        self.terms.clear();
        self.recent.clear();
        self.recent_bytes = 0;
    }

    /// Drops everything up to and including `through`, which a kept snapshot must cover.
    ///
    /// # Panics
    /// If the log does not reach `through`.
    pub fn purge(&mut self, through: EntryId) {
        if through.index <= self.floor.index {
            return;
        }
        assert!(
            through.index <= self.last,
            "purge through {through} of a log that ends at {}",
            self.last
        );
        self.drop_front(through.index);
        self.terms.drop_before(through.index.next().0);
        self.floor = through;
    }

    /// Sets the snapshot that followers get from then on.
    pub(crate) fn set_snapshot(&mut self, meta: SnapshotMeta) {
        self.snapshot = Some(meta);
    }

    /// Forgets the snapshot for followers, because it cannot be read any more. There is none until
    /// the next one is set.
    pub(crate) fn forget_snapshot(&mut self) {
        self.snapshot = None;
    }

    /// Drops the oldest entries from memory, up to and including `through`, until the size is
    /// within the limit. They must be synced: from then on only the log has them.
    pub fn evict(&mut self, through: LogIndex) {
        while self.recent_bytes > self.limit_bytes {
            match self.recent.front() {
                Some(front) if front.index <= through => self.drop_front(front.index),
                Some(_) | None => return,
            }
        }
    }

    /// Sets the size for the next [`LogCache::evict`].
    pub(crate) fn set_limit(&mut self, bytes: u64) {
        self.limit_bytes = bytes;
    }

    /// Size of the entries in memory, as [`Entry::bytes`] counts it.
    #[must_use]
    pub fn recent_bytes(&self) -> u64 {
        self.recent_bytes
    }

    /// The index of the oldest entry in memory, or the last index plus one if there is none.
    #[must_use]
    pub fn recent_from(&self) -> LogIndex {
        self.recent
            .front()
            .map_or(self.last.next(), |entry| entry.index)
    }

    fn drop_front(&mut self, through: LogIndex) {
        while self
            .recent
            .front()
            .is_some_and(|entry| entry.index <= through)
        {
            let dropped = self.recent.pop_front().expect("just seen");
            self.recent_bytes -= dropped.bytes();
        }
    }
}

impl Storage for LogCache {
    fn initial_state(&self) -> InitialState {
        self.initial.clone()
    }

    fn first_index(&self) -> LogIndex {
        self.floor.index.next()
    }

    fn last_index(&self) -> LogIndex {
        self.last
    }

    fn term(&self, index: LogIndex) -> Result<Term, StorageError> {
        if index == self.floor.index {
            return Ok(self.floor.term);
        }
        if index < self.floor.index {
            return Err(StorageError::Compacted);
        }
        if index > self.last {
            return Err(StorageError::Unavailable);
        }
        let term = self.terms.term(index.0).map(Term);
        term.ok_or(StorageError::Faulty)
    }

    fn entries(
        &self,
        range: Range<LogIndex>,
        max_bytes: u64,
        into: &mut Vec<Entry>,
    ) -> Result<(), StorageError> {
        if range.start <= self.floor.index {
            return Err(StorageError::Compacted);
        }
        if range.end > self.last.next() {
            return Err(StorageError::Unavailable);
        }
        if range.is_empty() {
            return Ok(());
        }
        let from = self.recent_from();
        if range.start < from {
            return Err(StorageError::Later);
        }
        let skip = range.start.distance_from(from) as usize;
        let count = range.end.distance_from(range.start) as usize;
        let mut total = 0;
        for (position, entry) in self.recent.range(skip..skip + count).enumerate() {
            total += entry.bytes();
            if total > max_bytes && position > 0 {
                break;
            }
            into.push(entry.clone());
        }
        Ok(())
    }

    fn snapshot(&self) -> Option<SnapshotMeta> {
        self.snapshot.clone()
    }
}
