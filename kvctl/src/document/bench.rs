//! What `kvctl bench` prints.

use schemars::JsonSchema;
use serde::Serialize;

/// The results of a load. They are printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Benchmark {
    /// The load that each store got.
    pub(crate) load: BenchLoad,
    /// The cluster, and then the store of `--etcd`.
    pub(crate) stores: Vec<BenchStore>,
    /// The rate of the first store divided by that of the second. It is null with one store, with
    /// `--rate`, or if the second answered nothing in a round.
    pub(crate) ratio: Option<Spread>,
}

/// The load of a run.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BenchLoad {
    /// `put`, `get` or `mixed`.
    pub(crate) mix: &'static str,
    /// The most requests in flight.
    pub(crate) clients: u32,
    /// The connections that they share.
    pub(crate) connections: u32,
    /// The requests that were due per second. If it is null, times count from when a request was
    /// sent; otherwise from when it was due.
    pub(crate) rate: Option<u32>,
    /// How many different keys there are.
    pub(crate) keys: u64,
    /// The size of a key.
    pub(crate) key_bytes: usize,
    /// The size of a value.
    pub(crate) value_bytes: usize,
    /// How many rounds each store had.
    pub(crate) rounds: u32,
    /// The length of a round, in milliseconds.
    pub(crate) duration_ms: u64,
}

/// The results of one store.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BenchStore {
    /// `kvd`, `kvd (etcd API)` or `etcd`; `etcd API` if it is not known which of the last two.
    pub(crate) name: &'static str,
    /// What the keys of this run begin with, escaped as in plain output.
    pub(crate) prefix: String,
    /// All connections of all rounds began at the leader.
    pub(crate) at_leader: bool,
    /// Answered requests per second, over the rounds.
    pub(crate) per_second: Spread,
    /// Answered requests per second, for each round.
    pub(crate) rounds: Vec<f64>,
    /// One for each kind of request in the mix.
    pub(crate) requests: Vec<BenchRequests>,
    /// Why requests failed, also in a warm-up. Rare reasons may be counted together.
    pub(crate) failures: Vec<BenchFailure>,
    /// The processor time of kvctl during the rounds, in percent of one processor.
    pub(crate) own_cpu_percent: f64,
    /// The processor time of kvctl for each request, in microseconds.
    pub(crate) own_cpu_us_per_request: f64,
}

/// A figure of several rounds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Spread {
    /// The lowest.
    pub(crate) min: f64,
    /// The median.
    pub(crate) median: f64,
    /// The highest.
    pub(crate) max: f64,
}

/// The requests of one kind in all rounds. The times are of the answered ones, or 0 without any.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BenchRequests {
    /// `put` or `get`.
    pub(crate) request: &'static str,
    /// How many were answered.
    pub(crate) answered: u64,
    /// How many failed.
    pub(crate) failed: u64,
    /// Answers per second, as the median of the rounds.
    pub(crate) per_second: f64,
    /// The median, in microseconds.
    pub(crate) p50_us: u64,
    /// The 90th percentile, in microseconds.
    pub(crate) p90_us: u64,
    /// The 99th percentile, in microseconds.
    pub(crate) p99_us: u64,
    /// The 99.9th percentile, in microseconds.
    pub(crate) p999_us: u64,
    /// The longest time, in microseconds.
    pub(crate) max_us: u64,
}

/// Requests that failed for one reason.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BenchFailure {
    /// The reason, for people.
    pub(crate) reason: String,
    /// How many.
    pub(crate) count: u64,
    /// These requests certainly had no effect.
    pub(crate) definite: bool,
}
