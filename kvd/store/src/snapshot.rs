//! The snapshot format: the whole state of a store at one log index, as a stream of checksummed
//! blocks.
//!
//! ```text
//!  prelude   magic (8)  version (4)  CRC of both (4)
//!  block     kind (4)  length (4)  number (4)  CRC of these and the content (4)  content
//!            Header, Members..., Sessions..., Machines..., Data..., End
//!            version 4: Header, Members..., Sessions..., Machines..., Leases..., History,
//!                       Past..., Changes..., LeasedData..., End
//!            version 5: as version 4, with Etcd, Clock, Rights and LeaseOwners... after Changes
//!            version 6: as version 5, with Notes, Guard, Authors... and MarkedData... for LeasedData...
//!            version 7: as version 6, with Version8 and Roster after Guard
//!            version 8: as version 7, with Version9 and Deletions after Roster
//!            version 9: as version 8, with Version10 after Deletions
//! ```
//!
//! All numbers are little-endian, and contents are postcard. Blocks are numbered from 0, so a lost,
//! repeated or swapped block is detected where it occurs. The last block holds the number of
//! elements and a CRC of all previous bytes. The same state gives the same bytes on every replica,
//! but for the summary of deletions.
//!
//! Version 2 added the blocks with members, version 3 those with the states of the users' state
//! machines, version 4 leases and past revisions, version 5 the table of etcd's API, rights
//! and authors, version 6 revoked keys and the authors of present values, version 7 the beginning
//! of command version 8, and version 8 that of command version 9 and the summary of deletions. A
//! snapshot without such blocks has the lower version, so that older programs can read it.
//!
//! [`SnapshotWriter`] produces the blocks from a clone of the store. [`SnapshotReader`] takes bytes
//! in pieces of any size and builds a store. [`SnapshotScan`] only checks and counts. None of them
//! accesses files.

use bytes::Bytes;
use kvd_api::bounded::vec_at_most;
use kvd_api::command::KeyValue;
use kvd_api::feature::Feature;
use kvd_api::history::HistoryLimits;
use kvd_api::limits::CommandLimits;
use kvd_api::protocol::{MEMBERS_CEILING, MemberAddress};
use kvd_api::wording::counted;
use serde::{Deserialize, Serialize, Serializer};

use self::blocks::Block;
use crate::history::{Dated, Signature};
use crate::mark::Mark;
use crate::record::{Numbers, Record};

mod blocks;
mod reader;
mod scan;
#[cfg(test)]
mod tests;
mod writer;

pub use reader::SnapshotReader;
pub use scan::{SnapshotScan, SnapshotSummary};
pub use writer::SnapshotWriter;

/// The first bytes of every snapshot.
pub const SNAPSHOT_MAGIC: [u8; 8] = *b"KVDSNAP\0";
/// The highest version of the format that this program reads.
pub const SNAPSHOT_VERSION: u32 = Feature::ALL.snapshot;
const FIRST_VERSION: u32 = Feature::BASE.snapshot;
const PRELUDE_BYTES: usize = 16;
const BLOCK_HEADER_BYTES: usize = 16;
/// A block ends when it reaches this size. It is small, so that it can be sent and checked while
/// the next block is produced.
const BLOCK_BYTES: usize = 64 << 10;
/// The largest block. A reader never holds more than this, regardless of the length in the block.
const BLOCK_BYTES_MAX: usize = 32 << 20;

// The largest element is a session whose last result exceeded the limit by one item of the largest
// size.
const _: () = {
    let ceiling = CommandLimits::CEILING;
    let results = 4 << 20;
    assert!(
        BLOCK_BYTES + results + 2 * (ceiling.key_bytes + ceiling.value_bytes) < BLOCK_BYTES_MAX
    );
};

/// The content of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
enum BlockKind {
    Header = 1,
    Sessions = 2,
    Data = 3,
    End = 4,
    Members = 5,
    Machines = 6,
    /// Keys and values with their leases, in place of `Data`.
    LeasedData = 7,
    Leases = 8,
    History = 9,
    /// Records that ended at a past revision.
    Past = 10,
    /// The keys that each revision changed.
    Changes = 11,
    /// The table of etcd's API.
    Etcd = 12,
    /// The difference between the time of day and log time.
    Clock = 13,
    /// The index of the last change of the table of rights, and the table.
    Rights = 14,
    /// Leases with their creators.
    LeaseOwners = 15,
    /// The guard of the table of rights.
    Guard = 16,
    /// The authors of values, with their numbers.
    Authors = 17,
    /// Keys and values with their leases and marks, in place of `Data`.
    MarkedData = 18,
    /// Imports from etcd, and learners that wait.
    Notes = 19,
    /// The index of the entry that began command version 8.
    Version8 = 20,
    /// The labels of members that are started as etcd.
    Roster = 21,
    /// The state that command version 9 adds.
    Version9 = 22,
    /// The floor and the runs of the summary of deletions.
    Deletions = 23,
    /// The state that command version 10 adds.
    Version10 = 24,
}

impl BlockKind {
    fn from_number(number: u32) -> Option<BlockKind> {
        [
            BlockKind::Header,
            BlockKind::Sessions,
            BlockKind::Data,
            BlockKind::End,
            BlockKind::Members,
            BlockKind::Machines,
            BlockKind::LeasedData,
            BlockKind::Leases,
            BlockKind::History,
            BlockKind::Past,
            BlockKind::Changes,
            BlockKind::Etcd,
            BlockKind::Clock,
            BlockKind::Rights,
            BlockKind::LeaseOwners,
            BlockKind::Guard,
            BlockKind::Authors,
            BlockKind::MarkedData,
            BlockKind::Notes,
            BlockKind::Version8,
            BlockKind::Roster,
            BlockKind::Version9,
            BlockKind::Deletions,
            BlockKind::Version10,
        ]
        .into_iter()
        .find(|&kind| kind as u32 == number)
    }

    /// The position of the block in a snapshot.
    fn rank(self) -> u8 {
        match self {
            BlockKind::Header => 0,
            BlockKind::Members => 1,
            BlockKind::Sessions => 2,
            BlockKind::Machines => 3,
            BlockKind::Leases => 4,
            BlockKind::History => 5,
            BlockKind::Past => 6,
            BlockKind::Changes => 7,
            BlockKind::Etcd => 8,
            BlockKind::Clock => 9,
            BlockKind::Rights => 10,
            BlockKind::LeaseOwners => 11,
            BlockKind::Notes => 12,
            BlockKind::Guard => 13,
            BlockKind::Version8 => 14,
            BlockKind::Roster => 15,
            BlockKind::Version9 => 16,
            BlockKind::Deletions => 17,
            BlockKind::Version10 => 18,
            BlockKind::Authors => 19,
            BlockKind::Data | BlockKind::LeasedData | BlockKind::MarkedData => 20,
            BlockKind::End => 21,
        }
    }

    /// The version that added this kind of block.
    fn since(self) -> u32 {
        match self {
            BlockKind::Header | BlockKind::Sessions | BlockKind::Data | BlockKind::End => {
                FIRST_VERSION
            }
            BlockKind::Members => Feature::MEMBERS.snapshot,
            BlockKind::Machines => Feature::MACHINES.snapshot,
            BlockKind::LeasedData
            | BlockKind::Leases
            | BlockKind::History
            | BlockKind::Past
            | BlockKind::Changes => Feature::HISTORY.snapshot,
            BlockKind::Notes => Feature::NOTES.snapshot,
            BlockKind::Etcd => Feature::ETCD.snapshot,
            BlockKind::Clock => Feature::AUTHORS.snapshot,
            BlockKind::Rights | BlockKind::LeaseOwners => Feature::RIGHTS.snapshot,
            BlockKind::Guard | BlockKind::Authors | BlockKind::MarkedData => {
                Feature::GUARD.snapshot
            }
            BlockKind::Version8 => Feature::VERSION_8.snapshot,
            BlockKind::Roster => Feature::ROSTER.snapshot,
            BlockKind::Version9 => Feature::VERSION_9.snapshot,
            BlockKind::Deletions => Feature::CUTS.snapshot,
            BlockKind::Version10 => Feature::VERSION_10.snapshot,
        }
    }
}

/// What a snapshot contains beside the store: its position in the log, and the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotContext {
    /// The term of the last entry that the snapshot includes.
    pub term: u64,
    /// The configuration at that entry, with both halves if it is joint. The store does not
    /// interpret it.
    pub configuration: Bytes,
    /// Index of the entry that introduced the configuration.
    pub configuration_index: u64,
    /// The founding members. They are used only if the members have never changed; otherwise the
    /// store has them.
    pub members: Vec<MemberAddress>,
    /// The id of the cluster.
    pub cluster: u32,
    /// The version of the cluster: the kinds of entries that all members know.
    pub cluster_version: u32,
}

/// The content of the first block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// The id of the cluster.
    pub cluster: u32,
    /// The version of the cluster: the kinds of entries that all members know.
    pub cluster_version: u32,
    /// Index of the last entry that the snapshot includes.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The configuration at that entry. The store does not interpret it.
    pub configuration: Bytes,
    /// Index of the entry that introduced the configuration.
    pub configuration_index: u64,
    /// The members with their addresses.
    #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
    pub members: Vec<MemberAddress>,
    /// The revision of the store.
    pub revision: u64,
    /// The log time of the store.
    pub log_time_ms: u64,
    /// The algorithm of `hash`.
    pub hash_algorithm: u8,
    /// The hash of everything that the store has applied.
    pub hash: u64,
}

/// A [`KeyValue`] that borrows from the block, so that large snapshots are not copied twice.
#[derive(Serialize, Deserialize)]
struct StoredItem<'a> {
    #[serde(serialize_with = "as_bytes")]
    key: &'a [u8],
    #[serde(serialize_with = "as_bytes")]
    value: &'a [u8],
    create_revision: u64,
    mod_revision: u64,
    version: u64,
}

/// Serde would encode a slice byte by byte, with the same result.
fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// A key of a block with leases.
#[derive(Serialize, Deserialize)]
struct LeasedItem<'a> {
    #[serde(borrow)]
    item: StoredItem<'a>,
    /// 0 for none.
    lease: u64,
}

/// What a key held until a past revision, if the changes of that revision do not contain it.
#[derive(Serialize, Deserialize)]
struct PastItem<'a> {
    /// The revision that ended it.
    ended: u64,
    #[serde(borrow)]
    held: LeasedItem<'a>,
}

/// The block with the properties of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct HistoryHead {
    limits: HistoryLimits,
    first: u64,
    added_bytes: u64,
}

/// An element of a block with changes: a revision, or one of its keys.
#[derive(Serialize, Deserialize)]
enum ChangeElement<'a> {
    /// The next revision.
    Revision(u64, Dated),
    /// The next key of the last revision.
    Key(#[serde(serialize_with = "as_bytes")] &'a [u8]),
    /// The only key of the last revision, with what it held before.
    Overwritten(#[serde(borrow)] LeasedItem<'a>),
    /// The signature of the following revisions. Since version 5.
    Signature(Option<Signature>),
}

/// An element of a block with state machines: a state machine, or one of its keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum MachineElement {
    /// The next state machine, in the order of the names.
    Machine {
        name: String,
        /// The highest version of the commands that it has applied.
        version: u32,
    },
    /// The next key of the last state machine.
    Key(KeyValue),
}

/// The content of the last block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct End {
    keys: u64,
    sessions: u64,
    /// CRC of all bytes before this block.
    crc: u32,
}

impl<'a> LeasedItem<'a> {
    fn new(record: &'a Record) -> LeasedItem<'a> {
        let numbers = record.numbers();
        LeasedItem {
            item: StoredItem {
                key: record.key(),
                value: record.value(),
                create_revision: numbers.create_revision,
                mod_revision: numbers.mod_revision,
                version: numbers.version,
            },
            lease: numbers.lease,
        }
    }

    fn record(&self, mark: Mark) -> Record {
        let numbers = Numbers {
            create_revision: self.item.create_revision,
            mod_revision: self.item.mod_revision,
            version: self.item.version,
            lease: self.lease,
            mark,
        };
        Record::new(self.item.key, self.item.value, numbers)
    }
}

impl End {
    /// Reads the last block, and checks the CRC of all bytes before it.
    fn read(block: Block<'_>) -> Result<End, SnapshotError> {
        let end: End = block.only()?;
        block.check_crc_before(end.crc)?;
        Ok(end)
    }
}

/// Why bytes are not a valid snapshot. `offset` is the start of the prelude or block.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The bytes do not begin like a snapshot.
    #[error("not a snapshot: it starts with {found:02x?}")]
    NotASnapshot {
        /// The first bytes.
        found: [u8; 8],
    },
    /// Written by a newer program.
    #[error("snapshot format version {found}, this program knows {known}")]
    NewerVersion {
        /// The version in the snapshot.
        found: u32,
        /// The newest version that this program reads.
        known: u32,
    },
    /// The snapshot uses a hash algorithm that this program does not know.
    #[error("state hash of kind {found}, this program knows {known}")]
    UnknownHash {
        /// The algorithm in the snapshot.
        found: u8,
        /// The algorithm that this program uses.
        known: u8,
    },
    /// A checksum does not match.
    #[error("corrupt at offset {offset}: checksum {found:08x}, expected {expected:08x}")]
    Checksum {
        /// The start of the block.
        offset: u64,
        /// The checksum in the snapshot.
        expected: u32,
        /// The checksum of the bytes.
        found: u32,
    },
    /// The length of a block exceeds the limit.
    #[error("block of {bytes} bytes at offset {offset}, limit {limit}")]
    BlockTooLarge {
        /// The start of the block.
        offset: u64,
        /// The length of the block.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// A block is missing, repeated or in the wrong place.
    #[error("unexpected block at offset {offset}: kind {kind}, number {number}")]
    UnexpectedBlock {
        /// The start of the block.
        offset: u64,
        /// The kind of the block.
        kind: u32,
        /// The number of the block.
        number: u32,
    },
    /// The checksum of a block matches, but its content is invalid.
    #[error("malformed block at offset {offset}")]
    Malformed {
        /// The start of the block.
        offset: u64,
    },
    /// The snapshot is incomplete.
    #[error("truncated after {}", counted(.offset, "byte"))]
    Truncated {
        /// The number of bytes.
        offset: u64,
    },
    /// Bytes follow the last block.
    #[error("bytes after the end at offset {offset}")]
    TrailingBytes {
        /// The end of the snapshot.
        offset: u64,
    },
}

/// The first 12 bytes of a block: kind, length and number. Its CRC follows them.
fn block_head(kind: u32, bytes: u32, number: u32) -> [u8; 12] {
    let mut head = [0; 12];
    head[..4].copy_from_slice(&kind.to_le_bytes());
    head[4..8].copy_from_slice(&bytes.to_le_bytes());
    head[8..].copy_from_slice(&number.to_le_bytes());
    head
}

fn block_crc(head: &[u8; 12], content: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(head);
    crc.update(content);
    crc.finalize()
}
