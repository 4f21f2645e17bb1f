//! What the commands print that create a cluster or show its state.

use kvd_api::health::{Health, State};
use kvd_api::memory::MemoryStatus;
use kvd_api::status::{NodeStatus, StorageStatus};
use kvd_timeline::Stages;

use super::past::HistoryExtent;
use super::records::RecordedEvent;
use schemars::JsonSchema;
use serde::Serialize;

/// The identity of a cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClusterName {
    /// Its id: 8 hexadecimal digits. Empty if no node has told it.
    pub(crate) id: String,
    /// Its name. Empty if no node has told it.
    pub(crate) name: String,
}

/// The files of a new cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClusterCreated {
    /// The new cluster.
    pub(crate) cluster: ClusterName,
    /// The directory with its certificates and bundles.
    pub(crate) dir: String,
    /// Its first members.
    pub(crate) nodes: Vec<FoundingNode>,
    /// The name of the new context; null with `--no-context`.
    pub(crate) context: Option<String>,
}

/// A node of a new cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct FoundingNode {
    /// The name of the node.
    pub(crate) name: String,
    /// Its id: 16 hexadecimal digits.
    pub(crate) id: String,
    /// Where others reach it: host and port.
    pub(crate) address: String,
    /// Where it listens: IP address and port.
    pub(crate) listen: String,
    /// Where it serves HTTP, if it does.
    pub(crate) http: Option<String>,
    /// Where it serves the etcd API, if it does.
    pub(crate) etcd: Option<String>,
    /// The path of its bundle.
    pub(crate) bundle: String,
}

/// The state of the cluster and of its nodes.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClusterReport {
    /// The cluster as a whole.
    pub(crate) cluster: ClusterSummary,
    /// How well it is, and why.
    pub(crate) health: Health,
    /// All nodes, or that of `--node`.
    pub(crate) nodes: Vec<NodeState>,
    /// The links between the members. With `--node`, only the links of that node.
    pub(crate) links: Vec<MemberLink>,
    /// What needs attention, for people.
    pub(crate) warnings: Vec<String>,
    /// The memory of the voter with the smallest budget, or of the node of `--node`; null if only
    /// nodes of older releases answer.
    pub(crate) memory: Option<MemberMemory>,
    /// The present revision and the history, at the node that has applied most; null if only nodes of
    /// older releases answer.
    pub(crate) history: Option<HistoryExtent>,
}

/// A link between two members.
#[derive(Clone, Serialize, JsonSchema, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberLink {
    /// The names of the members at its ends.
    pub(crate) nodes: Vec<String>,
    /// What carries it: `udp` or `tcp`.
    pub(crate) carrier: &'static str,
}

/// What takes the memory of a member, and its limits, in bytes.
#[derive(Serialize, JsonSchema)]
pub(crate) struct MemberMemory {
    /// The name of the member.
    pub(crate) node: String,
    #[serde(flatten)]
    pub(crate) status: MemoryStatus,
    /// About how many more connections fit into its memory.
    pub(crate) connections_left: u64,
}

/// The cluster as a whole.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClusterSummary {
    #[serde(flatten)]
    pub(crate) name: ClusterName,
    /// The cluster takes writes: it is healthy or degraded.
    pub(crate) healthy: bool,
    /// The state of the cluster.
    pub(crate) state: State,
    /// The number of voters that must agree.
    pub(crate) quorum: usize,
    /// The name of the leader, if there is one.
    pub(crate) leader: Option<String>,
}

/// What a node reports. If it is not `reachable`, only its name, id and address are known.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeState {
    #[serde(flatten)]
    pub(crate) status: NodeStatus,
    // It follows `status`, so it replaces the field of the same name there.
    /// The storage of the node.
    pub(crate) storage: NodeStorage,
    /// The node has met another history of the cluster, and takes no part until it is restarted.
    pub(crate) halted: bool,
    /// Only if the node is not reachable: why.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub(crate) error: Option<String>,
}

/// The storage of a node.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeStorage {
    #[serde(flatten)]
    pub(crate) status: StorageStatus,
    /// The disk of the node is slow.
    pub(crate) slow: bool,
}

/// The cluster at one time. One is printed in each interval.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LiveReport {
    #[serde(flatten)]
    pub(crate) status: ClusterReport,
    /// When the nodes were asked, as RFC 3339 in UTC.
    pub(crate) time: String,
    /// The writes of the last seconds; null while they are not known.
    pub(crate) writes: Option<WriteRate>,
    /// New events, without those that a steady cluster has all the time.
    pub(crate) events: Vec<RecordedEvent>,
    /// Nodes whose events cannot be read, and why.
    pub(crate) notes: Vec<String>,
}

/// The writes of the last seconds.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WriteRate {
    /// Answered writes per second.
    pub(crate) per_second: f64,
    /// Where a write spent its time on average, in microseconds.
    pub(crate) mean_us: Stages,
    /// The time of the slowest write, in microseconds.
    pub(crate) slowest_us: u64,
}

/// Whether the cluster serves. It is printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct HealthVerdict {
    /// The cluster has answered a read, and meets `--require-all` if that is given.
    pub(crate) healthy: bool,
    /// The state of the cluster.
    pub(crate) state: State,
    /// The number of further voters that may fail before writes stop.
    pub(crate) survives: usize,
    /// The state and its reasons, for people.
    pub(crate) reason: String,
    /// The CAs that the nodes trust; empty if the cluster is unavailable.
    pub(crate) trust: super::trust::TrustReport,
}

/// The leader.
#[derive(Serialize, JsonSchema)]
pub(crate) struct CurrentLeader {
    /// Its name.
    pub(crate) leader: String,
    /// Its term.
    pub(crate) term: u64,
}

/// Leadership was handed over.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaderChanged {
    /// Always true.
    pub(crate) ok: bool,
    /// The name of the new leader.
    pub(crate) leader: String,
}

/// The versions of `kvctl`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ProgramVersion {
    /// The version of the program.
    pub(crate) version: &'static str,
    /// The version of the client protocol.
    pub(crate) client_protocol: u8,
}
