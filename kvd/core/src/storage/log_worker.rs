//! Writes queued jobs to the log with few syncs, and reports what is durable.
//!
//! ```text
//!  jobs --> newest term and vote, durable first
//!       --> each part in order: snapshot, repaired entries, truncation, new entries
//!       --> a sync for each group of entries --> purge --> report
//! ```
//!
//! The log copies the entries of a sync into a buffer, and keeps that buffer. So a backlog beyond
//! the [limit](LogWorker::limit_group) takes several syncs.
//!
//! A part that finds no space stays queued, with the parts behind it. Repaired entries are written
//! all the same.
//!
//! The newest term and vote of all waiting parts are stored before anything else. Everything that
//! follows comes from a leader of that term or an earlier one. So a crash in between leaves a node
//! that knows the term and has lost only what it never acknowledged. In the other order, entries of
//! term 7 could be durable on n1 while its stored vote is of term 5, and n1 could vote again in
//! term 6 for a log that it has just overwritten.

use std::collections::VecDeque;

use raft_core::{Entry, EntryId, HardState, LogIndex, NodeId, Persist, PersistId, Term};
use raft_log::{EntryRef, Fs, IoFault, Preparer, Reader, Wal, WalError};

/// A job for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogJob {
    /// Make this part durable: term and vote, the position of a snapshot, repaired entries, new
    /// entries. The snapshot itself must be durable in the snapshot directory already.
    Persist(Persist),
    /// Drop the log up to and including this entry. Every kept snapshot must be at or above it,
    /// durable and verified.
    Purge {
        /// The last entry that is no longer needed.
        through: EntryId,
    },
    /// The log is committed up to this index; a hint for the next start.
    NoteCommit(LogIndex),
}

/// The state of the log after its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogReport {
    /// The newest durable persist part; all earlier parts are durable too. `None` if this call
    /// completed none.
    pub persisted: Option<PersistId>,
    /// All copies of damaged entries up to this part are durable, and snapshots that keep the log
    /// have taken effect, although the part itself waits for space. `None` if no part waits.
    pub repaired: Option<PersistId>,
    /// Bytes that can be appended without allocating.
    pub prepared_bytes: u64,
    /// Size of the log on the disk.
    pub size_bytes: u64,
    /// The entry before the first one of the log.
    pub floor: EntryId,
    /// Whether the log should get nothing new: parts wait for space and are tried again at the next
    /// call, or the disk is full and [little is left](Wal::runs_out_of_space). A caller that has a
    /// clock also sets it while the disk [lacks free space](Wal::lacks_free_space).
    pub full: bool,
    /// How long the work took. Set by a caller that has a clock.
    pub sync_us: Option<u32>,
}

/// Owns the log, and carries out jobs in order.
#[derive(Debug)]
pub struct LogWorker<F: Fs> {
    wal: Wal<F>,
    persists: VecDeque<Persist>,
    purge: Option<EntryId>,
    /// The last part that was handed to the log, synced or not.
    written: PersistId,
    /// The last part that was reported durable.
    reported: PersistId,
    /// Up to this part, written or not, no copy of a damaged entry waits.
    repaired: PersistId,
    /// See [`LogWorker::limit_group`].
    group_bytes_max: u64,
}

/// The entries that were appended for the next sync.
struct Group {
    bytes: u64,
    bytes_max: u64,
}

impl<F: Fs> LogWorker<F> {
    /// A worker over an opened log.
    #[must_use]
    pub fn new(mut wal: Wal<F>) -> LogWorker<F> {
        wal.accept_large_entries();
        LogWorker {
            wal,
            persists: VecDeque::new(),
            purge: None,
            written: PersistId(0),
            reported: PersistId(0),
            repaired: PersistId(0),
            group_bytes_max: u64::MAX,
        }
    }

    /// Sets the most bytes of entries that share a sync. A longer entry is synced alone.
    pub fn limit_group(&mut self, bytes: u64) {
        self.group_bytes_max = bytes;
    }

    /// Queues a job for the next [`work`](LogWorker::work).
    ///
    /// # Panics
    /// If parts come out of order.
    pub fn push(&mut self, job: LogJob) {
        match job {
            LogJob::Persist(persist) => {
                let before = self.persists.back().map_or(self.written, |last| last.id);
                assert!(persist.id > before, "{} after {before}", persist.id);
                self.persists.push_back(persist);
            }
            LogJob::Purge { through } => {
                if self.purge.is_none_or(|queued| queued.index < through.index) {
                    self.purge = Some(through);
                }
            }
            LogJob::NoteCommit(index) => self.wal.note_commit(index.0),
        }
    }

    /// Carries out all queued jobs, with one sync for each group of entries, and reports.
    ///
    /// If there is no space for a part, that part and those behind it stay queued. Earlier parts
    /// are durable and reported, and the report says [`full`](LogReport::full). Call again later:
    /// nothing is lost.
    ///
    /// # Errors
    /// The log has failed. Only what was reported before may be acknowledged, and the process must
    /// end.
    pub fn work(&mut self) -> Result<LogReport, WalError> {
        self.store_hard_state()?;
        let mut full = self.write_persists()?;
        self.wal.sync()?;
        let purged = self.run_purge()? || full && self.make_room()?;
        if full && purged {
            // Tried again at once: another purge may wait behind these parts, and would wait for
            // ever.
            full = self.write_persists()?;
            self.wal.sync()?;
        }
        if full {
            self.repair_early()?;
        }
        Ok(self.report(full))
    }

    /// As [`work`](LogWorker::work), but takes the space that should stay free: for the parts that
    /// wait, or for one spare segment if none waits. To be called when the driver orders it.
    ///
    /// # Errors
    /// As for [`work`](LogWorker::work).
    pub fn work_in_reserve(&mut self) -> Result<LogReport, WalError> {
        self.wal.use_reserve(true);
        let prepared = if self.persists.is_empty() {
            self.wal.prepare_spare()
        } else {
            Ok(())
        };
        let report = match prepared {
            // The report shows that nothing was prepared.
            Ok(()) | Err(WalError::NoSpace { .. }) => self.work(),
            Err(error) => Err(error),
        };
        self.wal.use_reserve(false);
        report
    }

    /// Whether the disk has less free space than the log must leave.
    pub fn lacks_free_space(&self) -> Result<bool, WalError> {
        self.wal.lacks_free_space()
    }

    /// As [`lacks_free_space`](Self::lacks_free_space), but the log stays usable after an error.
    pub fn try_lacks_free_space(&self) -> Result<bool, IoFault> {
        self.wal.try_lacks_free_space()
    }

    /// Syncs the lazy parts of the control file. To be called some 50 ms after the last append.
    ///
    /// # Errors
    /// As for [`work`](LogWorker::work).
    pub fn idle(&mut self) -> Result<(), WalError> {
        self.wal.flush_control()
    }

    /// A reader for synced entries, for any thread.
    #[must_use]
    pub fn reader(&self) -> Reader<F> {
        self.wal.reader()
    }

    /// A handle for preparing segments ahead, for any thread.
    #[must_use]
    pub fn preparer(&self) -> Preparer<F> {
        self.wal.preparer()
    }

    /// Marks the log as cleanly closed and releases it. Parts that still wait for space were never
    /// acknowledged.
    ///
    /// # Errors
    /// As for [`work`](LogWorker::work).
    pub fn close(self) -> Result<(), WalError> {
        self.wal.close()
    }

    /// Stores the newest term and vote of all waiting parts.
    ///
    /// The earlier ones need no write: promises under them are released only together with this
    /// one, and a vote in a past term binds no longer.
    fn store_hard_state(&mut self) -> Result<(), WalError> {
        let newest = self
            .persists
            .iter()
            .rev()
            .find_map(|persist| persist.hard_state);
        let Some(newest) = newest else { return Ok(()) };
        if newest != hard_state(&self.wal) {
            self.wal
                .set_hard_state(newest.term.0, newest.vote.map(|vote| vote.0))?;
        }
        Ok(())
    }

    /// Writes parts until one finds no space; returns whether that happened.
    fn write_persists(&mut self) -> Result<bool, WalError> {
        let mut group = Group {
            bytes: 0,
            bytes_max: self.group_bytes_max,
        };
        while let Some(persist) = self.persists.front_mut() {
            match write(&mut self.wal, persist, &mut group) {
                Err(WalError::NoSpace { .. }) => return Ok(true),
                result => result?,
            }
            self.written = persist.id;
            self.persists.pop_front();
        }
        Ok(false)
    }

    /// Carries out the queued purge if the log reaches that far; returns whether it did.
    fn run_purge(&mut self) -> Result<bool, WalError> {
        let reached = LogIndex(self.wal.last_index());
        let Some(through) = self.purge.take_if(|through| through.index <= reached) else {
            return Ok(false);
        };
        self.wal.purge_prefix(through.index.0, through.term.0)?;
        Ok(true)
    }

    /// Makes room with work that waits behind the part without space; returns whether there was
    /// any.
    fn make_room(&mut self) -> Result<bool, WalError> {
        Ok(self.skip_what_a_snapshot_replaces() || self.purge_what_is_settled()?)
    }

    /// Drops all parts before a snapshot that replaces the whole log. Their terms and votes are
    /// stored already.
    fn skip_what_a_snapshot_replaces(&mut self) -> bool {
        let replaces = |part: &Persist| part.snapshot.is_some() && !part.snapshot_keeps_log;
        let at = self.persists.iter().rposition(replaces).unwrap_or(0);
        self.persists.drain(..at);
        at > 0
    }

    /// Purges as much as is possible already, also for a purge that comes with a snapshot and waits
    /// behind the part without space.
    ///
    /// For example, a follower has applied 815 entries, and its full log holds 793. Only a snapshot
    /// at 815 makes room, and the rest of its purge waits for entries that wait for this room.
    /// Entries that a waiting part will replace are not purged; that part truncates them.
    fn purge_what_is_settled(&mut self) -> Result<bool, WalError> {
        let firsts = self.persists.iter().filter_map(|part| part.entries.first());
        let settled = firsts.map(|entry| entry.index.0 - 1).min();
        let settled = settled.unwrap_or(u64::MAX).min(self.wal.last_index());
        let snapshots = self
            .persists
            .iter()
            .filter_map(|part| part.snapshot.as_ref());
        let wanted = snapshots
            .map(|meta| meta.id.index)
            .chain(self.purge.map(|it| it.index));
        let through = wanted.max().map_or(0, |index| index.0).min(settled);
        match self.wal.term(through) {
            Some(term) if through > self.wal.floor().0 => {
                self.wal.purge_prefix(through, term)?;
                Ok(true)
            }
            Some(_) | None => Ok(false),
        }
    }

    /// Writes copies of damaged entries that wait with or behind the part without space.
    ///
    /// For example, n3 lost entry 11 and has 423 and more in its full log. Only a purge makes room,
    /// the purge needs a snapshot, the snapshot needs the state after 11, and that needs the copy
    /// of 11.
    ///
    /// The copies may overtake the parts before them, except a snapshot whose purge has not been
    /// possible yet. The entries that they replace are synced and survive every such part;
    /// otherwise the core would not have requested copies.
    ///
    /// A snapshot that keeps the log ends the repair of what it covers. Its purge was carried out
    /// early, so nothing of it waits any more.
    fn repair_early(&mut self) -> Result<(), WalError> {
        let floor = LogIndex(self.wal.floor().0);
        let is_purged = |part: &&mut Persist| match &part.snapshot {
            Some(meta) => part.snapshot_keeps_log && meta.id.index <= floor,
            None => true,
        };
        for part in self.persists.iter_mut().take_while(is_purged) {
            match repair(&mut self.wal, part) {
                Err(WalError::NoSpace { .. }) => return Ok(()),
                result => result?,
            }
            self.repaired = part.id;
        }
        Ok(())
    }

    fn report(&mut self, full: bool) -> LogReport {
        let persisted = Some(self.written).filter(|written| *written > self.reported);
        self.reported = self.written;
        let (index, term) = self.wal.floor();
        LogReport {
            persisted,
            repaired: Some(self.repaired).filter(|repaired| *repaired > self.written),
            prepared_bytes: self.wal.prepared_bytes(),
            size_bytes: self.wal.size_bytes(),
            floor: EntryId {
                index: LogIndex(index),
                term: Term(term),
            },
            full: full || self.wal.runs_out_of_space(),
            sync_us: None,
        }
    }
}

impl Group {
    /// Adds the first entries that fit, and returns their number. An empty group takes at least one.
    fn take(&mut self, entries: &[Entry]) -> usize {
        let fits = |entry: &&Entry| {
            let fits = self.bytes == 0 || self.bytes + entry.bytes() <= self.bytes_max;
            if fits {
                self.bytes += entry.bytes();
            }
            fits
        };
        entries.iter().take_while(fits).count()
    }
}

fn hard_state<F: Fs>(wal: &Wal<F>) -> HardState {
    let (term, vote) = wal.hard_state();
    HardState {
        term: Term(term),
        vote: vote.map(NodeId),
    }
}

/// Writes one part to the log. After `NoSpace` it can be written again: completed steps are not
/// repeated.
fn write<F: Fs>(
    wal: &mut Wal<F>,
    persist: &mut Persist,
    group: &mut Group,
) -> Result<(), WalError> {
    if let Some(meta) = persist.snapshot.take() {
        let EntryId { index, term } = meta.id;
        if persist.snapshot_keeps_log {
            // The core hands out such a part only when the log up to the snapshot is synced.
            wal.purge_prefix(index.0, term.0)?;
        } else {
            wal.reset(index.0, term.0)?;
        }
    }
    repair(wal, persist)?;
    let Some(first) = persist.entries.first() else {
        return Ok(());
    };
    if first.index.0 <= wal.last_index() {
        wal.truncate_suffix(first.index.0)?;
    }
    loop {
        let count = group.take(&persist.entries);
        let entries: Vec<EntryRef<'_>> = persist.entries[..count].iter().map(entry_ref).collect();
        wal.append(&entries)?;
        persist.entries.drain(..count);
        if persist.entries.is_empty() {
            return Ok(());
        }
        wal.sync()?;
        group.bytes = 0;
    }
}

/// Writes copies of damaged entries that are still part of the log.
fn repair<F: Fs>(wal: &mut Wal<F>, persist: &mut Persist) -> Result<(), WalError> {
    let purged = wal.floor().0;
    let needed = persist.repaired.iter();
    let copies: Vec<EntryRef<'_>> = needed
        .filter(|entry| entry.index.0 > purged)
        .map(entry_ref)
        .collect();
    if !copies.is_empty() {
        wal.repair(&copies)?;
    }
    persist.repaired.clear();
    Ok(())
}

fn entry_ref(entry: &Entry) -> EntryRef<'_> {
    EntryRef {
        index: entry.index.0,
        term: entry.term.0,
        kind: entry.kind as u8,
        payload: &entry.payload,
        payload_crc: entry.checksum,
    }
}
