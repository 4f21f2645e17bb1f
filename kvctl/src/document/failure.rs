//! What a command prints when it fails.

use kvd_client::text::documents::Text;
use schemars::JsonSchema;
use serde::Serialize;

/// A command has failed. Any command can print this instead of its result.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Failure {
    /// Always false.
    pub(crate) ok: bool,
    /// The exit code of `kvctl`.
    pub(crate) exit_code: u8,
    #[serde(flatten)]
    pub(crate) kind: ErrorKind,
    /// What happened, for people. The wording may change.
    pub(crate) message: String,
    /// What is known, for people.
    pub(crate) known: Vec<String>,
    /// What to do next, for people.
    pub(crate) help: Option<String>,
    #[serde(flatten)]
    pub(crate) circumstances: Circumstances,
}

/// The name of an error, and its facts. Scripts rely on the names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "error", rename_all = "snake_case")]
pub(crate) enum ErrorKind {
    /// The command line or an input file is wrong.
    Usage,
    /// The answer is no, for a reason without a name of its own.
    No,
    /// The key is absent, or has no kept versions.
    NoSuchKey {
        /// The key.
        key: Text,
    },
    /// The condition of a write does not hold. Nothing was written.
    ConditionFailed {
        /// The key.
        key: Text,
        /// The present version of the key; null if it is absent.
        version: Option<u64>,
        /// The revision of the last write to the key; null if it is absent.
        mod_revision: Option<u64>,
        /// The number of `--fence`. If it is given, that lock may be what is gone.
        fence: Option<u64>,
    },
    /// The key does not hold a decimal 64-bit integer.
    NotANumber {
        /// The key.
        key: Text,
    },
    /// The sum does not fit into 64 bits.
    Overflow {
        /// The key.
        key: Text,
    },
    /// The lease was revoked, or its time is over.
    NoSuchLease {
        /// The id of the lease.
        id: u64,
    },
    /// The revision was dropped from the history, or does not exist yet.
    NoSuchRevision {
        /// The revision that was asked for.
        revision: u64,
        /// The oldest revision that can be read, if it is known.
        oldest: Option<u64>,
        /// The newest revision.
        newest: u64,
    },
    /// No member has this name.
    NoSuchNode {
        /// The name that was given.
        node: String,
        /// The names of the members.
        members: Vec<String>,
    },
    /// There is no such context.
    NoSuchContext {
        /// The name that was given; null if the default context was meant.
        context: Option<String>,
    },
    /// There is no such user.
    NoSuchUser {
        /// The name that was given.
        user: String,
    },
    /// There is no such role.
    NoSuchRole {
        /// The name that was given.
        role: String,
    },
    /// A user or a role with this name exists already.
    NameTaken {
        /// The name that was given.
        name: String,
    },
    /// Nobody leads the cluster, or the election.
    NoLeader,
    /// The lock was not free in time.
    LockBusy {
        /// The name of the lock.
        lock: String,
        /// Who holds it, if anybody still does.
        holder: Option<Text>,
    },
    /// The lock of `--fence` is not held any more.
    LockNotHeld {
        /// Its fencing number.
        fence: u64,
        /// How many keys were deleted before that.
        deleted: u64,
    },
    /// The lock or the election was lost while this client held it.
    LockLost,
    /// The user answered no to the question.
    Declined,
    /// The file is damaged, is no backup, or is from a newer release.
    BadBackup,
    /// No node could be reached, or not the one that the command is for.
    Unreachable,
    /// There was no leader or quorum in time. Nothing was written.
    NoQuorum,
    /// The write may have taken effect, or may still take effect.
    OutcomeUnknown,
    /// The certificate is refused, or its owner may not do this.
    NotAuthorised,
    /// Something is beyond its limit. Nothing was written.
    TooLarge {
        /// What is too large, such as `key` or `value`.
        what: String,
        /// Its size: bytes, steps of a transaction, or milliseconds of a time to live. Of a very
        /// long input, only the part that was read counts.
        size: u64,
        /// The limit, in the same unit.
        limit: u64,
    },
    /// A node has too much to do. Nothing was written.
    Overloaded {
        /// What there is too much of.
        what: String,
        /// The limit.
        limit: u64,
    },
    /// The nodes have no free space. Nothing was written.
    NoSpace,
    /// The id of `--request-id` was used for another command.
    RequestIdReused,
    /// A node runs a release that does not know the request.
    Unsupported,
    /// Another change of the members is under way.
    MembersBusy,
    /// The cluster would lose its quorum. Nothing was changed.
    QuorumAtRisk {
        /// The number of voters that could take a write afterwards.
        reachable: u32,
        /// The number of voters that would have to agree.
        quorum: u32,
    },
    /// The request was refused, for a reason without a name of its own.
    Refused,
    /// The node ended a long answer early. Run the command again.
    Incomplete,
    /// A line of a script for `kvctl shell` failed. The exit code is that of the line.
    LineFailed,
    /// A signal ended the command.
    Interrupted,
    /// A bug, or this machine failed, as with a file that cannot be written.
    Internal,
}

/// Facts that errors of any name can have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Circumstances {
    /// The line of the input that the error is about, counted from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub(crate) line: Option<u64>,
    /// Only from `import`: how many keys were certainly written before the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub(crate) written: Option<u64>,
    /// The nodes that were asked, if none gave the answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Asked")]
    pub(crate) asked: Option<Asked>,
}

/// The nodes that were asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Asked {
    /// How each one answered.
    pub(crate) nodes: Vec<AskedNode>,
    /// For how long they were asked, in milliseconds.
    pub(crate) waited_ms: u64,
    /// The number of voters, if a node has told it.
    pub(crate) voters: Option<usize>,
    /// The number of voters that must agree, if a node has told it.
    pub(crate) quorum: Option<usize>,
    /// The number of nodes that answered.
    pub(crate) reachable: usize,
}

/// A node that was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct AskedNode {
    /// Its name, if it is known.
    pub(crate) name: Option<String>,
    /// The address that was dialled.
    pub(crate) address: String,
    /// It has answered.
    pub(crate) answered: bool,
    /// What it answered or why it did not, for people.
    pub(crate) text: String,
}
