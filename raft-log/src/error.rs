//! Errors, one type for each operation that a caller can tell apart.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use thiserror::Error;

use crate::format::{BlockError, Check, Fault};
use crate::options::{Binding, OptionsError};

/// A call to the file system that failed.
#[derive(Error)]
#[error("{operation} {}: {source}", file.display())]
pub struct IoFault {
    /// The file or directory.
    pub file: PathBuf,
    /// The operation: `write`, `sync`, `rename`...
    pub operation: &'static str,
    /// The error of the system.
    pub source: io::Error,
}

impl IoFault {
    pub(crate) fn new(file: &Path, operation: &'static str, source: io::Error) -> IoFault {
        IoFault {
            file: file.to_path_buf(),
            operation,
            source,
        }
    }
}

/// Attaches the file and the operation to an error of the file system.
pub(crate) trait IoContext<T> {
    fn during(self, operation: &'static str, file: &Path) -> Result<T, IoFault>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn during(self, operation: &'static str, file: &Path) -> Result<T, IoFault> {
        self.map_err(|source| IoFault::new(file, operation, source))
    }
}

/// Bytes that a completed sync had covered are damaged. This is never a torn write.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "corrupt: {} at offset {offset}{}: {check:?}, expected {expected:#x}, found {found:#x}",
    file.display(), self.names()
)]
pub struct Corruption {
    /// The damaged file.
    pub file: PathBuf,
    /// Where the damaged record or block begins.
    pub offset: u64,
    /// Index of the entry that is lost, if known.
    pub index: Option<u64>,
    /// Its term, if known.
    pub term: Option<u64>,
    /// The check that failed.
    pub check: Check,
    /// The correct value.
    pub expected: u64,
    /// The value that was found.
    pub found: u64,
}

impl Corruption {
    pub(crate) fn of_block(file: &Path, offset: u64, fault: Fault) -> Corruption {
        let Fault {
            check,
            expected,
            found,
        } = fault;
        Corruption {
            file: file.to_path_buf(),
            offset,
            index: None,
            term: None,
            check,
            expected,
            found,
        }
    }

    fn names(&self) -> String {
        match (self.index, self.term) {
            (Some(index), Some(term)) => format!(", entry {index} of term {term}"),
            (Some(index), None) => format!(", entry {index}"),
            (None, _) => String::new(),
        }
    }
}

/// Why a log could not be created.
#[derive(Error)]
#[non_exhaustive]
pub enum CreateError {
    /// The directory already holds a complete log, of this or of another node.
    #[error("{} holds a log already", dir.display())]
    Exists {
        /// The directory.
        dir: PathBuf,
    },
    /// Another process uses the directory.
    #[error("{} is locked by another process", dir.display())]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The options cannot work.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The disk is full.
    #[error("no space in {}", dir.display())]
    NoSpace {
        /// The directory.
        dir: PathBuf,
    },
    /// The file system failed.
    #[error(transparent)]
    Io(#[from] IoFault),
}

/// Why a log or a mirrored file could not be opened.
#[derive(Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Another process uses the directory.
    #[error("{} is locked by another process", dir.display())]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory does not hold a completely created log.
    #[error("{} holds no log", dir.display())]
    NotCreated {
        /// The directory.
        dir: PathBuf,
    },
    /// The files belong to another node or cluster.
    #[error(
        "{} belongs to node {:x} of cluster {:08x}, not to node {:x} of cluster {:08x}",
        file.display(), found.node, found.cluster, expected.node, expected.cluster
    )]
    WrongBinding {
        /// The file.
        file: PathBuf,
        /// The node and cluster that it should belong to.
        expected: Binding,
        /// The node and cluster that it belongs to.
        found: Binding,
    },
    /// A later version of this program wrote the file.
    #[error("{} has format version {found}, this program knows up to {known}", file.display())]
    NewerFormat {
        /// The file.
        file: PathBuf,
        /// Version of the file.
        found: u32,
        /// Latest version known here.
        known: u32,
    },
    /// Data that had been synced is damaged.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// A file or entries are missing.
    #[error("missing: {}, needed for entries from {index} on", file.display())]
    Missing {
        /// The file, or the directory if it is not known which file held the entries.
        file: PathBuf,
        /// First missing entry; 0 if no entry is known to be missing.
        index: u64,
    },
    /// The options cannot work.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The file system failed.
    #[error(transparent)]
    Io(#[from] IoFault),
}

impl OpenError {
    pub(crate) fn of_block(
        file: &Path,
        offset: u64,
        expected: Binding,
        error: BlockError,
    ) -> OpenError {
        let file = file.to_path_buf();
        match error {
            BlockError::Newer { found, known } => OpenError::NewerFormat { file, found, known },
            BlockError::Foreign { found } => OpenError::WrongBinding {
                file,
                expected,
                found,
            },
            BlockError::Fault(fault) => Corruption::of_block(&file, offset, fault).into(),
        }
    }
}

/// Why a snapshot could not be loaded.
#[derive(Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The file cannot be read, is damaged, or belongs to another log.
    #[error(transparent)]
    Read(#[from] OpenError),
    /// The log was purged, and no snapshot holds the purged entries.
    #[error("{} is missing or too old: the log was purged up to entry {purged}", .file.display())]
    Missing {
        /// Where the snapshot should be.
        file: PathBuf,
        /// The last entry that was purged.
        purged: u64,
    },
    /// The entries that the snapshot replaces could not be removed.
    #[error(transparent)]
    Log(#[from] WalError),
}

/// Why a change of the log was refused or failed.
#[derive(Error)]
#[non_exhaustive]
pub enum WalError {
    /// An earlier write or sync failed, so it is not known what the disk holds. The process must
    /// end.
    #[error("an earlier write or sync failed, so the log accepts no changes")]
    Poisoned,
    /// There is no room for another segment. The refusal is definite: the call changed nothing,
    /// everything else still works, and the same call succeeds once there is room again.
    #[error("no space for another segment: {needed} bytes needed, {available} available")]
    NoSpace {
        /// Bytes that were needed, including the reserve that must stay free.
        needed: u64,
        /// Bytes that were available.
        available: u64,
    },
    /// The file system failed. The log is poisoned from now on.
    #[error(transparent)]
    Io(#[from] IoFault),
    /// The entry is not the next one, or its term is lower than the one before.
    #[error("entry {index} of term {term} after entry {last_index} of term {last_term}")]
    OutOfOrder {
        /// Index of the refused entry.
        index: u64,
        /// Its term.
        term: u64,
        /// Index of the last entry.
        last_index: u64,
        /// Its term.
        last_term: u64,
    },
    /// The entry does not fit into a segment.
    #[error("entry {index} has {bytes} bytes, at most {limit} fit into a segment")]
    TooLarge {
        /// Index of the refused entry.
        index: u64,
        /// Bytes of its payload.
        bytes: u64,
        /// Maximum number of bytes in a payload.
        limit: u64,
    },
    /// The entry's payload does not match the checksum that came with it.
    #[error("payload of entry {index} has checksum {found:08x}, not {expected:08x}")]
    PayloadChecksum {
        /// Index of the refused entry.
        index: u64,
        /// Checksum that came with the entry.
        expected: u32,
        /// Checksum of the payload.
        found: u32,
    },
    /// The entry has kind 0, which is reserved.
    #[error("entry {index} has kind 0, which is reserved")]
    NoKind {
        /// Index of the refused entry.
        index: u64,
    },
    /// The index lies outside of the log, or its entry has another term.
    #[error(
        "no entry {index}{} in a log from {first_index} to {last_index}",
        .term.map_or(String::new(), |term| format!(" with term {term}"))
    )]
    OutOfRange {
        /// The index asked for.
        index: u64,
        /// The expected term.
        term: Option<u64>,
        /// First entry of the log.
        first_index: u64,
        /// Last entry of the log.
        last_index: u64,
    },
    /// The log would end with a damaged entry whose term is not known.
    #[error("the log would end with entry {index}, whose term is not known")]
    UnknownEnd {
        /// The entry.
        index: u64,
    },
    /// The term would fall, or a vote of the same term would change.
    #[error("term {term} with vote {vote:?} after term {last_term} with vote {last_vote:?}")]
    VoteChanged {
        /// Term that was to be stored.
        term: u64,
        /// Vote that was to be stored.
        vote: Option<u64>,
        /// Stored term.
        last_term: u64,
        /// Stored vote.
        last_vote: Option<u64>,
    },
}

/// Why entries could not be read.
#[derive(Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The first requested entry was purged or replaced by a snapshot.
    #[error("purged from the log, which begins at {first_index}")]
    Compacted {
        /// First entry of the log.
        first_index: u64,
    },
    /// The range ends after the last synced entry.
    #[error("not in the log, which ends at {last_index}")]
    Unavailable {
        /// Last synced entry.
        last_index: u64,
    },
    /// An entry was damaged after it was written.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// The file system failed.
    #[error(transparent)]
    Io(#[from] IoFault),
}

/// Why a mirrored file could not be created or written.
#[derive(Error)]
#[non_exhaustive]
pub enum MirroredFileError {
    /// The file exists already.
    #[error("{} exists already", file.display())]
    Exists {
        /// The file.
        file: PathBuf,
    },
    /// The content is too long.
    #[error(
        "{bytes} bytes, at most {} fit",
        crate::format::MIRRORED_CONTENT_BYTES_MAX
    )]
    TooLarge {
        /// Bytes of the content.
        bytes: usize,
    },
    /// An earlier write or sync failed, so it is not known what the disk holds. The process must
    /// end.
    #[error("an earlier write or sync of {} failed, so it accepts no changes", file.display())]
    Poisoned {
        /// The file.
        file: PathBuf,
    },
    /// The file system failed.
    #[error(transparent)]
    Io(#[from] IoFault),
}

/// A `main` that returns an error prints it with `Debug`, so that gives the sentence too.
macro_rules! debug_as_display {
    ($($error:ty),*) => {$(
        impl fmt::Debug for $error {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}

debug_as_display!(
    CreateError,
    crate::GroupError,
    IoFault,
    MirroredFileError,
    OpenError,
    OptionsError,
    ReadError,
    SnapshotError,
    WalError
);
