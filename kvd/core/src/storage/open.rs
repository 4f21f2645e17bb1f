//! Recovers a node: opens the log and the snapshots of a data directory, and makes them fit
//! together.
//!
//! The store is loaded from the newest good snapshot. This is what a crash can leave in the log,
//! and what recovery does about it:
//!
//! ```text
//!  the log ...                                    recovery ...
//!  has the snapshot's last entry                  applies the entries after it again
//!  ends before that entry                         installs the snapshot: the log begins after it
//!  has another entry there, maybe uncommitted     does the same, and drops the rest of the log
//!  begins after that entry                        refuses: entries are missing, exit 65
//!  has another entry there, known as committed    refuses: these are two histories, exit 65
//! ```
//!
//! A received snapshot holds only committed state. So it can be installed without losing an
//! acknowledged write, whether or not the core had decided to do so before the crash.
//!
//! Damaged entries above the snapshot are fetched from the peers, so the log is used in spite of
//! them. The core gets a list of them, and does not vote or acknowledge as if it had them. A node
//! without peers does not start in this case. Damage at or below the snapshot does not matter: that
//! part of the log is purged.

mod damage;
mod error;
mod fill;

use std::fmt;
use std::panic::resume_unwind;
use std::path::Path;

use kvd_api::limits::StoreLimits;
use kvd_api::protocol::MemberAddress;
use kvd_api::wording::counted;
use kvd_store::store::Store;
use raft_core::{
    Configuration, Entry, EntryId, EntryKind, LogIndex, SnapshotMeta, Term, UnknownEntryKind,
};
use raft_log::{Binding, Corruption, Fs, Opened, Options, StoredEntry, Tail, Wal};

use self::damage::{Fit, fit, purge_covered, stored_from};
pub use self::error::RecoverError;
use self::fill::{Filled, Scanned, fill_cache, scan};
use crate::budget::Budget;
use crate::storage::data_dir::{log_dir, snapshot_dir};
use crate::storage::log_cache::LogCache;
use crate::storage::snapshots::{
    DamagedSnapshot, Divergence, Loaded, RECEIVED_BYTES_MAX, SnapshotDir, SnapshotDirError,
    SnapshotOptions, meta_of,
};

/// A shorter log is not worth a thread. Simulations stay below it, and so are deterministic.
const SCAN_BESIDE_FROM_BYTES: u64 = 32 << 20;

/// Options of [`recover`].
#[derive(Clone, Debug)]
pub struct RecoverOptions {
    /// The cluster and the node that the log must belong to.
    pub binding: Binding,
    /// Limits of the log. Snapshots leave the same reserve free.
    pub wal: Options,
    /// Number of snapshots that are kept.
    pub snapshots_kept: usize,
    /// The first configuration of the cluster.
    pub founding: Configuration,
    /// The members with their addresses, which are written into snapshots.
    pub members: Vec<MemberAddress>,
    /// Bytes of recent entries that are kept in memory, see
    /// [`CACHE_BYTES`](crate::storage::log_cache::CACHE_BYTES).
    pub cache_bytes: u64,
}

/// A recovered data directory, in use.
#[derive(Debug)]
pub struct Recovered<F: Fs> {
    /// The log. It holds the lock of the data directory.
    pub wal: Wal<F>,
    /// The log as the consensus core reads it.
    pub cache: LogCache,
    /// The state at the newest good snapshot. The core hands out the committed entries after it.
    pub store: Store,
    /// The snapshots.
    pub snapshots: SnapshotDir<F>,
    /// Set if the state of this replica has diverged from that of the majority: it must not be
    /// read, and has to be rebuilt from a peer.
    pub suspect: Option<Divergence>,
    /// What recovery found and did.
    pub opened: Findings,
}

/// What recovery found and did, for the log of the process.
#[derive(Debug)]
pub struct Findings {
    /// The report of the log.
    pub log: Opened,
    /// The last entry of the snapshot that was loaded.
    pub snapshot: Option<EntryId>,
    /// Whether the interrupted installation of that snapshot was finished.
    pub finished_install: bool,
    /// Newer snapshots that are damaged.
    pub damaged: Vec<DamagedSnapshot>,
    /// Newer snapshots that may belong to another log: their last entry is damaged in this one, so
    /// the two cannot be compared.
    pub undecided: Vec<EntryId>,
    /// Number of damaged entries that the snapshot covers.
    pub covered: usize,
    /// Damage above the snapshot, to be repaired from the peers.
    pub faulty: Vec<Corruption>,
}

impl Findings {
    /// All damage in the log, in order: what the snapshot covers, then what is to be repaired.
    pub fn damage(&self) -> impl Iterator<Item = &Corruption> {
        let covered = self.log.faulty.iter().take(self.covered);
        covered.map(|faulty| &faulty.corruption).chain(&self.faulty)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Opened {
            term,
            first_index,
            last_index,
            ..
        } = &self.log;
        if first_index <= last_index {
            write!(f, "entries {first_index}..={last_index}, term {term}")?
        } else {
            write!(f, "no entries, term {term}")?
        }
        if let Tail::TornDropped {
            segment,
            offset,
            bytes,
        } = &self.log.tail
        {
            let segment = segment.display();
            let bytes = counted(bytes, "unsynced byte");
            write!(f, ", {bytes} dropped at {offset} of {segment}")?;
        }
        for report in &self.log.reports {
            write!(f, ", {report}")?;
        }
        match self.snapshot {
            None => write!(f, ", no snapshot")?,
            Some(id) if self.finished_install => {
                write!(f, ", snapshot {id} installed in place of the log")?;
            }
            Some(id) => write!(f, ", snapshot {id}")?,
        }
        for snapshot in &self.damaged {
            write!(f, ", {}", snapshot.error)?;
        }
        for id in &self.undecided {
            write!(f, ", snapshot {id} may be of another log")?;
        }
        if self.covered > 0 {
            write!(
                f,
                ", {} covered by it",
                counted(self.covered, "damaged entry")
            )?;
        }
        if !self.faulty.is_empty() {
            let damaged = counted(self.faulty.len(), "damaged entry");
            write!(f, ", {damaged} to be repaired from peers")?;
        }
        Ok(())
    }
}

/// Opens the log and the snapshots below `data`, and makes them fit together.
///
/// # Errors
/// [`RecoverError`] says why this directory cannot be used; `Failure::from` gives the exit code.
pub fn recover<F: Fs>(
    fs: &F,
    data: &Path,
    options: &RecoverOptions,
) -> Result<Recovered<F>, RecoverError> {
    recover_within(fs, data, options, Budget::UNLIMITED)
}

/// As [`recover`], but fails before the state exceeds a memory budget.
pub fn recover_within<F: Fs>(
    fs: &F,
    data: &Path,
    options: &RecoverOptions,
    budget: Budget,
) -> Result<Recovered<F>, RecoverError> {
    // Opened first, because this takes the lock of the directory.
    let (mut wal, log) = Wal::open(fs, &log_dir(data), options.binding, options.wal.clone())?;
    let snapshot_options = SnapshotOptions {
        cluster: options.binding.cluster,
        members: options.members.clone(),
        keep: options.snapshots_kept,
        reserve_bytes: options.wal.reserve_bytes,
        received_bytes_max: RECEIVED_BYTES_MAX,
    };
    let snapshots = SnapshotDir::open(fs, &snapshot_dir(data), snapshot_options)?;
    snapshots.limit_memory(budget, 0);
    let (loaded, scanned) = load_and_scan(&snapshots, &wal, &log, options)?;
    let Loaded {
        newest,
        damaged,
        passed_over,
    } = loaded;
    let (snapshot, store) = match newest {
        None => (None, Store::new(StoreLimits::default())),
        Some((header, store)) => {
            let meta = meta_of(&header).map_err(|damage| SnapshotDirError::Damaged {
                file: snapshot_dir(data),
                damage,
            })?;
            (Some(meta), store)
        }
    };
    let finished_install = fit_log(&mut wal, log.commit, snapshot.as_ref(), &damaged, data)?;
    let id = snapshot.as_ref().map(|meta| meta.id);
    let covered = purge_covered(&mut wal, &log.faulty, id.unwrap_or_default())?;
    let Filled { cache, faulty } = fill_cache(&wal, &log, snapshot, scanned, options)?;
    let suspect = snapshots.divergence()?;
    Ok(Recovered {
        wal,
        cache,
        store,
        snapshots,
        suspect,
        opened: Findings {
            log,
            snapshot: id,
            finished_install,
            damaged,
            undecided: passed_over,
            covered,
            faulty,
        },
    })
}

/// Loads the newest usable snapshot, while another thread scans the log after it.
///
/// The scan is returned only if the log continues the snapshot that was loaded, and has no known
/// damage. Then recovery changes nothing in the log.
fn load_and_scan<F: Fs>(
    snapshots: &SnapshotDir<F>,
    wal: &Wal<F>,
    log: &Opened,
    options: &RecoverOptions,
) -> Result<(Loaded, Option<Scanned>), RecoverError> {
    let expected = if wal.size_bytes() >= SCAN_BESIDE_FROM_BYTES && log.faulty.is_empty() {
        snapshots.newest()?
    } else {
        None
    };
    let expected = expected.filter(|id| fit(wal, log.commit, *id) == Fit::Held);
    std::thread::scope(|scope| {
        let scanner = expected.and_then(|id| {
            let reader = wal.reader();
            let work = move || scan(&reader, &log.faulty, id.index.next(), options.cache_bytes);
            // Without a thread the caller scans.
            std::thread::Builder::new().spawn_scoped(scope, work).ok()
        });
        let loaded = snapshots.load_newest_of(|id| fit(wal, log.commit, id) != Fit::Undecided)?;
        let scanned = scanner.map(|it| it.join().unwrap_or_else(|panic| resume_unwind(panic)));
        let is_newest = loaded.damaged.is_empty();
        Ok((loaded, scanned.filter(|_| is_newest).transpose()?))
    })
}

/// Makes the log fit the snapshot, and returns whether an interrupted installation was finished.
fn fit_log<F: Fs>(
    wal: &mut Wal<F>,
    commit: u64,
    snapshot: Option<&SnapshotMeta>,
    damaged: &[DamagedSnapshot],
    data: &Path,
) -> Result<bool, RecoverError> {
    let floor = floor_of(wal);
    let id = snapshot.map(|meta| meta.id).unwrap_or_default();
    if id.index < floor.index {
        return Err(RecoverError::Gap {
            dir: snapshot_dir(data),
            snapshot: id,
            floor,
            rotten: damaged.first().map(|snapshot| snapshot.error.to_string()),
        });
    }
    if fit(wal, commit, id) == Fit::Held {
        return Ok(false);
    }
    let is_stored = id.index.0 <= wal.last_index();
    if is_stored && (id.index.0 <= commit || id.index == floor.index) {
        let stored = stored_from(wal, id.index);
        let dir = log_dir(data);
        let snapshot = id;
        return Err(RecoverError::Diverged {
            dir,
            snapshot,
            stored,
        });
    }
    // The term of the message that brought the snapshot may not have been stored yet, and a log
    // must not end in a later term than the node has seen. Storing the term without a vote is
    // right: this node has not voted in it.
    if wal.hard_state().0 < id.term.0 {
        wal.set_hard_state(id.term.0, None)?;
    }
    wal.reset(id.index.0, id.term.0)?;
    Ok(true)
}

fn floor_of<F: Fs>(wal: &Wal<F>) -> EntryId {
    let (index, term) = wal.floor();
    EntryId {
        index: LogIndex(index),
        term: Term(term),
    }
}

/// Converts stored entries into entries of the core. The payloads are shared.
///
/// # Errors
/// A newer program has written an entry of an unknown kind.
pub fn core_entries(stored: Vec<StoredEntry>) -> Result<Vec<Entry>, UnknownEntryKind> {
    stored
        .into_iter()
        .map(|stored| {
            Ok(Entry {
                index: LogIndex(stored.index),
                term: Term(stored.term),
                kind: EntryKind::try_from(stored.kind)?,
                payload: stored.payload,
                checksum: stored.payload_crc,
            })
        })
        .collect()
}
