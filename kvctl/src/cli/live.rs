//! Options of the commands that show the present state of the cluster.

use std::time::Duration;

use clap::Args;

use super::parse_duration;

/// Shortest time between two looks: each of them asks every node.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// `status`
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Show only this node, with all details; exit code 1 if it does not answer.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
}

/// `top`
#[derive(Debug, Args)]
#[command(
    after_help = "q or Ctrl-C ends it. If the output is not a terminal, or with -o plain, it prints one block of records in each interval, with an empty line behind it. The first field of a record names its kind: time, cluster, node, writes, warning or event. -o json prints one object in each interval."
)]
pub(crate) struct TopArgs {
    /// Time between two looks.
    #[arg(long, default_value = "1s", value_parser = parse_interval, value_name = "DURATION")]
    pub(crate) interval: Duration,
    /// Show only this node.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
    /// End after this many looks.
    #[arg(long, short = 'n', value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
}

/// `check ping`
#[derive(Debug, Args)]
pub(crate) struct PingArgs {
    /// The nodes; all members by default.
    #[arg(value_name = "NODE")]
    pub(crate) nodes: Vec<String>,
    /// Requests to each node.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) count: u32,
}

/// `check latency`
#[derive(Debug, Args)]
#[command(
    after_help = "A local read is answered by one node alone. A read is confirmed by a majority. A write is stored by a majority; it changes no key."
)]
pub(crate) struct LatencyArgs {
    /// How long to measure.
    #[arg(long, default_value = "3s", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) duration: Duration,
    /// Send the requests to this node.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text)?;
    if interval >= INTERVAL_MIN {
        Ok(interval)
    } else {
        Err(format!("must be at least {INTERVAL_MIN:?}"))
    }
}
