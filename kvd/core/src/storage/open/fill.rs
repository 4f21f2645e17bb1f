//! Reads the log above the snapshot into the [`LogCache`], from which the consensus core starts.

use std::collections::VecDeque;

use raft_core::{
    Configuration, Entry, EntryKind, HardState, InitialState, LogIndex, NodeId, SnapshotMeta, Term,
};
use raft_log::{Corruption, FaultyEntry, Fs, Opened, Reader, Wal};

use super::damage::{Damaged, has_peers};
use super::{RecoverError, RecoverOptions, core_entries, floor_of};
use crate::storage::log_cache::LogCache;

/// The log is read in pieces of this size.
const READ_BYTES: u64 = 512 << 10;

/// The log as the core sees it, and the damage in it.
pub(super) struct Filled {
    pub(super) cache: LogCache,
    pub(super) faulty: Vec<Corruption>,
}

/// Reads the log above the snapshot: all configurations, and the newest entries, which stay in
/// memory. `scanned` has them if they were read before.
pub(super) fn fill_cache<F: Fs>(
    wal: &Wal<F>,
    log: &Opened,
    snapshot: Option<SnapshotMeta>,
    scanned: Option<Scanned>,
    options: &RecoverOptions,
) -> Result<Filled, RecoverError> {
    let applied = snapshot.as_ref().map_or(LogIndex(0), |meta| meta.id.index);
    let last = LogIndex(wal.last_index());
    let mut scanned = match scanned {
        Some(scanned) => scanned,
        None => scan(
            &wal.reader(),
            &log.faulty,
            applied.next(),
            options.cache_bytes,
        )?,
    };
    let (term, vote) = wal.hard_state();
    let (configuration, configuration_index) = match &snapshot {
        Some(meta) => (meta.configuration.clone(), meta.configuration_index),
        None => (options.founding.clone(), LogIndex(0)),
    };
    let changes = scanned.configurations.iter().map(|(_, it)| it);
    let peers = has_peers(changes.chain([&configuration]), options.binding.node);
    if let Some(first) = scanned.faulty.first().filter(|_| !peers) {
        return Err(RecoverError::Alone(first.corruption.clone()));
    }
    let initial = InitialState {
        hard_state: HardState {
            term: Term(term),
            vote: vote.map(NodeId),
        },
        configuration,
        configuration_index,
        applied,
        commit: LogIndex(log.commit).min(last).max(applied),
        configurations: scanned.configurations,
        faulty: scanned.faulty.iter().map(|it| it.entry).collect(),
    };
    let mut cache = LogCache::new(initial, floor_of(wal), snapshot, options.cache_bytes);
    let in_memory = scanned
        .recent
        .front()
        .map_or(last.next(), |entry| entry.index);
    note_terms(wal, &mut cache, in_memory);
    cache.append(scanned.recent.make_contiguous());
    let faulty = scanned.faulty.into_iter().map(|it| it.corruption);
    Ok(Filled {
        cache,
        faulty: faulty.collect(),
    })
}

/// What a pass over the log found.
#[derive(Default)]
pub(super) struct Scanned {
    configurations: Vec<(LogIndex, Configuration)>,
    /// In log order.
    faulty: Vec<Damaged>,
    /// The newest entries, as many as fit into memory. None lies before a damaged one.
    recent: VecDeque<Entry>,
    recent_bytes: u64,
}

/// Reads all entries from `first` on. `known` is the damage that was found when the log was opened.
pub(super) fn scan<F: Fs>(
    reader: &Reader<F>,
    known: &[FaultyEntry],
    first: LogIndex,
    cache_bytes: u64,
) -> Result<Scanned, RecoverError> {
    let last = LogIndex(reader.last_index());
    // An unreadable part is reported as damage here, but would raise a signal in a mapped read.
    let mut scrub = reader.scrub_from(first.0);
    let mut scanned = Scanned::default();
    let mut next = first;
    while next <= last {
        let mut intact = Vec::new();
        let looked = scrub.read(READ_BYTES, &mut intact)?;
        next = LogIndex(looked.indexes.end);
        for entry in core_entries(intact)? {
            scanned.take(entry, cache_bytes)?;
        }
        // A step ends with the first damaged entry.
        if let Some(corruption) = looked.damaged.into_iter().next() {
            scanned.skip(Damaged::new(reader, known, next.prev(), corruption)?);
        }
    }
    Ok(scanned)
}

impl Scanned {
    /// Drops the entries in memory: they must be contiguous.
    fn skip(&mut self, damaged: Damaged) {
        self.faulty.push(damaged);
        self.recent.clear();
        self.recent_bytes = 0;
    }

    fn take(&mut self, entry: Entry, cache_bytes: u64) -> Result<(), RecoverError> {
        let index = entry.index;
        if entry.kind == EntryKind::Configuration {
            let configuration = Configuration::decode(&entry.payload)
                .map_err(|error| RecoverError::Configuration { index, error })?;
            self.configurations.push((index, configuration));
        }
        self.recent_bytes += entry.bytes();
        self.recent.push_back(entry);
        while self.recent_bytes > cache_bytes {
            let Some(oldest) = self.recent.pop_front() else {
                break;
            };
            self.recent_bytes -= oldest.bytes();
        }
        Ok(())
    }
}

/// Passes the terms of the entries before `end` to the cache.
fn note_terms<F: Fs>(wal: &Wal<F>, cache: &mut LogCache, end: LogIndex) {
    for (indexes, term) in wal.terms().runs(wal.first_index()..end.0) {
        match term {
            Some(term) => cache.note_stored(LogIndex(indexes.end).prev(), Term(term)),
            None => indexes.for_each(|_| cache.note_unknown()),
        }
    }
}
