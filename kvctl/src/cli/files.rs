//! The arguments of `import` and `export`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, ValueEnum};

/// File formats of `export`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FileFormat {
    /// KEY, tab, VALUE, with \t \n \\ \xNN.
    Tsv,
    /// One JSON object per line with "key" and "value".
    Jsonl,
}

/// File formats of `import`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ImportFormat {
    /// KEY, tab, VALUE, with \t \n \\ \xNN.
    Tsv,
    /// One JSON object per line with "key" and "value".
    Jsonl,
    /// Two columns, as spreadsheets write them.
    Csv,
}

impl ImportFormat {
    pub(crate) fn name(self) -> &'static str {
        match self {
            ImportFormat::Tsv => "tsv",
            ImportFormat::Jsonl => "jsonl",
            ImportFormat::Csv => "csv",
        }
    }
}

/// `import`
#[derive(Debug, Args)]
#[command(
    after_help = "In tsv a backslash begins an escape: write C:\\temp as C:\\\\temp, or use --raw or --format csv, which have no escapes.\nA file is checked to its end before the first key is written; input from a pipe is written as it arrives."
)]
pub(crate) struct ImportArgs {
    /// The file; `-` reads standard input.
    #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) file: PathBuf,
    /// Format of the file; by default it follows from the file's extension, and is tsv for unknown
    /// ones.
    #[arg(long, value_enum)]
    pub(crate) format: Option<ImportFormat>,
    /// Read tsv without escapes; a carriage return at the end of a line is then part of the value.
    #[arg(long)]
    pub(crate) raw: bool,
    /// Field separator of csv, if it cannot be detected.
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    pub(crate) delimiter: Option<u8>,
    /// Write nothing; print the first pairs and how the file was read.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Keys per write; each write is atomic.
    #[arg(long, default_value_t = 16, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=128))]
    pub(crate) batch: u16,
    /// Maximum number of keys per second.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Skip what an interrupted import of the same file has written.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) resume: bool,
}

/// `export`
#[derive(Debug, Args)]
#[command(
    after_help = "The keys of locks and elections are left out. Other keys are printed without their leases."
)]
pub(crate) struct ExportArgs {
    /// Only keys with this prefix.
    pub(crate) prefix: Option<OsString>,
    /// Format of the output.
    #[arg(long, value_enum, default_value_t = FileFormat::Tsv)]
    pub(crate) format: FileFormat,
    /// Send the request to this node; with --consistency local, read the node's own state.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
}

fn parse_delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"\\t" | b"tab" => Ok(b'\t'),
        [character] if character.is_ascii() && !b"\"\r\n".contains(character) => Ok(*character),
        _ => Err("expected one character, or tab".to_owned()),
    }
}
