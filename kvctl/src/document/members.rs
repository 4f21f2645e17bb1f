//! What the commands for members and nodes print.

use kvd_api::protocol::Quorum;
use schemars::JsonSchema;
use serde::Serialize;

/// The members of the cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Members {
    /// All members.
    pub(crate) members: Vec<Member>,
    /// Their quorum.
    pub(crate) quorum: Quorum,
}

/// A member.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Member {
    /// The name of the node.
    pub(crate) name: String,
    /// Its id: 16 hexadecimal digits.
    pub(crate) id: String,
    /// Where others reach it: host and port.
    pub(crate) address: String,
    /// `joining`, `learner`, `voter` or `removed`.
    pub(crate) state: &'static str,
    /// The member whose place it takes once it has caught up.
    pub(crate) replaces: Option<String>,
    /// The answering node reaches it.
    pub(crate) reachable: bool,
    /// It leads the cluster.
    pub(crate) leader: bool,
}

/// The members were changed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct MembersChanged {
    /// Always true.
    pub(crate) ok: bool,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The quorum before the change.
    pub(crate) before: Quorum,
    /// The quorum after the change.
    pub(crate) after: Quorum,
    /// The paths of the bundles that were written for new nodes.
    pub(crate) bundles: Vec<String>,
}

/// One node was told new addresses, with `--local`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AddressesTold {
    /// Always true.
    pub(crate) ok: bool,
    /// The name of that node.
    pub(crate) told: String,
}

/// A token with which a node joins.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TokenCreated {
    /// Always true.
    pub(crate) ok: bool,
    /// The name of the new node.
    pub(crate) node: String,
    /// The token. It is a secret.
    pub(crate) token: String,
    /// When it expires, as RFC 3339 in UTC.
    pub(crate) expires: String,
}

/// The tokens that were not used.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Tokens {
    /// One for each member that has not joined.
    pub(crate) tokens: Vec<OpenToken>,
}

/// A token that was not used.
#[derive(Clone, Serialize, JsonSchema)]
pub(crate) struct OpenToken {
    /// The name of the new node.
    pub(crate) node: String,
    /// Its host and port.
    pub(crate) address: String,
    /// `waiting` or `expired`.
    pub(crate) state: &'static str,
    /// When it expires, as RFC 3339 in UTC; null if that is not known.
    pub(crate) expires: Option<String>,
}

/// Nodes got an order. If several did, this is printed also when some failed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodesTold {
    /// The result on each node.
    pub(crate) nodes: Vec<NodeTold>,
}

/// The result of an order on one node.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeTold {
    /// The name of the node.
    pub(crate) name: String,
    /// The node has carried out the order.
    pub(crate) ok: bool,
    /// The settings that have changed.
    pub(crate) applied: Vec<String>,
    /// The settings that change only with a restart.
    pub(crate) need_restart: Vec<String>,
    /// Why the order failed.
    pub(crate) error: Option<String>,
}

/// A node was drained or stopped.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeAway {
    /// Always true.
    pub(crate) ok: bool,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The name of the node.
    pub(crate) node: String,
    /// The quorum without it.
    pub(crate) after: Quorum,
}

/// Nodes were told to discard their logs. It is printed also when some have not.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LogsDiscarded {
    /// The result on each node.
    pub(crate) nodes: Vec<LogDiscarded>,
}

/// The log of one node.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LogDiscarded {
    /// The name of the node.
    pub(crate) name: String,
    /// The node has written its snapshot.
    pub(crate) done: bool,
    /// How far it came, or why it cannot be reached; for people.
    pub(crate) state: String,
    /// The first entry of its log.
    pub(crate) first_index: BeforeAndAfter,
    /// The last entry in its snapshot.
    pub(crate) snapshot_index: u64,
    /// The size of its log.
    pub(crate) log_bytes: BeforeAndAfter,
}

/// A number that the command changes.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BeforeAndAfter {
    /// When the command began.
    pub(crate) before: u64,
    /// When it ended.
    pub(crate) after: u64,
}
