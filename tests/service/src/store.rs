//! The disk: `raft-log` as the [`Storage`] of `raft-core`.

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use raft_core::{
    Configuration, Entry, EntryId, HardState, InitialState, LogIndex, NodeId, Persist,
    SnapshotMeta, Storage, StorageError, Term,
};
use raft_log::{Binding, Fs, Options, ReadError, Wal};

use crate::{MEMBERS, Result};

/// Term, vote, entries and the newest snapshot of one member.
pub struct Store<F: Fs> {
    wal: Wal<F>,
    /// The last entry that the snapshot includes, and the encoded state.
    pub snapshot: Option<(EntryId, Bytes)>,
}

impl<F: Fs> Store<F> {
    /// Opens the log in `dir`, or creates it at the first start.
    pub fn open(fs: &F, dir: &Path, binding: Binding) -> Result<Store<F>> {
        let options = Options {
            segment_bytes: 32 << 10, // Enough for the few entries between two snapshots.
            ..Options::default()
        };
        let (mut wal, opened) = Wal::open_or_create(fs, dir, binding, options)?;
        if let Some(faulty) = opened.faulty.first() {
            return Err(faulty.corruption.clone().into());
        }
        let snapshot = wal.load_snapshot()?.map(|snapshot| {
            let (index, term) = (LogIndex(snapshot.index), Term(snapshot.term));
            (EntryId { index, term }, snapshot.data)
        });
        Ok(Store { wal, snapshot })
    }

    /// Writes what the node asks for, durable on return. `received` is the data of its snapshot.
    pub fn persist(&mut self, persist: &Persist, received: Option<Bytes>) -> Result<()> {
        if persist.snapshot_keeps_log || !persist.repaired.is_empty() {
            return Err("the log is damaged, and this example does not repair it".into());
        }
        if let Some(HardState { term, vote }) = persist.hard_state {
            self.wal.set_hard_state(term.0, vote.map(|id| id.0))?;
        }
        if let Some(meta) = &persist.snapshot {
            let (id, data) = (meta.id, received.ok_or("a snapshot came without data")?);
            self.wal.install_snapshot(id.index.0, id.term.0, &data)?;
            self.wal.truncate_suffix(id.index.0 + 1)?; // It replaces the whole log.
            self.snapshot = Some((id, data));
        }
        if let Some(first) = persist.entries.first() {
            self.wal.truncate_suffix(first.index.0)?; // Entries that the leader does not have.
        }
        for entry in &persist.entries {
            let (index, term, kind) = (entry.index.0, entry.term.0, entry.kind as u8);
            self.wal.append_entry(index, term, kind, &entry.payload)?;
        }
        Ok(self.wal.sync()?)
    }

    /// Stores the state after entry `id`, and purges the log up to there.
    pub fn save_snapshot(&mut self, id: EntryId, data: Bytes) -> Result<()> {
        self.wal.save_snapshot(id.index.0, &data)?;
        self.snapshot = Some((id, data));
        Ok(())
    }
}

impl<F: Fs> Storage for Store<F> {
    fn initial_state(&self) -> InitialState {
        let (term, vote) = self.wal.hard_state();
        let applied = self.snapshot.as_ref().map_or(LogIndex(0), |it| it.0.index);
        InitialState {
            hard_state: HardState {
                term: Term(term),
                vote: vote.map(NodeId),
            },
            configuration: Configuration::new(MEMBERS.map(NodeId)),
            applied,
            commit: applied, // The leader tells the rest, and those entries are applied again.
            ..InitialState::default()
        }
    }

    fn first_index(&self) -> LogIndex {
        LogIndex(self.wal.first_index())
    }

    fn last_index(&self) -> LogIndex {
        LogIndex(self.wal.last_index())
    }

    fn term(&self, index: LogIndex) -> std::result::Result<Term, StorageError> {
        match self.wal.term(index.0) {
            Some(term) => Ok(Term(term)),
            None if index < self.first_index() => Err(StorageError::Compacted),
            None => Err(StorageError::Unavailable),
        }
    }

    fn entries(
        &self,
        range: Range<LogIndex>,
        max_bytes: u64,
        into: &mut Vec<Entry>,
    ) -> std::result::Result<(), StorageError> {
        let stored = match self
            .wal
            .reader()
            .entries(range.start.0..range.end.0, max_bytes)
        {
            Ok(stored) => stored,
            Err(ReadError::Compacted { .. }) => return Err(StorageError::Compacted),
            Err(ReadError::Unavailable { .. }) => return Err(StorageError::Unavailable),
            Err(_) => return Err(StorageError::Faulty),
        };
        into.extend(stored.into_iter().map(|entry| Entry {
            index: LogIndex(entry.index),
            term: Term(entry.term),
            kind: entry.kind.try_into().expect("written by this program"),
            payload: entry.payload,
            checksum: 0, // As proposed. The log has verified its own checksum.
        }));
        Ok(())
    }

    fn snapshot(&self) -> Option<SnapshotMeta> {
        self.snapshot.as_ref().map(|(id, _)| SnapshotMeta {
            id: *id,
            configuration: Configuration::new(MEMBERS.map(NodeId)),
            configuration_index: LogIndex(0),
        })
    }
}
