//! Why a snapshot could not be written, read, received or sent.

use std::path::{Path, PathBuf};

use kvd_api::wording::counted;
use kvd_store::snapshot::SnapshotError;
use raft_core::{ConfigurationError, EntryId};
use raft_log::IoFault;
use raft_net::ClusterId;

use crate::budget::TooSmall;

/// Error number for a part of the medium that cannot be read.
const EIO: i32 = 5;

/// What went wrong with a snapshot file or with the directory.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotDirError {
    /// A write, sync, rename or removal failed. The state of the disk is unknown, and the process
    /// must end.
    #[error(transparent)]
    Io(IoFault),
    /// A file or the directory could not be read, perhaps only for the moment. Nothing is known to
    /// be damaged.
    #[error(transparent)]
    Read(IoFault),
    /// An earlier operation failed with [`SnapshotDirError::Io`].
    #[error("the snapshot directory is not used any more after an earlier failure")]
    Poisoned,
    /// The disk is full. Nothing is left of the unfinished snapshot, and the operation can be
    /// repeated.
    #[error("no space for a snapshot in {}", dir.display())]
    NoSpace {
        /// The directory.
        dir: PathBuf,
    },
    /// The state in a snapshot does not fit into the memory budget. The process must end.
    #[error(transparent)]
    NoMemory(TooSmall),
    /// A file differs from what was written.
    #[error("snapshot {}: {damage}", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong with it.
        damage: Damage,
    },
    /// Bytes from a peer are not a valid snapshot, or not the announced one.
    #[error("received snapshot refused: {damage}")]
    Refused {
        /// What is wrong with the bytes.
        damage: Damage,
    },
    /// A snapshot from a peer exceeds the size limit.
    #[error("received snapshot is larger than {limit} bytes")]
    TooLarge {
        /// The limit.
        limit: u64,
    },
    /// The file was written by a newer program.
    #[error("snapshot {}: {error}", file.display())]
    NewerFormat {
        /// The file.
        file: PathBuf,
        /// The version that was found.
        error: SnapshotError,
    },
    /// Another thread has removed the file, because newer snapshots replaced it.
    #[error("snapshot {} was removed meanwhile", file.display())]
    Removed {
        /// The file.
        file: PathBuf,
    },
    /// The directory is quarantined, because the state of this node differs from that of the
    /// majority. No snapshot is sent.
    #[error("the snapshots in {} are quarantined: this replica has diverged", dir.display())]
    Suspect {
        /// The directory.
        dir: PathBuf,
    },
    /// There is no snapshot of this index, or none at all.
    #[error("no snapshot of index {index} in {}", dir.display())]
    NotFound {
        /// The directory.
        dir: PathBuf,
        /// The index; 0 for any.
        index: u64,
    },
}

/// What is wrong with a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Damage {
    /// The content is not a valid snapshot.
    #[error(transparent)]
    Format(#[from] SnapshotError),
    /// The bytes have changed since they were last good.
    #[error(
        "{} with checksum {found:08x}, expected {expected_bytes} with {expected:08x}",
        counted(.found_bytes, "byte")
    )]
    Changed {
        /// Length of the file when it was last good.
        expected_bytes: u64,
        /// Checksum over the whole file at that time.
        expected: u32,
        /// Length of the file now.
        found_bytes: u64,
        /// Checksum over the whole file now.
        found: u32,
    },
    /// The medium cannot read the file.
    #[error("unreadable")]
    Unreadable,
    /// The snapshot ends with another entry than its name or its announcement says.
    #[error("it ends with entry {found}, expected {expected}")]
    OtherEntry {
        /// The expected last entry.
        expected: EntryId,
        /// The last entry that it has.
        found: EntryId,
    },
    /// The snapshot belongs to another cluster.
    #[error("it belongs to cluster {found}, expected {expected}")]
    OtherCluster {
        /// This cluster.
        expected: ClusterId,
        /// The cluster that the snapshot belongs to.
        found: ClusterId,
    },
    /// The configuration in the snapshot is invalid.
    #[error("its configuration: {0}")]
    Configuration(ConfigurationError),
    /// The snapshot has another configuration than was announced.
    #[error("it has another configuration than was announced")]
    OtherConfiguration,
}

impl SnapshotDirError {
    /// Whether the process must end, because the state of the disk is unknown or the node is too
    /// small.
    #[must_use]
    pub fn is_fatal(&self) -> bool {
        matches!(
            self,
            SnapshotDirError::Io(_) | SnapshotDirError::Poisoned | SnapshotDirError::NoMemory(_)
        )
    }

    pub(super) fn damaged(file: &Path, damage: impl Into<Damage>) -> SnapshotDirError {
        let (file, damage) = (file.to_path_buf(), damage.into());
        if let Damage::Format(
            error @ (SnapshotError::NewerVersion { .. } | SnapshotError::UnknownHash { .. }),
        ) = damage
        {
            return SnapshotDirError::NewerFormat { file, error };
        }
        SnapshotDirError::Damaged { file, damage }
    }

    /// Translates an error of reading a snapshot. A part of the medium that cannot be read counts
    /// as damage.
    pub fn read(file: &Path, source: std::io::Error) -> SnapshotDirError {
        if source.raw_os_error() == Some(EIO) {
            return SnapshotDirError::damaged(file, Damage::Unreadable);
        }
        if source.kind() == std::io::ErrorKind::NotFound {
            return SnapshotDirError::Removed {
                file: file.to_path_buf(),
            };
        }
        SnapshotDirError::Read(fault(file, "read", source))
    }
}

pub(super) fn fault(file: &Path, operation: &'static str, source: std::io::Error) -> IoFault {
    IoFault {
        file: file.to_path_buf(),
        operation,
        source,
    }
}
