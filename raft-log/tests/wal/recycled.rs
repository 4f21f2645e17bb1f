//! An inspection that meets a purge between its two steps: the new floor is stored, and the
//! segments below it are about to become spares.

use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use raft_log::fs::{Fs, OsFile, OsLock};
use raft_log::{Depth, OsFs, inspect};

use crate::waldump::with_open_log;

/// Recycles a segment directly after it was opened, and erases this many of its bytes.
#[derive(Clone, Debug)]
struct Recycling(PathBuf, usize);

impl Fs for Recycling {
    type File = OsFile;
    type Lock = OsLock;

    fn open(&self, path: &Path) -> io::Result<OsFile> {
        let opened = OsFs.open(path)?;
        if path == self.0 {
            let file = std::fs::File::options().write(true).open(path)?;
            OsFs.remove(path)?;
            file.write_all_at(&vec![0; self.1], 0)?;
        }
        Ok(opened)
    }

    fn create_new(&self, path: &Path) -> io::Result<OsFile> {
        OsFs.create_new(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFs.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        OsFs.remove(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        OsFs.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        OsFs.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsFs.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        OsFs.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<OsLock> {
        OsFs.lock(path)
    }

    fn permissions(&self, path: &Path) -> io::Result<u32> {
        OsFs.permissions(path)
    }

    fn set_permissions(&self, path: &Path, mode: u32) -> io::Result<()> {
        OsFs.set_permissions(path, mode)
    }

    fn available_bytes(&self, dir: &Path) -> io::Result<u64> {
        OsFs.available_bytes(dir)
    }

    fn random_u64(&self) -> u64 {
        OsFs.random_u64()
    }
}

#[test]
fn segment_that_is_recycled_while_it_is_read_is_no_damage() {
    let (_temporary, dir, mut wal) = with_open_log();
    let first = inspect(&OsFs, &dir, Depth::Headers).unwrap().segments[0].clone();
    let bytes = std::fs::read(&first.file).unwrap();
    wal.purge_prefix(first.count, 4).unwrap();
    for depth in [Depth::Headers, Depth::Records] {
        // Both copies of the header, or only the first.
        for erased in [bytes.len(), 64] {
            std::fs::write(&first.file, &bytes).unwrap();
            let found = inspect(&Recycling(first.file.clone(), erased), &dir, depth).unwrap();
            assert!(!first.file.exists(), "the segment was not opened");
            assert_eq!(found.last_index, 60);
            assert!(
                found.faulty.is_empty() && found.reports.is_empty(),
                "{found:?}"
            );
        }
    }
}
