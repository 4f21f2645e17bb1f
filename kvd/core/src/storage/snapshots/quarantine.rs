//! Quarantine of a diverged replica: a durable mark in the snapshot directory.
//!
//! The state of such a node differs from that of the majority, and its snapshots hold the same
//! wrong state. So none of them is sent until the state was rebuilt from a peer.
//!
//! ```text
//!  no mark --> marked --> good snapshot received --> older ones removed --> no mark
//!              nothing is removed yet; every start asks for such a snapshot again
//! ```
//!
//! Only the state is wrong. Where the snapshots end, and in which configuration, is still true. So
//! a quarantined node starts from them, but does not serve their content.

use std::path::PathBuf;

use kvd_api::codec;
use kvd_api::command::HashAt;
use raft_core::EntryId;
use raft_log::fs::{File, Fs};
use serde::{Deserialize, Serialize};

use super::file::read_whole;
use super::{Name, SnapshotDir, SnapshotDirError, TEMPORARY};

/// File name of the mark.
const FILE: &str = "suspect";
/// Version of the mark. The content is this byte, then postcard, then a CRC-32 of all before it,
/// little-endian.
const VERSION: u8 = 1;
const CRC_BYTES: usize = 4;

/// How the state of a replica differs from that of the majority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The state hash of the majority. The index is 0 if the mark could not be read: its presence
    /// alone puts the node in quarantine.
    pub agreed: HashAt,
    /// The state hash of this node at the same index.
    pub own: u64,
}

impl Divergence {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode(VERSION, self);
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Divergence> {
        let (content, crc) = bytes.split_last_chunk::<CRC_BYTES>()?;
        let is_whole = crc32fast::hash(content) == u32::from_le_bytes(*crc);
        codec::decode(VERSION, content).ok().filter(|_| is_whole)
    }
}

impl<F: Fs> SnapshotDir<F> {
    /// Puts the directory in quarantine, durably: no snapshot is sent from then on.
    ///
    /// # Errors
    /// See [`SnapshotDirError::is_fatal`]. In this process the quarantine begins in any case.
    pub fn quarantine(&self, divergence: &Divergence) -> Result<(), SnapshotDirError> {
        self.check_usable()?;
        self.state().is_quarantined = true;
        let (path, draft) = (self.mark(), self.dir.join(format!("{FILE}{TEMPORARY}")));
        self.remove_file(&draft)?;
        let fail = |operation, source| self.fail(&path, operation, source);
        let file = self.fs.create_new(&draft);
        let file = file.map_err(|source| fail("create", source))?;
        let written = file.write_at(&divergence.encode(), 0);
        written.map_err(|source| fail("write", source))?;
        file.sync_all().map_err(|source| fail("sync", source))?;
        let renamed = self.fs.rename(&draft, &path);
        renamed.map_err(|source| fail("rename", source))?;
        self.sync_names()
    }

    /// The reason for the quarantine; `None` without one.
    ///
    /// # Errors
    /// The file system failed.
    pub fn divergence(&self) -> Result<Option<Divergence>, SnapshotDirError> {
        if !self.names()?.iter().any(|name| name == FILE) {
            return Ok(None);
        }
        let path = self.mark();
        let mut bytes = Vec::new();
        let read = read_whole(&self.fs, &path, |piece| {
            bytes.extend_from_slice(piece);
            Ok(())
        });
        match read {
            Ok(_) => Ok(Some(Divergence::decode(&bytes).unwrap_or_default())),
            Err(SnapshotDirError::Damaged { .. }) => Ok(Some(Divergence::default())),
            Err(error) => Err(error),
        }
    }

    /// Ends the quarantine. The state was rebuilt from the snapshot that ends with `id`, which came
    /// from a node that agreed with the majority.
    ///
    /// That snapshot is read again first. All older ones are removed durably before the mark,
    /// because a later start could fall back to them.
    ///
    /// # Errors
    /// The mark stays. See [`SnapshotDirError::is_fatal`].
    pub fn end_quarantine(&self, id: EntryId) -> Result<(), SnapshotDirError> {
        self.check_usable()?;
        let name = Name::of(id);
        self.verify(name)?;
        {
            let mut state = self.state();
            state.horizon = state.horizon.max(name.index);
        }
        let complete = self.complete()?;
        self.remove_names(complete.iter().filter(|other| **other < name))?;
        self.remove_file(&self.mark())?;
        self.sync_names()?;
        self.state().is_quarantined = false;
        Ok(())
    }

    pub(super) fn check_not_quarantined(&self) -> Result<(), SnapshotDirError> {
        if self.state().is_quarantined {
            let dir = self.dir.clone();
            return Err(SnapshotDirError::Suspect { dir });
        }
        Ok(())
    }

    fn mark(&self) -> PathBuf {
        self.dir.join(FILE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_comes_back_and_no_part_of_it_is_valid() {
        let divergence = Divergence {
            agreed: HashAt {
                index: 4096,
                algorithm: 1,
                hash: 7,
            },
            own: 8,
        };
        let bytes = divergence.encode();
        assert_eq!(Divergence::decode(&bytes), Some(divergence));
        for len in 0..bytes.len() {
            assert_eq!(Divergence::decode(&bytes[..len]), None);
        }
    }
}
