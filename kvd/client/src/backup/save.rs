//! Saves backups in files, and checks existing files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use kvd_api::protocol::Consistency;

use super::format::{BackupError, BackupScan, BackupSummary};
use crate::client::{Client, ClientError};
use crate::durable_file::{check_keys_stay, keep_owner, sync_dir_of, target_of};

/// Suffix of the name of an incomplete backup.
const TEMPORARY: &str = ".tmp";
/// The file is synced each time that this many bytes were written. One large sync at the end would
/// delay other programs that write to the same disk.
const STEP_BYTES: u64 = 8 << 20;
/// Existing files are read in pieces of this size.
const READ_BYTES: usize = 1 << 20;

/// Why a backup could not be saved or read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SaveError {
    /// The file exists and was not to be replaced.
    #[error("{} exists", .file.display())]
    Exists {
        /// The file.
        file: PathBuf,
    },
    /// The cluster did not provide the backup.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The file or the received data is not a complete backup.
    #[error("{}: {error}", .file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong.
        error: BackupError,
    },
    /// The file could not be written or read.
    #[error("{}: {source}", .file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

impl SaveError {
    fn io(file: &Path) -> impl FnOnce(io::Error) -> SaveError {
        move |source| SaveError::Io {
            file: file.to_owned(),
            source,
        }
    }

    fn damaged(file: &Path) -> impl FnOnce(BackupError) -> SaveError {
        move |error| SaveError::Damaged {
            file: file.to_owned(),
            error,
        }
    }
}

/// The progress of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The number of bytes written.
    pub bytes: u64,
    /// The number of keys written.
    pub keys: u64,
    /// The total number of keys.
    pub keys_total: u64,
}

/// Saves a backup of the cluster in a new file; with `replace`, an existing file is replaced. The
/// backup is written under a temporary name, and renamed when it is complete, checked and synced.
/// After an error, existing files are unchanged.
///
/// Blocks the thread while it writes.
///
/// # Errors
/// See [`SaveError`].
pub async fn save(
    client: &Client,
    consistency: Consistency,
    file: &Path,
    replace: bool,
    mut tell: impl FnMut(Progress),
) -> Result<BackupSummary, SaveError> {
    check_free(file, replace)?;
    check_keys_stay(file, &[]).map_err(SaveError::io(file))?;
    let file = &target_of(file).map_err(SaveError::io(file))?;
    // The file is created first: if that fails, the cluster need not produce a backup.
    let mut draft = Draft::begin(file)?;
    keep_owner(file, &draft.handle).map_err(SaveError::io(file))?;
    let mut pieces = client.backup(consistency).await?;
    while let Some(piece) = pieces.next().await? {
        draft.push(&piece)?;
        let (keys, total) = draft.scan.keys();
        tell(Progress {
            bytes: draft.bytes,
            keys,
            keys_total: total.unwrap_or(0),
        });
    }
    draft.finish(replace)
}

fn check_free(file: &Path, replace: bool) -> Result<(), SaveError> {
    let file = file.to_owned();
    match file.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(SaveError::Io { file, source }),
        Ok(found) if found.is_dir() => Err(SaveError::Io {
            file,
            source: io::ErrorKind::IsADirectory.into(),
        }),
        Ok(_) if replace => Ok(()),
        Ok(_) => Err(SaveError::Exists { file }),
    }
}

/// An incomplete backup with a temporary name. It is removed when this is dropped before `finish`.
#[derive(Debug)]
struct Draft {
    file: PathBuf,
    temporary: PathBuf,
    handle: File,
    scan: BackupScan,
    bytes: u64,
    synced: u64,
}

impl Draft {
    fn begin(file: &Path) -> Result<Draft, SaveError> {
        let mut name = file.file_name().unwrap_or_default().to_os_string();
        name.push(format!(".{}{TEMPORARY}", std::process::id()));
        let temporary = file.with_file_name(name);
        // The mode protects the data of the cluster from other users.
        let opened = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary);
        Ok(Draft {
            handle: opened.map_err(SaveError::io(file))?,
            file: file.to_owned(),
            temporary,
            scan: BackupScan::default(),
            bytes: 0,
            synced: 0,
        })
    }

    fn push(&mut self, piece: &[u8]) -> Result<(), SaveError> {
        let checked = self.scan.push(piece);
        checked.map_err(SaveError::damaged(&self.file))?;
        let written = self.handle.write_all(piece);
        written.map_err(SaveError::io(&self.file))?;
        self.bytes += piece.len() as u64;
        if self.bytes - self.synced >= STEP_BYTES {
            self.synced = self.bytes;
            let synced = self.handle.sync_data();
            synced.map_err(SaveError::io(&self.file))?;
        }
        Ok(())
    }

    fn finish(mut self, replace: bool) -> Result<BackupSummary, SaveError> {
        let summary = std::mem::take(&mut self.scan).finish();
        let summary = summary.map_err(SaveError::damaged(&self.file))?;
        let synced = self.handle.sync_all();
        synced.map_err(SaveError::io(&self.file))?;
        check_free(&self.file, replace)?;
        let renamed = fs::rename(&self.temporary, &self.file);
        renamed.map_err(SaveError::io(&self.file))?;
        sync_dir_of(&self.file).map_err(SaveError::io(&self.file))?;
        Ok(summary)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // After `finish` the temporary name does not exist any more.
        let _ = fs::remove_file(&self.temporary);
    }
}

/// Reads a backup file, checks it, and returns its contents.
///
/// # Errors
/// The file cannot be read, or is not a complete backup.
pub fn inspect(file: &Path) -> Result<BackupSummary, SaveError> {
    let mut handle = File::open(file).map_err(SaveError::io(file))?;
    let mut scan = BackupScan::default();
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let bytes = match handle.read(&mut buffer) {
            Ok(0) => return scan.finish().map_err(SaveError::damaged(file)),
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(SaveError::io(file)(error)),
        };
        let pushed = scan.push(&buffer[..bytes]);
        pushed.map_err(SaveError::damaged(file))?;
    }
}
