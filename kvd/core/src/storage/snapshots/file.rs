//! Writes one snapshot file up to its final name, and reads it back.

use std::path::{Path, PathBuf};

use raft_log::fs::{File, Fs};

use super::error::{Damage, SnapshotDirError};
use super::{Name, SnapshotDir, SnapshotInfo, TEMPORARY};

/// Files are read in pieces of this size.
const READ_BYTES: usize = 1 << 20;
/// After at most this many bytes the file is synced and the free space checked again. A single sync
/// of gigabytes at the end would delay the syncs of the log.
const STEP_BYTES: u64 = 8 << 20;

/// Length and checksum of a good file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) bytes: u64,
    /// CRC over the whole file.
    pub(super) crc: u32,
}

/// An unfinished snapshot file. It is removed if this is dropped before it is complete.
#[derive(Debug)]
pub(super) struct Draft<F: Fs> {
    dir: SnapshotDir<F>,
    path: PathBuf,
    file: F::File,
    bytes: u64,
    crc: crc32fast::Hasher,
    /// Bytes of the file system that stay free.
    reserve_bytes: u64,
    /// The length up to which the file may grow before the next check.
    next_step: u64,
    named: bool,
}

impl<F: Fs> Draft<F> {
    pub(super) fn begin(
        dir: &SnapshotDir<F>,
        reserve_bytes: u64,
    ) -> Result<Draft<F>, SnapshotDirError> {
        dir.check_usable()?;
        let number = {
            let mut state = dir.state();
            state.next_temporary += 1;
            state.next_temporary
        };
        let path = dir.dir.join(format!("{number}{TEMPORARY}"));
        let room = dir.make_room(1, reserve_bytes)?;
        let file = dir
            .fs
            .create_new(&path)
            .map_err(|source| dir.fail(&path, "create", source))?;
        Ok(Draft {
            dir: dir.clone(),
            path,
            file,
            bytes: 0,
            crc: crc32fast::Hasher::new(),
            reserve_bytes,
            next_step: room.min(STEP_BYTES),
            named: false,
        })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), SnapshotDirError> {
        let len = bytes.len() as u64;
        if self.bytes + len > self.next_step {
            let synced = self.file.sync_data();
            synced.map_err(|source| self.dir.fail(&self.path, "sync", source))?;
            let room = self.dir.make_room(len, self.reserve_bytes)?;
            self.next_step = self.bytes + room.min(STEP_BYTES);
        }
        let written = self.file.write_at(bytes, self.bytes);
        written.map_err(|source| self.dir.fail(&self.path, "write", source))?;
        self.crc.update(bytes);
        self.bytes += len;
        Ok(())
    }

    /// Syncs the file, reads it back, renames it to its final name and makes that durable.
    pub(super) fn complete(mut self, name: Name) -> Result<SnapshotInfo, SnapshotDirError> {
        let known = Known {
            bytes: self.bytes,
            crc: self.crc.clone().finalize(),
        };
        let SnapshotDir { fs, dir, .. } = &self.dir;
        let synced = self.file.sync_all();
        synced.map_err(|source| self.dir.fail(&self.path, "sync", source))?;
        read_back(fs, &self.path, known)?;
        let file = name.path(dir);
        let renamed = fs.rename(&self.path, &file);
        renamed.map_err(|source| self.dir.fail(&self.path, "rename", source))?;
        self.named = true;
        self.dir.sync_names()?;
        self.dir.note_good(name, known);
        Ok(SnapshotInfo {
            id: name.id(),
            file,
            bytes: known.bytes,
        })
    }
}

impl<F: Fs> Drop for Draft<F> {
    fn drop(&mut self) {
        if !self.named {
            // If this fails, the next open removes the file.
            let _ = self.dir.fs.remove(&self.path);
        }
    }
}

/// Reads a whole file in order.
pub(super) fn read_whole<F: Fs>(
    fs: &F,
    path: &Path,
    take: impl FnMut(&[u8]) -> Result<(), SnapshotDirError>,
) -> Result<Known, SnapshotDirError> {
    read_with(fs, path, F::File::read_at, take)
}

fn read_with<F: Fs>(
    fs: &F,
    path: &Path,
    read_at: impl Fn(&F::File, &mut [u8], u64) -> std::io::Result<usize>,
    mut take: impl FnMut(&[u8]) -> Result<(), SnapshotDirError>,
) -> Result<Known, SnapshotDirError> {
    let file = fs
        .open(path)
        .map_err(|source| SnapshotDirError::read(path, source))?;
    let mut buffer = vec![0; READ_BYTES];
    let mut bytes = 0;
    let mut crc = crc32fast::Hasher::new();
    loop {
        let read = read_at(&file, &mut buffer, bytes);
        let read = read.map_err(|source| SnapshotDirError::read(path, source))?;
        if read == 0 {
            let crc = crc.finalize();
            return Ok(Known { bytes, crc });
        }
        crc.update(&buffer[..read]);
        take(&buffer[..read])?;
        bytes += read as u64;
    }
}

/// Reads a file from the disk and not from memory, and compares it with what it must be.
pub(super) fn read_back<F: Fs>(fs: &F, path: &Path, known: Known) -> Result<(), SnapshotDirError> {
    let found = read_with(fs, path, F::File::read_stored_at, |_| Ok(()))?;
    if found == known {
        return Ok(());
    }
    Err(SnapshotDirError::damaged(path, changed(known, found)))
}

pub(super) fn changed(expected: Known, found: Known) -> Damage {
    Damage::Changed {
        expected_bytes: expected.bytes,
        expected: expected.crc,
        found_bytes: found.bytes,
        found: found.crc,
    }
}
