//! The command line of `node`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::parse_duration;

/// The subcommands of `node`.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeVerb {
    /// Load the configuration and the certificates again: kvctl node reload
    Reload {
        /// The nodes; by default the one of the admin socket or of a single endpoint, else all.
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Move leadership and load balancers away from a node: kvctl node drain n2
    #[command(
        after_help = "The node hands leadership over, leaves elections to others, and fails /readyz. It still votes and answers requests. A restart or --undo ends this."
    )]
    Drain {
        #[command(flatten)]
        outage: OutageArgs,
        /// Put the node back into service.
        #[arg(long, conflicts_with_all = ["force", "dry_run"])]
        undo: bool,
    },
    /// Change what nodes log: kvctl node log-level debug n2 --for 10m
    LogLevel {
        /// error, warn, info, debug, trace, or a filter like info,raft_net=debug.
        level: String,
        /// The nodes; by default the one of the admin socket or of a single endpoint, else all.
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
        /// Return to the previous level after this time; by default at the next restart.
        #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration)]
        time: Option<Duration>,
    },
    /// Stop a node after it has handed leadership over: kvctl node stop n2
    #[command(
        after_help = "The process ends with exit code 0, so systemd does not start it again."
    )]
    Stop(OutageArgs),
}

/// A node that is taken out of service.
#[derive(Debug, Args)]
pub(crate) struct OutageArgs {
    /// The node; by default the one of the admin socket or of a single endpoint.
    pub(crate) node: Option<String>,
    /// Go on although the other voters are not a quorum.
    #[arg(long)]
    pub(crate) force: bool,
    /// Change nothing; print the quorum without this node.
    #[arg(long)]
    pub(crate) dry_run: bool,
}
