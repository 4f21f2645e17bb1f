//! Why a data directory cannot be used.

use std::path::PathBuf;

use raft_core::{ConfigurationError, EntryId, LogIndex, UnknownEntryKind};
use raft_log::{Corruption, OpenError, ReadError, WalError};

use crate::storage::snapshots::SnapshotDirError;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The log could not be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// An entry is damaged, and no other node could have a copy.
    #[error("{0}; no other node has a copy")]
    Alone(Corruption),
    /// The log could not be changed.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The snapshots could not be read.
    #[error(transparent)]
    Snapshots(#[from] SnapshotDirError),
    /// Entries are missing between the newest good snapshot and the log.
    #[error("entries {} to {} are missing: {} and the log begins after {floor}{}",
        snapshot.index.next(), floor.index,
        if snapshot.index == LogIndex(0) { "there is no good snapshot".to_owned() } else { format!("the newest good snapshot ends with {snapshot}") },
        rotten.as_ref().map(|damaged| format!("; {damaged}")).unwrap_or_default())]
    Gap {
        /// The directory of the snapshots.
        dir: PathBuf,
        /// The last entry of the newest good snapshot; 0 if there is none.
        snapshot: EntryId,
        /// The entry before the first one of the log.
        floor: EntryId,
        /// The newest damaged snapshot, and what is wrong with it.
        rotten: Option<String>,
    },
    /// The newest good snapshot and the log belong to different histories.
    #[error("the snapshot ends with entry {snapshot}, but entry {stored} of the log was committed")]
    Diverged {
        /// The directory of the log.
        dir: PathBuf,
        /// The last entry of the snapshot.
        snapshot: EntryId,
        /// The entry that the log has in its place.
        stored: EntryId,
    },
    /// A stored configuration is invalid.
    #[error("the configuration in entry {index}: {error}")]
    Configuration {
        /// The entry.
        index: LogIndex,
        /// What is wrong with it.
        error: ConfigurationError,
    },
    /// A newer program has written to the log.
    #[error("the log was written by a newer program: {0}")]
    UnknownKind(#[from] UnknownEntryKind),
}
