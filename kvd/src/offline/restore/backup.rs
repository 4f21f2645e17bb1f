//! Reads the backup that a new cluster starts from. It may be a snapshot of etcd.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_client::backup::{self, BackupError, BackupHeader, Front, SaveError};
use kvd_core::peers::wire::sentences;
use kvd_etcd_files::{Database, Error};
use kvd_store::Store;
use kvd_store::store::rebuild::Room;

use super::{Longest, PIECE_BYTES};
use crate::config::{Config, FoundBudget};
use crate::exit::{ExitCode, Failure};

/// Where a backup comes from.
pub(crate) struct Origin {
    pub(crate) cluster_name: String,
    pub(crate) made: SystemTime,
    /// Tells one backup from all others.
    pub(crate) description: String,
}

/// Reads a backup into a store. The data of etcd may take `memory_bytes`.
pub(crate) fn read(file: &Path, memory_bytes: u64) -> Result<(Origin, Store), Failure> {
    let unreadable = |error: io::Error| {
        if error.kind() == io::ErrorKind::NotFound {
            Failure::of(ExitCode::Usage, &error).in_file(file)
        } else {
            Failure::storage(file, &error)
        }
    };
    let damaged = |error: BackupError| {
        let code = if error.is_newer() {
            ExitCode::FormatNewer
        } else {
            ExitCode::DataDamaged
        };
        Failure::new(code, error).in_file(file)
    };
    let handle = File::open(file).map_err(unreadable)?;
    let mut reader = BufReader::with_capacity(PIECE_BYTES, handle);
    if kvd_api::etcd::is_snapshot(reader.fill_buf().map_err(unreadable)?) {
        if !file.is_file() {
            let what = "a snapshot of etcd must be a regular file, and cannot come from a pipe";
            let failure = Failure::new(ExitCode::Usage, what).in_file(file);
            return Err(failure.with_help("save it into a file first"));
        }
        return read_of_etcd(reader.get_ref(), memory_bytes).map_err(etcd_failure(file));
    }
    match backup::read(reader, file) {
        Ok((header, store)) => Ok((Origin::of(header), store)),
        Err(SaveError::Damaged { error, .. }) => Err(damaged(error)),
        Err(SaveError::Io { source, .. }) => Err(unreadable(source)),
        Err(error) => Err(Failure::new(ExitCode::DataDamaged, error)),
    }
}

fn read_of_etcd(file: &File, memory_bytes: u64) -> Result<(Origin, Store), Error> {
    // The revision jumps, which ends the history.
    let room = Room {
        data: memory_bytes,
        with_history: 0,
        history: 0,
    };
    Ok((
        Origin::of_etcd(file)?,
        Database::open_snapshot(file)?.read(room, &mut drop)?,
    ))
}

impl Origin {
    /// Reads only one end of a backup.
    pub(crate) fn read(file: &Path) -> anyhow::Result<Origin> {
        // A pipe can be read only once, and opening it waits for a writer.
        anyhow::ensure!(file.metadata()?.is_file(), "it is not a regular file");
        let (file, mut beginning, mut front) = (File::open(file)?, Vec::new(), Front::default());
        (&file)
            .take(PIECE_BYTES as u64)
            .read_to_end(&mut beginning)?;
        if kvd_api::etcd::is_snapshot(&beginning) {
            return Ok(Origin::of_etcd(&file)?);
        }
        front.push(&beginning)?;
        Ok(Origin::of(front.finish()?.0))
    }

    fn of(header: BackupHeader) -> Origin {
        let BackupHeader {
            cluster_name,
            node,
            made_unix_ms,
            keys,
            ..
        } = header;
        Origin {
            description: sentences::from_backup(keys, &cluster_name, &node, made_unix_ms),
            made: UNIX_EPOCH + Duration::from_millis(made_unix_ms),
            cluster_name,
        }
    }

    /// Such a file has neither a name of its cluster nor a time.
    fn of_etcd(file: &File) -> Result<Origin, Error> {
        let digest = hex::encode(Database::stated_digest(file)?);
        Ok(Origin {
            cluster_name: "etcd".to_owned(),
            made: file.metadata()?.modified()?.max(UNIX_EPOCH),
            description: sentences::from_etcd_snapshot(&digest),
        })
    }
}

/// The memory in which a node must hold its first state.
pub(crate) fn room(config: &Config) -> Room {
    let share = FoundBudget::find(config.memory_bytes).budget.share();
    let given = config.as_etcd.as_deref();
    let has_retention = given.is_some_and(|given| given.flags.retention.is_some());
    Room {
        data: share.data_bytes(),
        with_history: share.bytes(),
        history: kvd_api::etcd::history_bytes(
            given.and_then(|given| given.quota_bytes),
            has_retention,
        ),
    }
}

pub(crate) fn check_limits(store: &Store, config: &Config, file: &Path) -> Result<(), Failure> {
    let exceeded = Longest::of(store).beyond(config.limits.key_bytes, config.limits.value_bytes);
    let Some((key, bytes)) = exceeded.first() else {
        return Ok(());
    };
    let help = format!(
        "set limits.{key} to {bytes} on all nodes; its variable is KVD_LIMITS_{}",
        key.to_uppercase()
    );
    Err(Failure::new(
        ExitCode::Configuration,
        "the data exceeds a limit of this node",
    )
    .in_file(file)
    .with_help(help))
}

pub(crate) fn etcd_failure(file: &Path) -> impl FnOnce(Error) -> Failure {
    move |error| {
        let (code, help) = match &error {
            Error::Io(error) => return Failure::storage(file, error),
            Error::Damaged(_) => (
                ExitCode::DataDamaged,
                "start from a whole file of `etcdctl snapshot save`, or copy the keys of a running etcd with `kvctl import --from-etcd`",
            ),
            Error::Memory(_) => (
                ExitCode::Configuration,
                "give the node more memory, also in KVD_LIMITS_MEMORY_BYTES if that is set; or delete keys in etcd, and run `etcdctl compact`",
            ),
            _ => (
                ExitCode::Configuration,
                "change that in etcd, and try again; an old value goes only with `etcdctl compact`",
            ),
        };
        Failure::new(code, error).in_file(file).with_help(help)
    }
}
