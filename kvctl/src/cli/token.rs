//! The command line of `token`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::{NewNodeArgs, parse_duration};

/// The subcommands of `token`.
#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// Add a node and print its bundle as one line: kvctl token create n4=10.0.0.4:7400 --ttl 1h
    Create(TokenArgs),
    /// List the nodes that were added and have not joined: kvctl token list
    List,
    /// Make an unused token worthless, by removing its node: kvctl token revoke n4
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
    after_help = "On the new machine, run kvd join --token TOKEN --start. A token contains the private key of its node, also after it has expired: keep it secret, and revoke it if it is not used."
)]
pub(crate) struct TokenArgs {
    /// Name and address of the new node.
    #[arg(value_name = "NODE=ADDR", required_unless_present = "bundle")]
    pub(crate) member: Option<String>,
    /// Time after which `kvd join` refuses the token.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "1h")]
    pub(crate) ttl: Duration,
    /// The member that the new node replaces once it has caught up.
    #[arg(long, value_name = "NODE")]
    pub(crate) replace: Option<String>,
    /// Add no node; print an existing bundle, such as one of `cluster init`, as a token.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["member", "replace", "NewNodeArgs"])]
    pub(crate) bundle: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) new: NewNodeArgs,
}
