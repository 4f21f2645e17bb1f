//! A snapshot beside the log, for states that fit into memory.
//!
//! The snapshot is durable before the entries that it replaces are removed. After a crash in
//! between, loading the snapshot removes them.

use super::Wal;
use crate::dir::{SNAPSHOT, write_file_atomically};
use crate::error::{IoContext, OpenError, SnapshotError, WalError};
use crate::format::{NUMBER_MAX, Snapshot, decode_snapshot, encode_snapshot};
use crate::fs::{File, Fs};

impl<F: Fs> Wal<F> {
    /// Stores `data`, the state after entry `index` of `term`, in place of the previous snapshot,
    /// and removes the entries that it replaces. Both are durable on return.
    ///
    /// If the log holds that entry, the later entries stay. Otherwise the snapshot comes from
    /// another log: all entries are removed, and the next one is `index + 1`.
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
    /// wal.save_snapshot(index, wal.last_term(), b"5")?;
    ///
    /// assert_eq!(wal.first_index(), 3);
    /// assert_eq!(wal.load_snapshot()?.ok_or("no snapshot")?.data, "5");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`WalError::OutOfRange`] if the log was purged beyond `index` or `term` is 0, and
    /// [`WalError::NoSpace`], change nothing. After [`WalError::Io`] the log is poisoned.
    pub fn save_snapshot(&mut self, index: u64, term: u64, data: &[u8]) -> Result<(), WalError> {
        let (floor, floor_term) = self.floor();
        let is_older = index < floor || (index == floor && term != floor_term);
        if is_older || term == 0 || index.max(term) > NUMBER_MAX {
            return Err(self.out_of_range(index, Some(term)));
        }
        self.sync()?;
        let bytes = encode_snapshot(self.binding, index, term, data);
        self.check_room(bytes.len() as u64)?;
        write_file_atomically(&self.fs, &self.dir.join(SNAPSHOT), &bytes)
            .map_err(|fault| self.shared.fail(fault))?;
        self.remove_replaced(index, term)
    }

    /// Reads the snapshot of the last [`save_snapshot`](Wal::save_snapshot), if there is one.
    ///
    /// Call it right after opening the log. If a crash interrupted `save_snapshot`, this call
    /// removes the entries that the snapshot replaces. So take the positions of the log from
    /// [`first_index`](Wal::first_index) and [`last_index`](Wal::last_index) afterwards.
    ///
    /// # Errors
    /// If the file is damaged or belongs to another log, or if the file system fails.
    pub fn load_snapshot(&mut self) -> Result<Option<Snapshot>, SnapshotError> {
        let snapshot = self.read_snapshot()?;
        if let Some(snapshot) = &snapshot
            && snapshot.index > self.floor().0
        {
            self.sync()?;
            self.remove_replaced(snapshot.index, snapshot.term)?;
        }
        Ok(snapshot)
    }

    fn read_snapshot(&self) -> Result<Option<Snapshot>, OpenError> {
        let path = self.dir.join(SNAPSHOT);
        if !self.fs.exists(&path).during("look for", &path)? {
            return Ok(None);
        }
        let file = self.fs.open(&path).during("open", &path)?;
        let mut bytes = vec![0; file.len().during("measure", &path)? as usize];
        file.read_exact_at(&mut bytes, 0).during("read", &path)?;
        decode_snapshot(bytes.into(), self.binding)
            .map(Some)
            .map_err(|error| OpenError::of_block(&path, 0, self.binding, error))
    }

    /// A snapshot may use the reserve of the disk, because it frees segments.
    fn check_room(&self, needed: u64) -> Result<(), WalError> {
        let available = self.fs.available_bytes(&self.dir);
        let available = available
            .during("measure", &self.dir)
            .map_err(|fault| self.shared.fail(fault))?;
        match needed <= available {
            true => Ok(()),
            false => Err(WalError::NoSpace { needed, available }),
        }
    }

    fn remove_replaced(&mut self, index: u64, term: u64) -> Result<(), WalError> {
        match self.may_end_at(index, term) {
            true => self.purge_prefix(index, term),
            false => self.reset(index, term),
        }
    }
}
