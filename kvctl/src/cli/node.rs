//! The command line of `node`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::parse_duration;

/// The subcommands of `node`.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeVerb {
    /// Load the configuration and the certificates again.
    Reload {
        /// The nodes; by default the one of the admin socket or of a single endpoint, else all.
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Move leadership and load balancers away from a node.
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
    /// Change what nodes log.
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
    /// Stop a node after it has handed leadership over.
    #[command(after_help = "The process exits with code 0, so systemd does not start it again.")]
    Stop(OutageArgs),
    /// Write a snapshot now, and discard the log entries that no kept snapshot needs.
    #[command(after_help = "The command waits until the nodes have done so.")]
    DiscardLog {
        /// The nodes; all members by default.
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
        /// Discard nothing; print the logs as they are.
        #[arg(long)]
        dry_run: bool,
    },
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
