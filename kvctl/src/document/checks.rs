//! What the commands print that test and measure a cluster.

use schemars::JsonSchema;
use serde::Serialize;

/// The results of a check. They are printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct CheckResults {
    /// All results pass.
    pub(crate) pass: bool,
    /// One for each node, link or other subject.
    pub(crate) results: Vec<CheckResult>,
}

/// One result of a check.
#[derive(Serialize, JsonSchema)]
pub(crate) struct CheckResult {
    /// What was tested, such as the name of a node.
    pub(crate) subject: String,
    /// It has passed.
    pub(crate) pass: bool,
    /// The numbers behind the verdict, for people.
    pub(crate) text: String,
}

/// The round trips to the nodes. They are printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RoundTrips {
    /// One for each node.
    pub(crate) nodes: Vec<RoundTrip>,
}

/// The round trips to one node.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RoundTrip {
    /// The name of the node.
    pub(crate) name: String,
    /// The address that was dialled.
    pub(crate) address: String,
    /// The times; null if the node was not reached.
    pub(crate) times: Option<Timings>,
    /// Why the node was not reached.
    pub(crate) error: Option<String>,
}

/// How long requests take, one after the other.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Latencies {
    /// The node that was asked.
    pub(crate) node: String,
    /// One for each kind of request.
    pub(crate) requests: Vec<RequestLatency>,
}

/// How long one kind of request takes.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RequestLatency {
    /// `local read`, `read` or `write`.
    pub(crate) request: &'static str,
    #[serde(flatten)]
    pub(crate) times: Timings,
}

/// The durations of equal requests. They are 0 if none was answered.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Timings {
    /// How many requests were answered.
    pub(crate) answered: usize,
    /// How many were not.
    pub(crate) failed: u64,
    /// The shortest time, in microseconds.
    pub(crate) min_us: u64,
    /// The median, in microseconds.
    pub(crate) p50_us: u64,
    /// The 99th percentile, in microseconds.
    pub(crate) p99_us: u64,
    /// The longest time, in microseconds.
    pub(crate) max_us: u64,
}

/// Nodes have verified their logs. It is printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ScrubResults {
    /// The result on each node.
    pub(crate) nodes: Vec<ScrubResult>,
}

/// The log of one node. The numbers are null if there is an `error`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ScrubResult {
    /// The name of the node.
    pub(crate) name: String,
    /// The log was read, and nothing is damaged.
    pub(crate) pass: bool,
    /// Why the node gave no result.
    pub(crate) error: Option<String>,
    /// How many entries were read.
    pub(crate) entries: Option<u64>,
    /// Their size on disk.
    pub(crate) bytes: Option<u64>,
    /// The number of damaged places.
    pub(crate) damaged: Option<u64>,
    /// The index of the first damaged entry, if there is one.
    pub(crate) first_damaged: Option<u64>,
}
