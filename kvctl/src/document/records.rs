//! What the commands print that show what the nodes recorded.

use kvd_timeline::{Cause, Record};

use super::cluster::{ClusterReport, ProgramVersion};
use schemars::JsonSchema;
use serde::Serialize;

/// What the nodes recorded.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RecordedEvents {
    /// The events of all nodes, in one order.
    pub(crate) events: Vec<RecordedEvent>,
    /// What is missing or uncertain, for people.
    pub(crate) notes: Vec<String>,
}

/// One thing that happened in a node. The field `event` tells which other fields it has.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RecordedEvent {
    /// Microseconds since 1970, corrected for the differences between the clocks.
    pub(crate) at: i64,
    #[serde(flatten)]
    pub(crate) record: Record,
}

/// An explanation and its evidence.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Explained {
    /// The explanation, for people.
    pub(crate) text: String,
    /// The events that show it.
    pub(crate) events: Vec<RecordedEvent>,
}

/// Who leads, and why the leader changed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WhyLeader {
    /// The present state.
    pub(crate) present: LeaderExplained,
    /// The latest changes of the leader, the newest first.
    pub(crate) explanations: Vec<LeaderExplained>,
}

/// A change of the leader, or the present state.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaderExplained {
    #[serde(flatten)]
    pub(crate) explained: Explained,
    /// Why the last leader ceased to lead: one cause, alternatives, or none if it is not known.
    pub(crate) causes: Vec<Cause>,
    /// For how long the cluster took no writes, in milliseconds, if that is known.
    pub(crate) outage_ms: Option<u64>,
}

/// What made writes wait.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WhySlow {
    /// One explanation, or none if no write was recorded.
    pub(crate) explanations: Vec<Explained>,
}

/// The content of a debug bundle, which is printed if the file is `-`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DebugBundle {
    /// When it was made, as RFC 3339 in UTC.
    pub(crate) made: String,
    /// The versions of `kvctl`.
    pub(crate) program: ProgramVersion,
    /// The state of the cluster.
    pub(crate) status: ClusterReport,
    /// What the nodes recorded.
    pub(crate) records: RecordedEvents,
}

/// A debug bundle was written.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DebugBundleWritten {
    /// Always true.
    pub(crate) ok: bool,
    /// The path of the file.
    pub(crate) file: String,
    /// The number of events in it.
    pub(crate) events: usize,
}
