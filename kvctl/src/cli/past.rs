//! The arguments of `history` and `undo`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use crate::moment::Moment;

/// `history`
#[derive(Debug, Args)]
#[command(
    after_help = "WHEN is a revision or a time: 10:00, \"2027-01-08 10:00\", \"2 hours ago\", 2h, or
RFC 3339. A time without an offset is in the time zone of this machine."
)]
pub(crate) struct HistoryArgs {
    /// The key; with --prefix the prefix.
    pub(crate) key: OsString,
    /// List the revisions that have changed keys that begin with KEY.
    #[arg(long)]
    pub(crate) prefix: bool,
    /// With --prefix, list each changed key with its value.
    #[arg(long, requires = "prefix")]
    pub(crate) each: bool,
    /// Only changes from this revision or time on.
    #[arg(long, value_name = "WHEN")]
    pub(crate) since: Option<Moment>,
    /// Only changes up to this revision or time.
    #[arg(long, visible_alias = "at", value_name = "WHEN")]
    pub(crate) until: Option<Moment>,
    /// Only changes that this user or client has made.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) author: Option<String>,
    /// Print the time and the author of each change too, as --prefix always does.
    #[arg(long)]
    pub(crate) authors: bool,
}

/// `undo`
#[derive(Debug, Args)]
#[command(
    after_help = "It shows what it will do, and asks on a terminal. It leaves a key alone if the
key has changed since, has a lease, or needs a lease that has ended. It names
those keys, and exits with 1. A large undo prints the command that goes on after
an interruption."
)]
pub(crate) struct UndoArgs {
    /// The revision whose keys get their former values; see kvctl history.
    #[arg(required_unless_present = "to", conflicts_with = "to", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) revision: Option<u64>,
    /// Only keys with this prefix.
    #[arg(long, value_name = "PREFIX", value_parser = super::a_key())]
    pub(crate) prefix: Option<OsString>,
    /// Take back all changes after this revision or time, such as 10:00 or "2 hours ago".
    #[arg(long, value_name = "WHEN", requires = "prefix")]
    pub(crate) to: Option<Moment>,
    /// Write nothing; print the difference.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Where a large undo keeps the former values until it ends; by default beside the contexts.
    #[arg(long, value_name = "DIR")]
    pub(crate) save_in: Option<PathBuf>,
}
