//! Options of the commands that read what the nodes recorded.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::{Args, Subcommand};

use super::parse_duration;

/// The options of `timeline` that only a drawing has.
const DRAWING: [&str; 5] = ["messages", "ascii", "svg", "html", "mermaid"];

/// Which nodes.
#[derive(Debug, Default, Args)]
pub(crate) struct SourceArgs {
    /// Only this node; may be repeated.
    #[arg(long = "node", value_name = "NAME")]
    pub(crate) nodes: Vec<String>,
    /// Read the records of a node that does not run from its directory or data directory; may be repeated.
    #[arg(long = "data-dir", value_name = "DIR", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) dirs: Vec<PathBuf>,
}

/// `timeline`
#[derive(Debug, Args)]
pub(crate) struct TimelineArgs {
    /// How far back to look.
    #[arg(long, default_value = "10m", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) since: Duration,
    /// Show the minute around this time, UTC: 2026-12-18T03:12:00Z.
    #[arg(long, value_parser = parse_time, value_name = "TIME", conflicts_with = "since")]
    pub(crate) around: Option<SystemTime>,
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// List the events, one per line, instead of drawing them.
    #[arg(long, conflicts_with_all = DRAWING)]
    pub(crate) list: bool,
    /// List the events, and continue with new ones until the command is interrupted.
    #[arg(long, short, conflicts_with_all = DRAWING, conflicts_with_all = ["dirs", "around"])]
    pub(crate) follow: bool,
    /// Show all appended and committed entries.
    #[arg(long)]
    pub(crate) messages: bool,
    /// Draw with ASCII characters only.
    #[arg(long)]
    pub(crate) ascii: bool,
    /// Write a picture; `-`: standard output.
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
    /// Write a page with the picture, a zoom and all events, in one file; `-`: standard output.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Write a sequence diagram for Markdown pages; `-`: standard output.
    #[arg(long, value_name = "FILE")]
    pub(crate) mermaid: Option<PathBuf>,
}

/// `debug`
#[derive(Debug, Args)]
#[command(
    after_help = "The file has the status of all nodes and their events, but no keys, values or certificates."
)]
pub(crate) struct DebugArgs {
    /// A new file, by default one that is named after the time; `-` writes to standard output.
    #[arg(value_parser = OsStringValueParser::new().try_map(parse_debug_file))]
    pub(crate) file: Option<PathBuf>,
    /// How far back events are collected.
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) since: Duration,
}

/// `why`
#[derive(Debug, Subcommand)]
pub(crate) enum WhyVerb {
    /// Explain the latest changes of leadership; the default.
    Leader {
        /// How far back to look.
        #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "DURATION")]
        since: Duration,
        #[command(flatten)]
        source: SourceArgs,
    },
    /// Show where slow writes spent their time.
    Slow {
        /// How far back to look.
        #[arg(long, default_value = "10m", value_parser = parse_duration, value_name = "DURATION")]
        since: Duration,
        #[command(flatten)]
        source: SourceArgs,
    },
}

impl Default for WhyVerb {
    fn default() -> WhyVerb {
        WhyVerb::Leader {
            since: Duration::from_secs(3600),
            source: SourceArgs::default(),
        }
    }
}

/// Refuses the words that people mean as a subcommand: they would not look for a file of that name.
fn parse_debug_file(name: OsString) -> Result<PathBuf, String> {
    match name.to_str() {
        Some(word @ ("bundle" | "help")) => Err(format!(
            "kvctl debug has no subcommands; write ./{word} for a file of this name"
        )),
        _ => Ok(name.into()),
    }
}

fn parse_time(text: &str) -> Result<SystemTime, String> {
    humantime::parse_rfc3339_weak(text)
        .map_err(|_| "expected a time in UTC like 2026-12-18T03:12:00Z".to_owned())
}
