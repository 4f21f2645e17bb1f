//! Commands and queries of clients, and their results.
//!
//! These types are replicated and sent as one version byte followed by postcard. Enums are
//! append-only, and structs keep their fields: a changed type needs a new version beside the old
//! one. The tests compare golden bytes.

use std::ops::Bound;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::bounded::vec_at_most;
use super::codec::{self, DecodeError};
use super::etcd::EtcdChange;
use super::feature::Feature;
use super::history::HistoryChange;
use super::lease::LeaseChange;
use super::members::MemberUpdate;
use super::nested::{LONG_PARTS_MAX, NestedTxn};
use super::rights::{CHANGES_MAX, RightsChange, RightsRefusal};
use super::transaction::{Condition, Step, Transaction};

#[doc(hidden)]
pub mod parts;
mod peek;
#[doc(hidden)]
pub mod table;
#[cfg(test)]
pub(crate) mod tests;

pub use peek::PutRef;

/// The highest version of a [`Command`] that this program reads.
pub const COMMAND_VERSION: u8 = Feature::ALL.command;

/// Version that introduced [`Command::StateHash`].
pub const STATE_HASH_VERSION: u8 = Feature::STATE_HASH.command;
/// Version that introduced [`Command::History`], [`Command::Lease`] and [`Command::Transaction`].
pub const HISTORY_VERSION: u8 = Feature::HISTORY.command;
/// Version that introduced [`Command::StrictTransaction`].
pub const STRICT_VERSION: u8 = Feature::STRICT_READS.command;

/// The most elements in any list of a transaction; a longer list is malformed. The configured limit
/// of a cluster is lower.
pub const TXN_LIST_CEILING: usize = 512;

/// The most keys in one answer. More keys need more pages.
pub const ANSWER_ITEMS_CEILING: usize = 1024;

// An element is larger in memory than its shortest encoding. With these ceilings, no single
// allocation of a decoder is much larger than eight times its input plus 64 KiB, even if the input
// is malicious.
const _: () = {
    let budget_bytes = 64 << 10;
    assert!(TXN_LIST_CEILING * size_of::<Op>() <= budget_bytes);
    assert!(TXN_LIST_CEILING * size_of::<Step>() <= budget_bytes);
    assert!(TXN_LIST_CEILING * size_of::<Condition>() <= budget_bytes);
    assert!(TXN_LIST_CEILING * size_of::<Compare>() <= budget_bytes);
    assert!(TXN_LIST_CEILING * size_of::<OpResult>() <= budget_bytes);
    // The shortest encoding of an item has five bytes.
    assert!(
        ANSWER_ITEMS_CEILING * size_of::<KeyValue>() <= budget_bytes + 8 * 5 * ANSWER_ITEMS_CEILING
    );
};

/// A set of keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KeyRange {
    /// This key.
    Key(Bytes),
    /// All keys that start with these bytes.
    Prefix(Bytes),
    /// All keys of `start..end`.
    Between {
        /// The first key.
        start: Bytes,
        /// The first key after the range.
        end: Bytes,
    },
    /// Every key.
    All,
}

impl KeyRange {
    /// A range without keys. Reading it tells the revision, and needs no right.
    pub const EMPTY: KeyRange = KeyRange::Between {
        start: Bytes::from_static(b"\0"),
        end: Bytes::from_static(b"\0"),
    };

    /// The range as bounds. A client may send bounds that are empty or in the wrong order; such a
    /// range has no keys.
    pub fn bounds(&self) -> (Bound<Bytes>, Bound<Bytes>) {
        match self {
            KeyRange::Key(key) => (Bound::Included(key.clone()), Bound::Included(key.clone())),
            KeyRange::Prefix(prefix) => (Bound::Included(prefix.clone()), prefix_end(prefix)),
            KeyRange::Between { start, end } => {
                (Bound::Included(start.clone()), Bound::Excluded(end.clone()))
            }
            KeyRange::All => (Bound::Unbounded, Bound::Unbounded),
        }
    }
}

/// The first key after all keys with this prefix: increments the last byte below 0xff and removes
/// the bytes after it.
pub(crate) fn prefix_end(prefix: &[u8]) -> Bound<Bytes> {
    match prefix.iter().rposition(|&byte| byte < 0xff) {
        None => Bound::Unbounded,
        Some(last) => {
            let mut end = prefix[..=last].to_vec();
            end[last] += 1;
            Bound::Excluded(end.into())
        }
    }
}

/// A query for keys and their values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeQuery {
    /// The keys to read.
    pub range: KeyRange,
    /// Only return keys after this one. For the next page, set it to the last key of the previous
    /// page.
    pub after: Option<Bytes>,
    /// The most keys in the answer; 0 for the limit of the server, which always applies.
    pub limit: u32,
    /// Return keys without values.
    pub keys_only: bool,
    /// Return only the number of matching keys. Limits do not apply.
    pub count_only: bool,
}

impl RangeQuery {
    /// Reads the keys and values of a range, with the page size of the server.
    pub fn new(range: KeyRange) -> RangeQuery {
        RangeQuery {
            range,
            after: None,
            limit: 0,
            keys_only: false,
            count_only: false,
        }
    }

    /// Reads one key.
    pub fn key(key: impl Into<Bytes>) -> RangeQuery {
        RangeQuery::new(KeyRange::Key(key.into()))
    }
}

/// One step of a write.
///
/// ```
/// use kvd_api::command::Op;
///
/// let put = Op::Put { key: "color".into(), value: "red".into(), want_previous: false };
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Sets a key.
    Put {
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
        /// Return the previous value.
        want_previous: bool,
    },
    /// Removes keys.
    Delete {
        /// The keys to remove.
        range: KeyRange,
        /// Return the removed keys and values.
        want_previous: bool,
    },
    /// Reads keys. The result includes the changes of earlier steps.
    Range(RangeQuery),
    /// Adds to a decimal 64-bit integer that is stored as text. An absent key counts as 0. If the
    /// value is not such a number, or the sum overflows, the whole command is undone.
    Increment {
        /// The key.
        key: Bytes,
        /// The number to add.
        by: i64,
    },
}

/// A comparison of a stored value with a given one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CmpOp {
    /// The stored value is equal.
    Equal,
    /// The stored value differs.
    NotEqual,
    /// The stored value is less.
    Less,
    /// The stored value is greater.
    Greater,
}

impl CmpOp {
    /// Whether the comparison is true.
    pub fn holds<T: Ord + ?Sized>(self, stored: &T, given: &T) -> bool {
        match self {
            CmpOp::Equal => stored == given,
            CmpOp::NotEqual => stored != given,
            CmpOp::Less => stored < given,
            CmpOp::Greater => stored > given,
        }
    }
}

/// A test of one key. For an absent key all numbers are 0, and a test of its value fails.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Test {
    /// The key does not exist.
    Absent,
    /// The key exists.
    Present,
    /// Number of writes since the key was created.
    Version(CmpOp, u64),
    /// Revision at which the key was created.
    CreateRevision(CmpOp, u64),
    /// Revision of the last write to the key.
    ModRevision(CmpOp, u64),
    /// The value, compared as bytes.
    Value(CmpOp, Bytes),
}

/// A condition of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Compare {
    /// The key.
    pub key: Bytes,
    /// The test that the key must pass.
    pub test: Test,
}

/// No key is ever written this often. A condition that a key has another version than this or a
/// higher one always holds, so it needs no right to the key.
pub const IMPOSSIBLE_VERSION: u64 = 1 << 63;

/// A transaction: runs `then` if all conditions hold, else `otherwise`, in one step and with one
/// revision.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Txn {
    /// The conditions. Without any, `then` runs.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub compare: Vec<Compare>,
    /// Steps to run if all conditions hold.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub then: Vec<Op>,
    /// Steps to run if a condition fails.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub otherwise: Vec<Op>,
}

/// A write, as clients send it and the log stores it.
///
/// ```
/// use kvd_api::command::{Command, Op};
///
/// let command = Command::from(Op::Increment { key: "visits".into(), by: 1 });
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// A transaction of one step, without conditions.
    Op(Op),
    /// A transaction.
    Txn(Txn),
    /// Closes the session. Its results are discarded, and later requests in it are refused as
    /// expired.
    CloseSession,
    /// Opens the session that the envelope names, or keeps it from expiring. It has the sequence
    /// number 0, changes no data, and may be repeated freely.
    KeepAlive,
    /// Changes the table of members. Only the cluster issues it. Since version 2.
    Members(MemberUpdate),
    /// States the hash that a majority of the voters computed for their state, so that a replica
    /// with another hash takes itself out of service. Changes no data. Only the cluster issues it.
    /// Since version 3.
    StateHash(HashAt),
    /// A command for a state machine of the user. Since version 4.
    Custom(Custom),
    /// A transaction that may use leases. Since version 5.
    Transaction(Transaction),
    /// Creates, renews or ends leases. Since version 5.
    Lease(LeaseChange),
    /// Starts or shortens the history, or changes its limits. Since version 5.
    History(HistoryChange),
    /// A transaction that is undone if its reads do not fit into the answer. The other kinds cut
    /// such reads short. Since version 6.
    StrictTransaction(Transaction),
    /// A transaction as etcd's API has them. Since version 6.
    Nested(NestedTxn),
    /// Changes the state that only clients of etcd's API need. Since version 6.
    Etcd(EtcdChange),
    /// Changes users, roles or denied clients. Since version 6.
    Rights(#[serde(deserialize_with = "vec_at_most::<_, _, CHANGES_MAX>")] Vec<RightsChange>),
    /// States the time of day at the log time of this entry. From the first such command on, the
    /// history keeps the author and the time of each change. Only the cluster issues it. Since
    /// version 6.
    Clock {
        /// Milliseconds since 1970.
        unix_ms: u64,
    },
    /// Ends the least recently used sessions, but none that was used within
    /// [`kept_at_least_ms`](crate::limits::SessionLimits::kept_at_least_ms). Only the cluster
    /// issues it. Since version 7.
    EndSessions {
        /// How many sessions may stay.
        keep: u64,
    },
    /// As [`Command::Clock`], and gives the table of rights its [`Guard`](crate::rights::Guard). From
    /// then on, each value keeps its author. Only the cluster issues it. Since version 7.
    Guard {
        /// Milliseconds since 1970.
        unix_ms: u64,
        /// Closes plain HTTP, unless an administrator has decided that.
        closes_http: bool,
    },
    /// As [`Command::Nested`], with an [author](crate::etcd::IMPORT_SUFFIX) that tells its values from
    /// all others.
    Imported {
        /// The changes.
        txn: NestedTxn,
        /// It fails without an effect if one of its keys has a value that was not imported.
        spares_others: bool,
    },
    /// Marks that all members know version 8, and changes nothing else. Later entries are applied
    /// by the rules of that version. Only the cluster issues it.
    BeginVersion8,
    /// The same for version 9. It begins version 8 too, unless that has begun.
    BeginVersion9,
    /// The same for version 10.
    BeginVersion10 {
        /// See [`RightsTable::holds_users`](crate::rights::RightsTable::holds_users). It is false
        /// under etcd's flags.
        holds_users: bool,
    },
    /// Changes what the cluster knows about scheduled backups.
    BackupSchedule(ScheduleChange),
    /// As [`Command::Nested`], for clients of kvd's own protocol, and only for keys without a lease. Its
    /// comparisons skip the other keys, and it fails without an effect if it would change one. It
    /// deletes only single keys.
    Long {
        /// The comparisons and the changes.
        txn: NestedTxn,
        /// It fails without an effect unless its comparisons have seen this many keys. So it notices
        /// a deletion in a span.
        compared_keys: u64,
    },
}

/// The hash of the state after one log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct HashAt {
    /// Index of the last entry that the state includes.
    pub index: u64,
    /// The algorithm of `hash`.
    pub algorithm: u8,
    /// The hash.
    pub hash: u64,
}

/// A change of the list of members that take scheduled backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ScheduleChange {
    /// A member has a schedule.
    Begin {
        /// Its id.
        member: u64,
    },
    /// A member has none any more.
    End {
        /// Its id.
        member: u64,
    },
    /// The cluster counts as one that has never had a schedule. Refused while a member has one.
    Forget,
}

/// A command for a state machine of the user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Custom {
    /// Name of the state machine.
    pub machine: String,
    /// The version of the state machine that introduced the command. A replica with a lower version
    /// stops before it applies the command.
    pub version: u32,
    /// The command, encoded by the state machine.
    pub command: Bytes,
}

impl Command {
    /// The command for a transaction whose reads must not be cut. It is a
    /// [`Command::StrictTransaction`] only if it reads, because older members do not know that.
    pub fn strict(transaction: Transaction) -> Command {
        let mut steps = transaction.then.iter().chain(&transaction.otherwise);
        if steps.any(|step| matches!(step, Step::Op(Op::Range(_)))) {
            Command::StrictTransaction(transaction)
        } else {
            Command::Transaction(transaction)
        }
    }

    /// The same transaction for a cluster with members that do not know
    /// [`Command::StrictTransaction`]. A session takes both for one request.
    pub fn lenient(&self) -> Option<Command> {
        let Command::StrictTransaction(transaction) = self else {
            return None;
        };
        Some(Command::Transaction(transaction.clone()))
    }

    /// Encodes the command. These bytes are checksummed by the client and stored unchanged.
    ///
    /// ```
    /// # use kvd_api::command::{Command, Op};
    /// let command = Command::from(Op::Increment { key: "visits".into(), by: 1 });
    /// assert_eq!(Command::decode(&command.encode()), Ok(command));
    /// ```
    pub fn encode(&self) -> Bytes {
        codec::encode_exactly(self.row().feature.command, self)
    }

    /// Whether all members of the cluster must know leases and past revisions first.
    pub fn needs_history(&self) -> bool {
        self.row().feature.command >= HISTORY_VERSION
    }

    /// Decodes the output of [`Command::encode`].
    ///
    /// ```
    /// assert!(kvd_api::command::Command::decode(b"").is_err());
    /// ```
    ///
    /// # Errors
    /// The bytes are not a command that this program knows.
    pub fn decode(bytes: &[u8]) -> Result<Command, DecodeError> {
        let command: Command = codec::decode(COMMAND_VERSION, bytes)?;
        // All programs must decode the same bytes alike. A newer kind of command with an older
        // version number is therefore malformed, and so is an older kind with a newer number, which
        // older programs would refuse.
        if bytes.first() == Some(&command.row().feature.command) {
            Ok(command)
        } else {
            Err(DecodeError::Malformed)
        }
    }
}

impl From<Op> for Command {
    fn from(op: Op) -> Command {
        Command::Op(op)
    }
}

impl From<Transaction> for Command {
    fn from(transaction: Transaction) -> Command {
        Command::Transaction(transaction)
    }
}

impl From<Txn> for Command {
    fn from(txn: Txn) -> Command {
        Command::Txn(txn)
    }
}

/// CRC-32 of an encoded command. The client computes it; the node that receives the command and
/// every replica that applies it compare it. This detects a bit flip anywhere on the way.
pub fn command_crc(encoded: &[u8]) -> u32 {
    crc32fast::hash(encoded)
}

/// A key with its value and versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The value; empty if only keys were requested.
    pub value: Bytes,
    /// Revision at which the key was created.
    pub create_revision: u64,
    /// Revision of the last write to the key.
    pub mod_revision: u64,
    /// Number of writes since the key was created; 1 after its creation.
    pub version: u64,
}

/// The result of a [`RangeQuery`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RangeResult {
    /// The matching keys, in order.
    #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
    pub items: Vec<KeyValue>,
    /// The number of items; with `count_only`, the number of matching keys.
    pub count: u64,
    /// A limit cut the answer short. For the next page, set [`RangeQuery::after`] to the last key.
    pub more: bool,
    /// Revision of the store at the time of the read.
    pub revision: u64,
}

/// The result of one step. If a step undid the command, its result is the only one in
/// [`CommandResult::results`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OpResult {
    /// The key was set.
    Put {
        /// The new version of the key.
        version: u64,
        /// The previous key and value, if requested.
        previous: Option<KeyValue>,
    },
    /// Keys were removed.
    Deleted {
        /// The number of removed keys.
        count: u64,
        /// The removed keys and values, if requested.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        previous: Vec<KeyValue>,
    },
    /// The result of a read.
    Range(RangeResult),
    /// A number was incremented.
    Incremented {
        /// The new value.
        value: i64,
        /// The new version of the key.
        version: u64,
    },
    /// The value is not a decimal 64-bit integer. The command was undone.
    NotANumber,
    /// The sum does not fit into 64 bits. The command was undone.
    Overflow,
    /// The previous values, or the reads of a [`Command::StrictTransaction`], do not fit into one
    /// answer. The command was undone.
    AnswerTooLarge {
        /// The most bytes in one answer.
        limit_bytes: u64,
    },
    /// The state machine answered the command.
    Answered {
        /// The answer, encoded by the state machine.
        answer: Bytes,
    },
    /// The state machine rejected the command. The command was undone.
    Rejected {
        /// The rejection, encoded by the state machine.
        rejection: Bytes,
    },
    /// The state machine wrote an invalid key, or a key or value beyond the limits. The command was
    /// undone.
    WriteRefused {
        /// The reason.
        why: String,
    },
    /// A lease was created.
    LeaseGranted {
        /// Its id.
        id: u64,
        /// Its time to live.
        ttl_ms: u64,
    },
    /// There is no such lease. The command was undone.
    NoSuchLease {
        /// The lease.
        id: u64,
    },
    /// The id belongs to another lease. The command was undone.
    LeaseExists {
        /// The lease.
        id: u64,
    },
    /// There are too many leases. The command was undone.
    TooManyLeases {
        /// The limit.
        limit: u64,
    },
    /// The transaction writes a key twice. The command was undone.
    WrittenTwice {
        /// The key.
        key: Bytes,
    },
    /// The cluster does not keep this revision, or has not reached it. The command was undone.
    NoSuchRevision {
        /// The oldest revision that is kept.
        oldest: u64,
        /// The newest revision.
        newest: u64,
    },
    /// A [`Command::Nested`] or [`Command::Long`] has run. This is its only result.
    Ran {
        /// For each transaction that ran, in order, whether its comparisons held.
        #[serde(deserialize_with = "vec_at_most::<_, _, { LONG_PARTS_MAX + 1 }>")]
        branches: Vec<bool>,
        /// For each deletion that ran, in order, the number of removed keys.
        #[serde(deserialize_with = "vec_at_most::<_, _, LONG_PARTS_MAX>")]
        deleted: Vec<u64>,
        /// It has made a new revision.
        changed: bool,
    },
    /// A put keeps the value or the lease of a key that does not exist. The command was undone.
    NoSuchKey,
    /// The revision was compacted. The command was undone.
    Compacted,
    /// The store has not reached the revision. The command was undone.
    FutureRevision,
    /// The comparisons look at too many keys. The command was undone.
    TooManyCompared {
        /// The limit.
        limit: u64,
    },
    /// A change of the rights was refused. The command was undone.
    RightsRefused(RightsRefusal),
}

impl OpResult {
    /// The keys and values that this result holds. The size of a session depends on it, so all
    /// versions must agree.
    #[doc(hidden)]
    pub fn items(&self) -> &[KeyValue] {
        self.contents().0
    }

    /// The bytes that this result holds beside its items. All versions must agree on them too.
    #[doc(hidden)]
    pub fn text_bytes(&self) -> u64 {
        self.contents().1 as u64
    }

    fn contents(&self) -> (&[KeyValue], usize) {
        match self {
            OpResult::Put { previous, .. } => (previous.as_slice(), 0),
            OpResult::Deleted { previous, .. } => (previous, 0),
            OpResult::Range(range) => (&range.items, 0),
            OpResult::Answered { answer } => (&[], answer.len()),
            OpResult::Rejected { rejection } => (&[], rejection.len()),
            OpResult::WriteRefused { why } => (&[], why.len()),
            OpResult::WrittenTwice { key } => (&[], key.len()),
            OpResult::Ran {
                branches, deleted, ..
            } => (&[], branches.len() + 8 * deleted.len()),
            OpResult::Incremented { .. }
            | OpResult::NotANumber
            | OpResult::Overflow
            | OpResult::LeaseGranted { .. }
            | OpResult::NoSuchLease { .. }
            | OpResult::LeaseExists { .. }
            | OpResult::TooManyLeases { .. }
            | OpResult::NoSuchRevision { .. }
            | OpResult::NoSuchKey
            | OpResult::Compacted
            | OpResult::FutureRevision
            | OpResult::TooManyCompared { .. }
            | OpResult::RightsRefused(_)
            | OpResult::AnswerTooLarge { .. } => (&[], 0),
        }
    }

    /// Whether this step undid the whole command.
    pub fn is_undone(&self) -> bool {
        match self {
            OpResult::NotANumber
            | OpResult::Overflow
            | OpResult::AnswerTooLarge { .. }
            | OpResult::Rejected { .. }
            | OpResult::WriteRefused { .. }
            | OpResult::NoSuchLease { .. }
            | OpResult::LeaseExists { .. }
            | OpResult::TooManyLeases { .. }
            | OpResult::WrittenTwice { .. }
            | OpResult::NoSuchKey
            | OpResult::Compacted
            | OpResult::FutureRevision
            | OpResult::TooManyCompared { .. }
            | OpResult::RightsRefused(_)
            | OpResult::NoSuchRevision { .. } => true,
            OpResult::Answered { .. }
            | OpResult::LeaseGranted { .. }
            | OpResult::Put { .. }
            | OpResult::Deleted { .. }
            | OpResult::Range(_)
            | OpResult::Ran { .. }
            | OpResult::Incremented { .. } => false,
        }
    }
}

/// The result of a command. A repeated request returns the result of its first execution.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CommandResult {
    /// Revision of the store after the command: one higher than before if the command changed
    /// anything.
    pub revision: u64,
    /// All conditions held, or there were none, and the command was not undone.
    pub succeeded: bool,
    /// One result for each step that ran. If a step undid the command, only the result of that
    /// step.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub results: Vec<OpResult>,
}
