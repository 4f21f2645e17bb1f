//! Options of the commands that test the cluster.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::parse_duration;

/// The subcommands of `check`.
#[derive(Debug, Subcommand)]
pub(crate) enum CheckVerb {
    /// Write at a steady rate, and judge rate and times: kvctl check perf --load m
    Perf(LoadArgs),
    /// Judge the speed and the free space of the disks: kvctl check disk
    Disk,
    /// Judge the round trips to the nodes and between them: kvctl check net
    Net,
    /// Compare the data of all nodes: kvctl check data
    Data,
    /// Write and read through all nodes, and check that no read is stale: kvctl check linearizable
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
