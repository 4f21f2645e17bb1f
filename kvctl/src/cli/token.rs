//! The command lines of `member token`, and of `token`, which the help does not list.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::{NewNodeArgs, parse_duration};

/// `member token`
#[derive(Debug, Args)]
pub(crate) struct BundleTokenArgs {
    /// The bundle.
    pub(crate) file: PathBuf,
    /// Time in which the node must reach the cluster; otherwise it is removed. For a bundle of
    /// `kvctl init`, only `kvd join` checks it.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "1h")]
    pub(crate) ttl: Duration,
}

/// The subcommands of `token`.
#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// Add a node and print its bundle as one line.
    Create(TokenArgs),
    /// List the nodes that were added and have not joined.
    List,
    /// Make an unused token worthless, by removing its node.
    Revoke {
        /// The node of the token.
        node: String,
        /// Change nothing; print what would change.
        #[arg(long)]
        dry_run: bool,
    },
}

/// `token create`
#[derive(Debug, Args)]
#[command(
    after_help = "On the new machine, run kvd join --token - --start, and paste the token. A token contains the private key of its node, also after it has expired: keep it secret, and revoke it if it is not used."
)]
pub(crate) struct TokenArgs {
    /// Name and address of the new node.
    #[arg(value_name = "NODE=ADDR", required_unless_present = "bundle")]
    pub(crate) member: Option<String>,
    /// Time in which the node must reach the cluster; otherwise it is removed.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "1h")]
    pub(crate) ttl: Duration,
    /// The member that the new node replaces once it has caught up.
    #[arg(long, value_name = "NODE")]
    pub(crate) replace: Option<String>,
    /// Add no node; print an existing bundle, such as one of `kvctl init`, as a token.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["member", "replace", "NewNodeArgs"])]
    pub(crate) bundle: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) new: NewNodeArgs,
}
