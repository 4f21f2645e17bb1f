//! The command line of `member token`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::parse_duration;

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
