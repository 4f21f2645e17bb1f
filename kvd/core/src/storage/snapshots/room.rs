//! The disk space that snapshots need, and how they get it on a disk that is nearly full.
//!
//! The log leaves room for the next snapshot. Older snapshots count as such room, because they are
//! removed when a new one does not fit beside them. See `docs/dev/design/008`.

use std::path::Path;

use kvd_store::snapshot::{SnapshotContext, SnapshotWriter};
use kvd_store::store::Store;
use raft_core::LogIndex;
use raft_log::fs::{File, Fs};

use super::error::fault;
use super::{SnapshotDir, SnapshotDirError, TEMPORARY};

/// Bytes that stay free even when a snapshot uses the reserve, for directories and small files.
const LAST_BYTES: u64 = 64 << 10;

impl<F: Fs> SnapshotDir<F> {
    /// Takes the size that a snapshot of the present state would have, and the floor of the log.
    ///
    /// A received snapshot at the floor has been installed, so it replaces the older ones.
    pub fn note_state(&self, snapshot_bytes: u64, floor: LogIndex) {
        let mut state = self.state();
        state.next_bytes = snapshot_bytes;
        state.horizon = state.horizon.max(floor.0);
    }

    /// The free space that the next snapshot needs, beyond what has been written of it and what
    /// older snapshots would make room for.
    pub fn headroom_bytes(&self) -> u64 {
        let next_bytes = self.state().next_bytes + LAST_BYTES;
        // If the directory cannot be read, the next snapshot reports that.
        let at_hand = self
            .drafted_bytes()
            .and_then(|it| Ok(it + self.older_bytes()?));
        next_bytes.saturating_sub(at_hand.unwrap_or(0))
    }

    /// The free space that a snapshot leaves if it is written to make room. That is the reserve,
    /// unless the snapshot fits only without it.
    ///
    /// # Errors
    /// It does not fit at all. An attempt would only fill the disk for a while.
    pub(super) fn reserve_to_make_room(
        &self,
        view: &Store,
        context: &SnapshotContext,
    ) -> Result<u64, SnapshotDirError> {
        let reserve_bytes = self.options.reserve_bytes;
        let last_bytes = LAST_BYTES.min(reserve_bytes);
        let room = self.available_bytes()? + self.older_bytes()?;
        if room >= reserve_bytes.saturating_add(view.snapshot_bytes().saturating_mul(2)) {
            return Ok(reserve_bytes);
        }
        let mut left = room.saturating_sub(last_bytes);
        for block in SnapshotWriter::new(view.clone(), context.clone()) {
            let rest = left.checked_sub(block.len() as u64);
            left = rest.ok_or_else(|| self.no_space())?;
        }
        Ok(last_bytes)
    }

    /// The bytes that can be written while `reserve_bytes` stay free; at least `bytes`. Removes the
    /// older snapshots if that is needed.
    pub(super) fn make_room(
        &self,
        bytes: u64,
        reserve_bytes: u64,
    ) -> Result<u64, SnapshotDirError> {
        let mut room = self.available_bytes()?.saturating_sub(reserve_bytes);
        if room < bytes && self.older_bytes()? > 0 {
            self.prune_to(1)?;
            room = self.available_bytes()?.saturating_sub(reserve_bytes);
        }
        (room >= bytes)
            .then_some(room)
            .ok_or_else(|| self.no_space())
    }

    fn available_bytes(&self) -> Result<u64, SnapshotDirError> {
        let available = self.fs.available_bytes(&self.dir);
        available.map_err(|source| SnapshotDirError::Read(fault(&self.dir, "measure", source)))
    }

    /// The size of the snapshots that are being written or received.
    fn drafted_bytes(&self) -> Result<u64, SnapshotDirError> {
        let names = self.names()?;
        let drafts = names.iter().filter(|name| name.ends_with(TEMPORARY));
        drafts.map(|name| self.len_of(&self.dir.join(name))).sum()
    }

    /// The size of the snapshots that this node can do without: all up to the horizon but the
    /// newest.
    fn older_bytes(&self) -> Result<u64, SnapshotDirError> {
        let horizon = self.state().horizon;
        let mut own = self.complete()?;
        own.retain(|name| name.index <= horizon);
        own.pop();
        own.iter()
            .map(|name| self.len_of(&name.path(&self.dir)))
            .sum()
    }

    /// The length of a file; 0 if another thread has removed or renamed it.
    fn len_of(&self, file: &Path) -> Result<u64, SnapshotDirError> {
        let len = self.fs.open(file).and_then(|opened| opened.len());
        match len.map_err(|source| SnapshotDirError::read(file, source)) {
            Err(SnapshotDirError::Removed { .. }) => Ok(0),
            result => result,
        }
    }
}
