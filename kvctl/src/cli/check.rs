//! Options of the commands that test the cluster.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::{LatencyArgs, PingArgs, parse_duration};

/// `check`
#[derive(Debug, Args)]
#[command(after_help = "Without a command it runs net, disk and data, which change no key.")]
pub(crate) struct CheckArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<CheckVerb>,
}

/// The subcommands of `check`.
#[derive(Debug, Subcommand)]
pub(crate) enum CheckVerb {
    /// Judge the round trips to the nodes and between them.
    Net,
    /// Judge the speed and the free space of the disks.
    Disk,
    /// Compare the data of all nodes.
    Data,
    /// Measure the round trip to each node.
    Ping(PingArgs),
    /// Measure how long reads and writes take.
    Latency(LatencyArgs),
    /// Verify the whole log of each node; damaged entries are reported and repaired from peers.
    Scrub {
        /// The nodes to check; all members by default.
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Write at a steady rate, and judge rate and times.
    Perf(LoadArgs),
    /// Write and read through all nodes, and check that no read is stale.
    Linearizable(LoadArgs),
}

/// Options of the checks that write. Their keys begin with `kvctl-check/` and are removed at the
/// end.
#[derive(Debug, Args)]
#[command(
    after_help = "The keys that it writes begin with kvctl-check/ and are removed at the end."
)]
pub(crate) struct LoadArgs {
    /// How much load.
    #[arg(long, value_enum, default_value_t = Load::S)]
    pub(crate) load: Load,
    /// How long to write.
    #[arg(long, default_value = "10s", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) duration: Duration,
}

/// How much load a check puts on the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Load {
    /// 150 writes per second, or 2 clients at each node.
    S,
    /// 1000 writes per second, or 8 clients at each node.
    M,
    /// 8000 writes per second, or 32 clients at each node.
    L,
}
