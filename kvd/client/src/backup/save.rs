//! Saves backups in files, and checks existing files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, Read as _, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use kvd_api::limits::StoreLimits;
use kvd_api::protocol::Consistency;
use kvd_store::{SnapshotReader, Store};

use super::format::{BackupError, BackupHeader, BackupScan, BackupSummary, Front};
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
    tell: impl FnMut(Progress),
) -> Result<BackupSummary, SaveError> {
    // The file is created first: if that fails, the cluster need not produce a backup.
    let mut draft = Draft::begin(file, replace)?;
    let summary = receive(client, consistency, file, tell, |piece| {
        draft.write_all(piece).map_err(SaveError::io(file))
    })
    .await?;
    draft.finish().map(|()| summary)
}

/// Reads a backup into memory. Errors name `file`.
#[doc(hidden)]
pub fn read(mut input: impl BufRead, file: &Path) -> Result<(BackupHeader, Store), SaveError> {
    let mut front = Front::default();
    let mut snapshot = SnapshotReader::new(StoreLimits::default());
    loop {
        let piece = input.fill_buf().map_err(SaveError::io(file))?;
        if piece.is_empty() {
            break;
        }
        let fed = front.feed(piece, |state| snapshot.push(state));
        fed.map_err(SaveError::damaged(file))?;
        let bytes = piece.len();
        input.consume(bytes);
    }
    let (header, begins) = front.finish().map_err(SaveError::damaged(file))?;
    match snapshot.finish() {
        Ok((_, store)) => Ok((header, store)),
        Err(error) => Err(SaveError::damaged(file)(BackupError::Snapshot {
            begins,
            error,
        })),
    }
}

/// Receives a backup into memory. Errors name `file`.
#[doc(hidden)]
pub async fn load(
    client: &Client,
    consistency: Consistency,
    file: &Path,
    tell: impl FnMut(Progress),
) -> Result<(BackupSummary, Store), SaveError> {
    let (mut front, mut reader) = (
        Front::default(),
        SnapshotReader::new(StoreLimits::default()),
    );
    let take = |piece: &[u8]| {
        front
            .feed(piece, |state| reader.push(state))
            .map_err(SaveError::damaged(file))
    };
    let summary = receive(client, consistency, file, tell, take).await?;
    let (_, store) = reader
        .finish()
        .map_err(|error| SaveError::damaged(file)(front.snapshot_error(error)))?;
    Ok((summary, store))
}

async fn receive(
    client: &Client,
    consistency: Consistency,
    file: &Path,
    mut tell: impl FnMut(Progress),
    mut take: impl FnMut(&[u8]) -> Result<(), SaveError>,
) -> Result<BackupSummary, SaveError> {
    let (mut scan, mut bytes) = (BackupScan::default(), 0);
    let mut pieces = client.backup(consistency).await?;
    while let Some(piece) = pieces.next().await? {
        scan.push(&piece).map_err(SaveError::damaged(file))?;
        take(&piece)?;
        bytes += piece.len() as u64;
        let (keys, total) = scan.keys();
        tell(Progress {
            bytes,
            keys,
            keys_total: total.unwrap_or(0),
        });
    }
    scan.finish().map_err(SaveError::damaged(file))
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
#[doc(hidden)]
pub struct Draft {
    file: PathBuf,
    temporary: PathBuf,
    handle: File,
    replace: bool,
    unsynced: u64,
}

impl Draft {
    pub fn begin(file: &Path, replace: bool) -> Result<Draft, SaveError> {
        check_free(file, replace)?;
        check_keys_stay(file, &[]).map_err(SaveError::io(file))?;
        let file = &target_of(file).map_err(SaveError::io(file))?;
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
        let draft = Draft {
            handle: opened.map_err(SaveError::io(file))?,
            file: file.to_owned(),
            temporary,
            replace,
            unsynced: 0,
        };
        keep_owner(file, &draft.handle).map_err(SaveError::io(file))?;
        Ok(draft)
    }

    pub fn finish(self) -> Result<(), SaveError> {
        let synced = self.handle.sync_all();
        synced.map_err(SaveError::io(&self.file))?;
        check_free(&self.file, self.replace)?;
        let renamed = fs::rename(&self.temporary, &self.file);
        renamed.map_err(SaveError::io(&self.file))?;
        sync_dir_of(&self.file).map_err(SaveError::io(&self.file))
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= STEP_BYTES {
            self.unsynced = 0;
            self.handle.sync_data()?;
        }
        let written = self.handle.write(bytes)?;
        self.unsynced += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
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
