//! Maps the errors of the lower layers to exit codes and advice.
//!
//! The errors of `kvd-core` are not exhaustive. A lint reports a variant that has no arm here.

use kvd_api::DecodeError;
use kvd_client::bootstrap::BootstrapError;
use kvd_client::bundle::BundleError;
use kvd_client::node_dir::NodeDirError;
use nix::errno::Errno;
use raft_log::{
    Corruption, CreateError, IoFault, MirroredFileError, OpenError, ReadError, WalError,
};
use raft_net::{BindError, CredentialError};

use super::{ExitCode, Failure};
use crate::config::ConfigError;
use crate::config::TooSmall;
use kvd_core::peers::lineage::{Incarnation, Lacks, Refused};
use kvd_core::storage::identity::IdentityError;
use kvd_core::storage::open::RecoverError;
use kvd_core::storage::snapshots::SnapshotDirError;

/// Advice for damage that a node cannot repair by itself.
const REPLACE: &str = "keep the directory for inspection, and replace this node under a new id";

impl Failure {
    fn fault(fault: &IoFault) -> Failure {
        let mut failure = Failure::storage(&fault.file, &fault.source);
        failure.what = fault.to_string();
        failure
    }

    fn corrupt(corruption: &Corruption) -> Failure {
        Failure {
            offset: Some(corruption.offset),
            index: corruption.index,
            ..Failure::new(ExitCode::DataDamaged, corruption).in_file(&corruption.file)
        }
        .with_help(
            "the data was synced and has changed since; replace this node under a new id, \
             and keep the directory for inspection",
        )
    }

    /// The data directory of the node `name` may no longer take part: the member `by` knows
    /// something of this node that the directory lacks.
    #[must_use]
    pub fn of_refused(name: &str, refused: &Refused, by: &str) -> Failure {
        let what = format!("{by} refuses this node: {}", refused.why);
        let help = if refused.why == Lacks::Start(Incarnation::LEFT_BEHIND) {
            "it stays refused. To use this machine again, move its data directory away and make a \
             new node: kvctl member add NEW=ADDR. If the recovery was a mistake, \
             stop the recovered nodes and run: kvd recover readmit DIR"
                .to_owned()
        } else if refused.why == Lacks::Start(Incarnation::SECOND_DIRECTORY) {
            format!(
                "it stays refused, and {name} goes on with its other directory. To practise with \
                 the data, restore a backup: kvd restore"
            )
        } else {
            format!(
                "it may have forgotten votes and acknowledged writes, so it stays refused; put a \
                 new node in its place: kvctl member replace {name} NEW=ADDR"
            )
        };
        Failure::new(ExitCode::NoIdentity, what).with_help(help)
    }

    /// The failure of this process when a peer refuses it. Usually there is none, because the peer
    /// may be wrong or not up to date. But a directory that is older than one the peer has seen
    /// stays older. A removed node keeps running and reports that.
    #[must_use]
    pub fn of_refusal(peer: u64, refusal: &raft_net::Refusal) -> Option<Failure> {
        use raft_net::Refusal as R;
        let help = match refusal {
            R::StaleIncarnation { .. } => {
                "this data directory is a copy or was restored: replace the node under a new id"
            }
            // One misled peer must not stop a healthy node.
            R::WrongCluster
            | R::WrongEpoch
            | R::UnknownMember
            | R::Removed
            | R::WrongVersion
            | R::WrongRole
            | R::WrongIdentity
            | R::Denied
            | R::TooManyConnections => return None,
        };
        let what = format!("node {peer:016x} refuses this node: {refusal}");
        Some(Failure::new(ExitCode::NoIdentity, what).with_help(help))
    }
}

impl From<&ConfigError> for Failure {
    fn from(error: &ConfigError) -> Self {
        let failure = Failure::of(ExitCode::Configuration, error);
        match error {
            ConfigError::Unreadable { file, .. } => failure.in_file(file),
            ConfigError::Invalid(invalid) => Failure {
                file: invalid.file.clone(),
                ..failure
            },
        }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Failure::from(&error)
    }
}

/// What to do about a file or directory whose `mode` is too wide.
fn permissions_help(private: &str, mode: u32) -> String {
    let help = format!("chmod {private} it, and check who may have read it");
    if raft_net::Access::Group.allows(mode) {
        format!("{help}; or set node.access = \"group\" if its group is meant to have access")
    } else {
        format!("{help}; on a share without Unix modes, set KVD_NODE_ACCESS=any")
    }
}

impl From<CredentialError> for Failure {
    fn from(error: CredentialError) -> Self {
        if let CredentialError::WidePermissions { path, mode } = &error {
            let failure = Failure::new(ExitCode::Permissions, &error).in_file(path);
            return failure.with_help(permissions_help("600", *mode));
        }
        let failure = Failure::new(ExitCode::Configuration, &error);
        if let CredentialError::Expired { .. } = &error {
            let help = "copy node.pem to where ca.key lies, kvctl cert renew --file node.pem, \
                        and copy it back";
            return failure.with_help(help);
        }
        match &error {
            CredentialError::Missing { path } => failure.in_file(path),
            CredentialError::Unreadable { path, os_error, .. } => Failure {
                source: os_error.map(Errno::from_raw),
                ..failure.in_file(path)
            },
            _ => failure,
        }
    }
}

impl From<BootstrapError> for Failure {
    fn from(error: BootstrapError) -> Failure {
        match &error {
            BootstrapError::Name { .. }
            | BootstrapError::Address { .. }
            | BootstrapError::Http { .. }
            | BootstrapError::Extra { .. }
            | BootstrapError::Repeated { .. } => Failure::new(ExitCode::Usage, error),
            BootstrapError::NotEmpty { .. } => Failure::new(ExitCode::Usage, error)
                .with_help("the keys of a cluster are never overwritten: choose another --dir"),
            BootstrapError::Io { file, source } => Failure::storage(file, source),
            _ => Failure::of(ExitCode::CannotStart, &error),
        }
    }
}

impl From<BundleError> for Failure {
    fn from(error: BundleError) -> Self {
        let code = match &error {
            BundleError::Permissions { mode, .. } if raft_net::Access::Group.allows(*mode) => {
                return Failure::new(ExitCode::Permissions, &error).with_help("kvd join takes it with KVD_NODE_ACCESS=group, if its group is meant to have access");
            }
            BundleError::Permissions { .. } => ExitCode::Permissions,
            BundleError::Newer { .. } => ExitCode::FormatNewer,
            _ => ExitCode::Configuration,
        };
        Failure::of(code, &error)
    }
}

impl From<NodeDirError> for Failure {
    fn from(error: NodeDirError) -> Self {
        Failure::of(ExitCode::Configuration, &error)
            .with_help("give the path of the data directory that you mean")
    }
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Self {
        let plain = |code| Failure::of(code, &error);
        match &error {
            OpenError::Locked { dir } => plain(ExitCode::DirectoryInUse).in_file(dir),
            OpenError::NotCreated { dir } => plain(ExitCode::NoIdentity).in_file(dir),
            OpenError::WrongBinding { file, .. } => plain(ExitCode::NoIdentity).in_file(file),
            OpenError::NewerFormat { file, .. } => plain(ExitCode::FormatNewer).in_file(file),
            OpenError::Corrupt(corruption) => Failure::corrupt(corruption),
            OpenError::Missing { file, index } => Failure {
                index: Some(*index).filter(|index| *index != 0),
                ..plain(ExitCode::DataDamaged).in_file(file)
            },
            OpenError::Options(_) => plain(ExitCode::Configuration),
            OpenError::Io(fault) => Failure::fault(fault),
            _ => plain(ExitCode::StorageIo),
        }
    }
}

impl From<CreateError> for Failure {
    fn from(error: CreateError) -> Self {
        let plain = |code| Failure::of(code, &error);
        match &error {
            CreateError::Exists { dir } => plain(ExitCode::NoIdentity).in_file(dir),
            CreateError::Locked { dir } => plain(ExitCode::DirectoryInUse).in_file(dir),
            CreateError::Options(_) => plain(ExitCode::Configuration),
            CreateError::NoSpace { dir } => plain(ExitCode::StorageIo).in_file(dir),
            CreateError::Io(fault) => Failure::fault(fault),
            _ => plain(ExitCode::StorageIo),
        }
    }
}

impl From<WalError> for Failure {
    fn from(error: WalError) -> Self {
        if let WalError::Io(fault) = &error {
            return Failure::fault(fault);
        }
        // In every other case, a storage call could not do what the protocol needs, and the process
        // cannot go on.
        Failure::new(ExitCode::StorageIo, &error)
    }
}

#[warn(clippy::wildcard_enum_match_arm)]
impl From<IdentityError> for Failure {
    fn from(error: IdentityError) -> Self {
        let plain = |code| Failure::of(code, &error);
        match error {
            IdentityError::Missing { ref dir } => {
                plain(ExitCode::NoIdentity).in_file(dir).with_help(
                    "did this node run before? Then its data is elsewhere or lost: mount its disk, \
                     or put a new node in its place with kvctl member replace. A new node is made \
                     once, by kvd join BUNDLE",
                )
            }
            IdentityError::Exists { ref dir } => plain(ExitCode::NoIdentity)
                .in_file(dir)
                .with_help("a new node needs a new bundle, and an empty directory"),
            IdentityError::InUse { ref dir } => plain(ExitCode::DirectoryInUse).in_file(dir),
            IdentityError::Foreign { ref file, .. } => plain(ExitCode::NoIdentity).in_file(file),
            IdentityError::WidePermissions { ref dir, mode } => plain(ExitCode::Permissions)
                .in_file(dir)
                .with_help(permissions_help("700", mode)),
            IdentityError::Record { ref file, reason } => {
                let newer = matches!(reason, DecodeError::NewerVersion { .. });
                let code = if newer {
                    ExitCode::FormatNewer
                } else {
                    ExitCode::DataDamaged
                };
                plain(code).in_file(file)
            }
            IdentityError::Open(error) => error.into(),
            IdentityError::Write(MirroredFileError::Io(ref fault)) => Failure::fault(fault),
            IdentityError::Write(_) => plain(ExitCode::StorageIo),
            IdentityError::Io {
                ref file,
                ref source,
            } => Failure::storage(file, source),
            _ => plain(ExitCode::StorageIo),
        }
    }
}

impl From<BindError> for Failure {
    fn from(error: BindError) -> Self {
        let code = match &error {
            BindError::Tls { .. } | BindError::Identity { .. } => ExitCode::Configuration,
            _ => ExitCode::CannotStart,
        };
        Failure::new(code, format!("cannot start: {error}")).caused_by(&error)
    }
}

#[warn(clippy::wildcard_enum_match_arm)]
impl From<RecoverError> for Failure {
    fn from(error: RecoverError) -> Failure {
        let what = error.to_string();
        let damaged = || Failure::new(ExitCode::DataDamaged, &what).with_help(REPLACE);
        match error {
            RecoverError::Open(error) => error.into(),
            RecoverError::Alone(corruption) => Failure {
                what,
                ..OpenError::Corrupt(corruption).into()
            },
            RecoverError::Wal(error) => error.into(),
            RecoverError::Read(ReadError::Corrupt(corruption)) => {
                OpenError::Corrupt(corruption).into()
            }
            RecoverError::Read(ReadError::Io(fault)) => OpenError::Io(fault).into(),
            RecoverError::Read(_) => damaged(),
            RecoverError::Snapshots(error) => Failure::from(&error),
            RecoverError::Gap { dir, snapshot, .. } => Failure {
                index: Some(snapshot.index.next().0),
                ..damaged().in_file(dir)
            },
            RecoverError::Diverged { dir, snapshot, .. } => Failure {
                index: Some(snapshot.index.0),
                ..damaged().in_file(dir)
            },
            RecoverError::Configuration { index, .. } => Failure {
                index: Some(index.0),
                ..damaged()
            },
            RecoverError::UnknownKind(_) => Failure::new(ExitCode::FormatNewer, what),
            _ => Failure::new(ExitCode::StorageIo, what),
        }
    }
}

impl From<TooSmall> for Failure {
    fn from(error: TooSmall) -> Failure {
        Failure::new(ExitCode::Configuration, error).with_help(
            "raise limits.memory_bytes, or the memory of the control group or the machine, and \
             start the node again; its data is intact",
        )
    }
}

#[warn(clippy::wildcard_enum_match_arm)]
impl From<&SnapshotDirError> for Failure {
    fn from(error: &SnapshotDirError) -> Failure {
        let plain = |code| Failure::of(code, error);
        match error {
            SnapshotDirError::Io(fault) | SnapshotDirError::Read(fault) => Failure::fault(fault),
            SnapshotDirError::NoSpace { dir } => plain(ExitCode::StorageIo).in_file(dir),
            SnapshotDirError::NoMemory(error) => Failure::from(*error),
            SnapshotDirError::Poisoned => plain(ExitCode::StorageIo),
            SnapshotDirError::Damaged { file, .. } | SnapshotDirError::Removed { file } => {
                plain(ExitCode::DataDamaged).in_file(file)
            }
            SnapshotDirError::NewerFormat { file, .. } => {
                plain(ExitCode::FormatNewer).in_file(file)
            }
            SnapshotDirError::NotFound { dir, .. } | SnapshotDirError::Suspect { dir } => {
                plain(ExitCode::DataDamaged).in_file(dir)
            }
            SnapshotDirError::Refused { .. } | SnapshotDirError::TooLarge { .. } => {
                plain(ExitCode::DataDamaged)
            }
            _ => plain(ExitCode::StorageIo),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use kvd_core::storage::snapshots::Damage;
    use kvd_store::SnapshotError;
    use raft_core::{EntryId, LogIndex, Term, UnknownEntryKind};

    use super::*;

    fn file() -> PathBuf {
        "/d/file".into()
    }

    fn failed_sync() -> IoFault {
        IoFault {
            file: file(),
            operation: "sync",
            source: std::io::Error::other("a bad sector"),
        }
    }

    #[test]
    fn damage_that_a_recovery_finds_is_named_with_its_place() {
        let id = |index| EntryId {
            index: LogIndex(index),
            term: Term(1),
        };
        let gap = RecoverError::Gap {
            dir: file(),
            snapshot: id(0),
            floor: id(10),
            rotten: None,
        };
        let diverged = RecoverError::Diverged {
            dir: file(),
            snapshot: id(20),
            stored: id(20),
        };
        let alone = RecoverError::Alone(Corruption {
            file: file(),
            offset: 4096,
            index: Some(12),
            term: None,
            check: raft_log::Check::Magic,
            expected: 1,
            found: 2,
        });
        for (error, index, offset) in [
            (gap, 1, None),
            (diverged, 20, None),
            (alone, 12, Some(4096)),
        ] {
            let failure = Failure::from(error);
            assert_eq!(failure.code, ExitCode::DataDamaged);
            assert_eq!(failure.file, Some(file()));
            assert_eq!((failure.index, failure.offset), (Some(index), offset));
        }
    }

    #[test]
    fn errors_of_the_log_map_to_their_codes() {
        let newer = Failure::from(RecoverError::UnknownKind(UnknownEntryKind(77)));
        assert_eq!(newer.code, ExitCode::FormatNewer);
        assert!(newer.what.contains("77"), "{newer}");
        let locked = RecoverError::Open(OpenError::Locked { dir: file() });
        assert_eq!(Failure::from(locked).code, ExitCode::DirectoryInUse);
        let failed = Failure::from(WalError::Io(failed_sync()));
        assert_eq!(
            (failed.code, failed.file),
            (ExitCode::StorageIo, Some(file()))
        );
    }

    #[test]
    fn errors_of_snapshots_map_to_their_codes() {
        let code = |error: SnapshotDirError| Failure::from(&error).code;
        let damaged = SnapshotDirError::Damaged {
            file: file(),
            damage: Damage::Unreadable,
        };
        assert_eq!(code(damaged), ExitCode::DataDamaged);
        let newer = SnapshotDirError::NewerFormat {
            file: file(),
            error: SnapshotError::NewerVersion { found: 9, known: 1 },
        };
        assert_eq!(code(newer), ExitCode::FormatNewer);
        assert_eq!(
            code(SnapshotDirError::Io(failed_sync())),
            ExitCode::StorageIo
        );
    }

    #[test]
    fn errors_of_a_directory_map_to_their_codes() {
        let dir = PathBuf::from("/d");
        let code = |error: IdentityError| Failure::from(error).code;
        assert_eq!(
            code(IdentityError::Missing { dir: dir.clone() }),
            ExitCode::NoIdentity
        );
        assert_eq!(
            code(IdentityError::Exists { dir: dir.clone() }),
            ExitCode::NoIdentity
        );
        let wide = IdentityError::WidePermissions {
            dir: dir.clone(),
            mode: 0o755,
        };
        assert_eq!(code(wide), ExitCode::Permissions);
        let locked = OpenError::Locked { dir: dir.clone() };
        assert_eq!(Failure::from(locked).code, ExitCode::DirectoryInUse);
        let newer = OpenError::NewerFormat {
            file: dir.clone(),
            found: 9,
            known: 1,
        };
        assert_eq!(code(IdentityError::Open(newer)), ExitCode::FormatNewer);
        let full = CreateError::NoSpace { dir };
        assert_eq!(Failure::from(full).code, ExitCode::StorageIo);
    }

    #[test]
    fn only_a_stale_directory_or_a_removed_node_stops_a_node() {
        use raft_net::Refusal as R;
        let stale = R::StaleIncarnation { seen: (3, 4) };
        assert_eq!(
            Failure::of_refusal(1, &stale).map(|f| f.code),
            Some(ExitCode::NoIdentity)
        );
        assert_eq!(Failure::of_refusal(1, &R::Removed), None);
        assert_eq!(Failure::of_refusal(1, &R::WrongCluster), None);
        assert_eq!(Failure::of_refusal(1, &R::UnknownMember), None);
    }
}
