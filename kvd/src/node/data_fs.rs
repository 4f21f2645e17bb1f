//! The file system of a running node, which refuses to work on another data directory.
//!
//! A node names its files by paths. If a volume is mounted over the directory, those paths lead to
//! the files of another node, and a purge would remove them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvd_core::storage::identity::IdentityError;
use raft_log::fs::{Fs, OsFile, OsFs, OsLock};

use crate::offline::held_dir::HeldDir;

#[derive(Clone, Debug)]
pub(crate) struct DataFs {
    data: PathBuf,
    held: Arc<HeldDir>,
}

#[derive(Debug, thiserror::Error)]
#[error("another directory has taken the place of the data directory")]
struct Replaced;

impl DataFs {
    /// Remembers the directory to which this path leads.
    pub(crate) fn of(data: &Path) -> Result<DataFs, IdentityError> {
        let data = data.to_owned();
        match HeldDir::open(&data).map(Arc::new) {
            Ok(held) => Ok(DataFs { data, held }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(IdentityError::Missing { dir: data })
            }
            Err(source) => Err(IdentityError::Io { file: data, source }),
        }
    }

    /// The path of the directory, for reading and for messages.
    pub(crate) fn path(&self) -> &Path {
        &self.data
    }

    /// The path of the directory, directly before a write. One that leads nowhere passes, so that
    /// each write fails in its own way.
    pub(crate) fn checked_path(&self) -> io::Result<&Path> {
        if !self.held.is_at(&self.data)? && self.data.try_exists()? {
            return Err(io::Error::other(Replaced));
        }
        Ok(&self.data)
    }

    /// Whether a call was refused because the path leads to another directory.
    pub(crate) fn is_replaced(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|it| it.is::<Replaced>())
    }

    fn checked(&self) -> io::Result<OsFs> {
        self.checked_path().map(|_| OsFs)
    }
}

impl Fs for DataFs {
    type File = OsFile;
    type Lock = OsLock;

    fn create_new(&self, path: &Path) -> io::Result<OsFile> {
        self.checked()?.create_new(path)
    }

    fn open(&self, path: &Path) -> io::Result<OsFile> {
        self.checked()?.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.checked()?.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.checked()?.remove(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.checked()?.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.checked()?.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.checked()?.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.checked()?.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<OsLock> {
        self.checked()?.lock(path)
    }

    fn permissions(&self, path: &Path) -> io::Result<u32> {
        self.checked()?.permissions(path)
    }

    fn set_permissions(&self, path: &Path, mode: u32) -> io::Result<()> {
        self.checked()?.set_permissions(path, mode)
    }

    fn available_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.checked()?.available_bytes(dir)
    }

    fn random_u64(&self) -> u64 {
        OsFs.random_u64()
    }
}
