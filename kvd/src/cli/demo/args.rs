//! The options of `kvd demo`. Pure.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kvd_client::text::duration::parse_duration;

use super::line::parse_share;

/// `kvd demo`
#[derive(Debug, clap::Args)]
pub(crate) struct DemoArgs {
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) nodes: u8,
    /// Directory for the data; without it a temporary directory is used and removed.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Execute the lines of a file (`-`: standard input) and stop at the first failure.
    #[arg(long, value_name = "FILE")]
    pub(crate) script: Option<PathBuf>,
    /// Serve until a signal, without the shell.
    #[arg(long, conflicts_with = "script")]
    pub(crate) no_shell: bool,
    /// Delay everything that nodes send to each other: 2ms.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) latency: Option<Duration>,
    /// Drop a share of the datagrams between nodes: 1%.
    #[arg(long, value_name = "PERCENT", value_parser = parse_share)]
    pub(crate) loss: Option<f64>,
    /// Slow the disks: 10x makes each sync take ten times as long.
    #[arg(long, value_name = "FACTOR", value_parser = parse_factor)]
    pub(crate) slow: Option<f64>,
    /// Draw what the nodes did when the demo ends. The ending of FILE selects the format: .svg,
    /// .html or .md.
    #[arg(long, value_name = "FILE", value_parser = parse_drawing)]
    pub(crate) timeline_out: Option<PathBuf>,
}

/// Formats of a timeline in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Svg,
    Html,
    Markdown,
}

impl Format {
    /// The format that the ending of a file selects.
    pub(super) fn of(file: &Path) -> Option<Format> {
        match file.extension()?.to_str()? {
            "svg" => Some(Format::Svg),
            "html" => Some(Format::Html),
            "md" => Some(Format::Markdown),
            _ => None,
        }
    }
}

/// Parses the name of a file for a timeline.
fn parse_drawing(file: &str) -> Result<PathBuf, String> {
    let file = PathBuf::from(file);
    match Format::of(&file) {
        Some(_) => Ok(file),
        None => Err("the name must end with .svg, .html or .md".into()),
    }
}

/// Parses `10x`.
fn parse_factor(text: &str) -> Result<f64, String> {
    let factor = text
        .strip_suffix('x')
        .and_then(|number| number.parse().ok());
    factor
        .filter(|factor| (1.0..=10_000.0).contains(factor))
        .ok_or_else(|| "say 10x for ten times slower; 1x is no change, 10000x the most".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn factors_and_names_of_drawings_are_checked() {
        assert_eq!(parse_factor("2.5x"), Ok(2.5));
        for wrong in ["10", "x", "0.5x", "-3x", "NaNx", "infx"] {
            assert!(parse_factor(wrong).is_err(), "{wrong}");
        }
        assert_eq!(Format::of(Path::new("a.b/x.md")), Some(Format::Markdown));
        assert!(parse_drawing("x.svg").is_ok());
        for wrong in ["x", "x.png", ".svg"] {
            assert!(parse_drawing(wrong).is_err(), "{wrong}");
        }
    }
}
