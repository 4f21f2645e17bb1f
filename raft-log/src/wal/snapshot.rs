//! A snapshot beside the log, for states that fit into memory.
//!
//! The snapshot is durable before the entries that it replaces are removed. After a crash in
//! between, loading the snapshot removes them.

use std::path::Path;

use super::Wal;
use crate::Binding;
use crate::dir::{SNAPSHOT, write_file_atomically};
use crate::error::{IoContext, OpenError, SnapshotError, WalError};
use crate::format::{Snapshot, decode_snapshot, encode_snapshot};
use crate::fs::{File, Fs};

impl<F: Fs> Wal<F> {
    /// Stores `data`, the state after entry `index` of this log, in place of the previous snapshot,
    /// and purges the entries up to there. Both are durable on return. The later entries stay.
    ///
    /// The call copies `data` once and blocks until it is on disk. An application with a large
    /// state writes its own files, and then calls [`purge_prefix`](Wal::purge_prefix) or
    /// [`reset`](Wal::reset).
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let dir = tempfile::tempdir()?;
    /// # let binding = Binding { cluster: 1, node: 1 };
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
    /// wal.append_payload(b"add 2")?;
    /// let index = wal.append_payload(b"add 3")?;
    /// wal.save_snapshot(index, b"5")?;
    ///
    /// assert_eq!(wal.first_index(), 3);
    /// assert_eq!(wal.load_snapshot()?.ok_or("no snapshot")?.data, "5");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`WalError::OutOfRange`] if the log does not hold that entry, and [`WalError::NoSpace`],
    /// remove nothing. After [`WalError::Io`] the log is poisoned.
    pub fn save_snapshot(&mut self, index: u64, data: &[u8]) -> Result<(), WalError> {
        self.sync()?;
        let term = self.term(index);
        let term = term.ok_or_else(|| self.out_of_range(index, None))?;
        self.install_snapshot(index, term, data)
    }

    /// As [`save_snapshot`](Wal::save_snapshot), for the snapshot of another log, which ends with
    /// entry `index` of `term`.
    ///
    /// If this log holds that entry, the later entries stay. Otherwise **all** entries are removed,
    /// and the next one is `index + 1`.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let dir = tempfile::tempdir()?;
    /// # let binding = Binding { cluster: 1, node: 1 };
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
    /// let (index, term) = (700, 3);
    /// wal.install_snapshot(index, term, b"the state of the leader")?;
    /// assert_eq!(wal.first_index(), 701);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`WalError::OutOfRange`] if the log was purged beyond `index` or `term` is 0, and
    /// [`WalError::NoSpace`], remove nothing. After [`WalError::Io`] the log is poisoned.
    pub fn install_snapshot(&mut self, index: u64, term: u64, data: &[u8]) -> Result<(), WalError> {
        if term == 0 || !self.may_become_floor(index, term) {
            return Err(self.out_of_range(index, Some(term)));
        }
        self.sync()?;
        let bytes = encode_snapshot(self.binding, index, term, data);
        self.check_room(bytes.len() as u64)?;
        write_file_atomically(&self.fs, &self.dir.join(SNAPSHOT), &bytes)
            .map_err(|fault| self.shared.fail(fault))?;
        self.remove_replaced(index, term)
    }

    /// Reads the snapshot that was saved or installed last, if there is one.
    ///
    /// Call it right after opening the log. If a crash interrupted the saving, this call
    /// removes the entries that the snapshot replaces. So take the positions of the log from
    /// [`first_index`](Wal::first_index) and [`last_index`](Wal::last_index) afterwards.
    ///
    /// # Errors
    /// If the file is damaged, belongs to another log, or lacks entries that were purged; or if the
    /// file system fails.
    pub fn load_snapshot(&mut self) -> Result<Option<Snapshot>, SnapshotError> {
        let snapshot = read_snapshot(&self.fs, &self.dir, self.binding)?;
        let (covered, purged) = (snapshot.as_ref().map_or(0, |it| it.index), self.floor().0);
        if covered < purged {
            let file = self.dir.join(SNAPSHOT);
            return Err(SnapshotError::Missing { file, purged });
        }
        if let Some(snapshot) = &snapshot
            && covered > purged
        {
            self.sync()?;
            self.remove_replaced(snapshot.index, snapshot.term)?;
        }
        Ok(snapshot)
    }

    /// A snapshot may use the reserve of the disk, because it frees segments.
    fn check_room(&self, needed: u64) -> Result<(), WalError> {
        let available = self.fs.available_bytes(&self.dir);
        let available = available
            .during("measure", &self.dir)
            .map_err(|fault| self.shared.fail(fault))?;
        if needed <= available {
            Ok(())
        } else {
            Err(WalError::NoSpace { needed, available })
        }
    }

    fn remove_replaced(&mut self, index: u64, term: u64) -> Result<(), WalError> {
        if self.may_end_at(index, term) {
            self.purge_prefix(index, term)
        } else {
            self.reset(index, term)
        }
    }
}

pub(crate) fn read_snapshot(
    fs: &impl Fs,
    dir: &Path,
    binding: Binding,
) -> Result<Option<Snapshot>, OpenError> {
    let path = dir.join(SNAPSHOT);
    if !fs.exists(&path).during("look for", &path)? {
        return Ok(None);
    }
    let file = fs.open(&path).during("open", &path)?;
    let mut bytes = vec![0; file.len().during("measure", &path)? as usize];
    file.read_exact_at(&mut bytes, 0).during("read", &path)?;
    decode_snapshot(bytes.into(), binding)
        .map(Some)
        .map_err(|error| OpenError::of_block(&path, 0, binding, error))
}
