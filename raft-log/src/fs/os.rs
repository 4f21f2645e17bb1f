//! The real file system.

use std::fs::{DirBuilder, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use rustix::fs::{FallocateFlags, FlockOperation, Mode, OFlags};

use super::{File, Fs};
use crate::mmap::ReadMap;

const FILE_MODE: u32 = 0o600;
const DIR_MODE: u32 = 0o700;
/// The largest block size of common disks.
const DIRECT_BLOCK: usize = 4096;

/// The real file system.
///
/// ```
/// # use raft_log::{Binding, Options, OsFs, Wal};
/// # let (dir, binding) = (tempfile::tempdir()?, Binding { cluster: 1, node: 1 });
/// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
/// let (wal, opened) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct OsFs;

/// A file of the real file system.
#[derive(Debug)]
pub struct OsFile(std::fs::File);

/// An exclusive `flock`. The kernel releases it when the file is closed, also after `kill -9`.
#[derive(Debug)]
pub struct OsLock {
    file: std::fs::File,
}

impl Fs for OsFs {
    type File = OsFile;
    type Lock = OsLock;

    fn create_new(&self, path: &Path) -> io::Result<OsFile> {
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(true)
            .create_new(true)
            .mode(FILE_MODE);
        options.open(path).map(OsFile)
    }

    fn open(&self, path: &Path) -> io::Result<OsFile> {
        OpenOptions::new()
            .read(true)
            .write(true)
            .open(path)
            .map(OsFile)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(dir)? {
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        if dir.as_os_str().is_empty() || dir.is_dir() {
            return Ok(());
        }
        let parent = match dir.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            Some(_) | None => Path::new("."),
        };
        self.create_dir_all(parent)?;
        match DirBuilder::new().mode(DIR_MODE).create(dir) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && dir.is_dir() => {}
            Err(error) => return Err(error),
        }
        self.sync_dir(parent)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        std::fs::File::open(dir)?.sync_all()
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn lock(&self, path: &Path) -> io::Result<OsLock> {
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE);
        OsLock::take(options.open(path)?)
    }

    fn permissions(&self, path: &Path) -> io::Result<u32> {
        Ok(std::fs::metadata(path)?.permissions().mode() & 0o7777)
    }

    fn set_permissions(&self, path: &Path, mode: u32) -> io::Result<()> {
        std::fs::set_permissions(path, Permissions::from_mode(mode))
    }

    fn available_bytes(&self, dir: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(dir)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn random_u64(&self) -> u64 {
        rand::random()
    }
}

impl OsLock {
    pub(super) fn take(file: std::fs::File) -> io::Result<OsLock> {
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        Ok(OsLock { file })
    }
}

impl Drop for OsLock {
    /// Closing is not enough: a child that another thread is starting shares the descriptor until
    /// it runs its program.
    fn drop(&mut self) {
        // If this fails, closing releases the lock.
        let _ = rustix::fs::flock(&self.file, FlockOperation::Unlock);
    }
}

impl OsFile {
    pub(super) fn open_to_read(path: &Path) -> io::Result<OsFile> {
        std::fs::File::open(path).map(OsFile)
    }

    /// Opens the same file again, for reads that bypass the page cache.
    fn open_direct(&self) -> io::Result<std::fs::File> {
        let own = format!("/proc/self/fd/{}", self.0.as_raw_fd());
        let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        Ok(rustix::fs::open(own, flags, Mode::empty())?.into())
    }
}

/// Direct access needs offset, length and memory in multiples of the block size, so a few more
/// bytes around the requested ones are read.
fn read_direct(direct: &std::fs::File, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
    let begin = offset - offset % DIRECT_BLOCK as u64;
    let skipped = (offset - begin) as usize;
    let length = (skipped + bytes.len()).next_multiple_of(DIRECT_BLOCK);
    let mut memory = vec![0; length + DIRECT_BLOCK];
    let aligned = memory.as_ptr().align_offset(DIRECT_BLOCK);
    let block = &mut memory[aligned..aligned + length];
    let read = direct.read_at(block, begin)?;
    let found = read.saturating_sub(skipped).min(bytes.len());
    bytes[..found].copy_from_slice(&block[skipped..skipped + found]);
    Ok(found)
}

impl File for OsFile {
    type Map = ReadMap;

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        loop {
            match self.0.read_at(bytes, offset) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    fn read_stored_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        // A file system without direct access, such as one in memory, has no other copy than the
        // one that is read then.
        match self.open_direct() {
            Ok(direct) => read_direct(&direct, bytes, offset),
            Err(_) => self.read_at(bytes, offset),
        }
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.0.sync_all()
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        match rustix::fs::fallocate(&self.0, FallocateFlags::empty(), 0, bytes) {
            // On a file system without `fallocate`, only a write takes the space.
            Err(rustix::io::Errno::OPNOTSUPP) => crate::zeros::write(self, self.len()?..bytes),
            result => Ok(result?),
        }
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn map(&self, bytes: u64) -> io::Result<ReadMap> {
        ReadMap::new(&self.0, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_ends_even_while_its_descriptor_is_shared() {
        let dir = tempfile::tempdir().unwrap();
        let open = || std::fs::File::create(dir.path().join("lock")).unwrap();
        let shared = open();
        let lock = OsLock::take(shared.try_clone().unwrap()).unwrap();
        assert!(OsLock::take(open()).is_err());
        drop(lock);
        OsLock::take(open()).unwrap();
    }
}
