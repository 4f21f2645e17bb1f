//! Checks a snapshot without building a store from it.

use super::blocks::{Block, Blocks};
use super::{
    BlockKind, End, LeasedItem, MachineElement, SnapshotError, SnapshotHeader, StoredItem,
};
use crate::mark::Mark;

/// Checks the bytes of a snapshot and counts its elements. It holds one block in memory.
///
/// It compares every checksum and reads every key, but does not read the contents of sessions.
#[derive(Debug)]
pub struct SnapshotScan {
    blocks: Blocks,
    counts: Counts,
}

/// The elements that were counted.
#[derive(Debug, Default)]
struct Counts {
    header: Option<SnapshotHeader>,
    keys: u64,
    data_bytes: u64,
    last_key: Vec<u8>,
    sessions: u64,
    machines: Vec<String>,
}

/// The contents of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotSummary {
    /// The header.
    pub header: SnapshotHeader,
    /// The version of the format.
    pub version: u32,
    /// The number of keys.
    pub keys: u64,
    /// The size of all keys and values, in bytes.
    pub data_bytes: u64,
    /// The number of sessions.
    pub sessions: u64,
    /// The names of the state machines, in order. Their keys are not counted above.
    pub machines: Vec<String>,
}

impl Default for SnapshotScan {
    fn default() -> SnapshotScan {
        SnapshotScan {
            blocks: Blocks::new(),
            counts: Counts::default(),
        }
    }
}

impl SnapshotScan {
    /// Takes the next bytes.
    ///
    /// # Errors
    /// The bytes up to here are not a valid snapshot.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let SnapshotScan { blocks, counts } = self;
        blocks.push(bytes, |block| counts.take(block))
    }

    /// The header, once it has been read.
    #[must_use]
    pub fn header(&self) -> Option<&SnapshotHeader> {
        self.counts.header.as_ref()
    }

    /// The number of keys that were read so far.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.counts.keys
    }

    /// Returns the contents.
    ///
    /// # Errors
    /// The snapshot is incomplete.
    pub fn finish(self) -> Result<SnapshotSummary, SnapshotError> {
        self.blocks.check_complete()?;
        let Counts {
            header,
            keys,
            data_bytes,
            sessions,
            machines,
            ..
        } = self.counts;
        Ok(SnapshotSummary {
            header: header.expect("a complete snapshot has a header"),
            version: self.blocks.version(),
            keys,
            data_bytes,
            sessions,
            machines,
        })
    }
}

impl Counts {
    fn take(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        match block.kind {
            BlockKind::Header => self.header = Some(block.only()?),
            // Only their checksums are compared.
            BlockKind::Members
            | BlockKind::Sessions
            | BlockKind::Leases
            | BlockKind::History
            | BlockKind::Past
            | BlockKind::Changes
            | BlockKind::Etcd
            | BlockKind::Clock
            | BlockKind::Rights
            | BlockKind::LeaseOwners
            | BlockKind::Notes
            | BlockKind::Guard
            | BlockKind::Version8
            | BlockKind::Roster
            | BlockKind::Version9
            | BlockKind::Deletions
            | BlockKind::Version10
            | BlockKind::Authors => {}
            BlockKind::Machines => {
                for element in block.elements() {
                    if let MachineElement::Machine { name, .. } = element? {
                        self.machines.push(name);
                    }
                }
            }
            BlockKind::MarkedData => {
                let elements = block.elements::<(LeasedItem<'_>, Mark)>();
                self.take_data(block, elements.map(|element| Ok(element?.0.item)))?;
            }
            BlockKind::Data => self.take_data(block, block.elements::<StoredItem<'_>>())?,
            BlockKind::LeasedData => {
                let elements = block.elements::<LeasedItem<'_>>();
                self.take_data(block, elements.map(|element| Ok(element?.item)))?;
            }
            BlockKind::End => {
                let end = End::read(block)?;
                if end.keys != self.keys {
                    return Err(block.malformed());
                }
                self.sessions = end.sessions;
            }
        }
        Ok(())
    }

    fn take_data<'a>(
        &mut self,
        block: Block<'_>,
        items: impl Iterator<Item = Result<StoredItem<'a>, SnapshotError>>,
    ) -> Result<(), SnapshotError> {
        let revision = self.header.as_ref().map_or(0, |header| header.revision);
        for item in items {
            let item = item?;
            let ascends = self.keys == 0 || item.key > &self.last_key[..];
            let is_dated = (1..=item.mod_revision).contains(&item.create_revision)
                && item.mod_revision <= revision
                && item.version > 0;
            if !ascends || !is_dated {
                return Err(block.malformed());
            }
            self.last_key.clear();
            self.last_key.extend_from_slice(item.key);
            self.keys += 1;
            self.data_bytes += (item.key.len() + item.value.len()) as u64;
        }
        Ok(())
    }
}
