//! The arguments of `import`, `export` and `apply`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, ValueEnum};

use crate::moment::Moment;

/// The arguments that only the import of a file has.
const OF_FILES: [&str; 3] = ["file", "resume", "ReadingArgs"];

/// `import`
#[derive(Debug, Args)]
#[command(
    after_help = "A file is checked to its end before the first key is written. If it can be read
in two ways, the error names the option that decides. Input from a pipe is
written as it arrives.

--from-etcd copies the keys of one revision, with their leases, and raises the
cluster's revision above etcd's, which drops all past revisions. Users and roles
are not copied. It needs an administrator's certificate."
)]
#[command(mut_group("EtcdAccessArgs", |group| group.conflicts_with_all(OF_FILES)))]
pub(crate) struct ImportArgs {
    /// The file; `-` reads standard input.
    #[arg(required_unless_present = "from_etcd", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) file: Option<PathBuf>,
    /// Write nothing; print the first pairs and how the file was read, or count etcd's keys.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Put this before each key of a file. From etcd, copy only the keys that have it.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) prefix: Option<OsString>,
    /// Keys per write; each write is atomic.
    #[arg(long, default_value_t = 16, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=128))]
    pub(crate) batch: u16,
    /// Maximum number of keys per second.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Skip what an interrupted import of the same file has written.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) resume: bool,
    #[command(flatten)]
    pub(crate) reading: ReadingArgs,
    #[command(flatten)]
    pub(crate) etcd: EtcdArgs,
    #[command(flatten)]
    pub(crate) etcd_access: EtcdAccessArgs,
}

/// The options of an import from etcd.
#[derive(Debug, Args)]
#[command(next_help_heading = "Copying from etcd")]
#[group(conflicts_with_all = OF_FILES)]
pub(crate) struct EtcdArgs {
    /// Copy a running etcd: its client addresses, HOST:PORT or URLs.
    #[arg(long, value_delimiter = ',', value_name = "ADDR,...")]
    pub(crate) from_etcd: Vec<String>,
    /// Then apply etcd's changes until Ctrl-C or TERM, and show the lag.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) follow: bool,
    /// Delete the keys that etcd does not have; with --prefix, only below it.
    #[arg(long)]
    pub(crate) prune: bool,
    /// Undo what was written or deleted in the cluster since the last import.
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Drop the past revisions of the cluster's other keys too.
    #[arg(long)]
    pub(crate) drop_history: bool,
    /// Copy from an etcd with auth although the cluster has auth off.
    #[arg(long)]
    pub(crate) without_auth: bool,
}

/// How kvctl proves itself to etcd.
#[derive(Debug, Default, Args)]
pub(crate) struct EtcdAccessArgs {
    /// CA certificates of etcd, PEM; turns on TLS.
    #[arg(long, value_name = "FILE")]
    pub(crate) etcd_ca: Option<PathBuf>,
    /// Client certificate for etcd, PEM.
    #[arg(long, value_name = "FILE", requires_all = ["etcd_ca", "etcd_key"])]
    pub(crate) etcd_cert: Option<PathBuf>,
    /// Private key of that certificate, PEM.
    #[arg(long, value_name = "FILE", requires = "etcd_cert")]
    pub(crate) etcd_key: Option<PathBuf>,
    /// User of etcd. The password may also be in KVCTL_ETCD_PASSWORD.
    #[arg(long, value_name = "NAME[:PASSWORD]")]
    pub(crate) etcd_user: Option<String>,
    /// A file with the password of that user.
    #[arg(long, value_name = "FILE", requires = "etcd_user")]
    pub(crate) etcd_password_file: Option<PathBuf>,
}

/// The options that decide how a file is read.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Reading the file")]
pub(crate) struct ReadingArgs {
    /// Format of the file; by default its name decides, else it is tsv.
    #[arg(long, value_enum)]
    pub(crate) format: Option<ImportFormat>,
    /// Read the file as csv with this separator: one character, or tab.
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    pub(crate) delimiter: Option<u8>,
    /// The column or JSON field with the keys; by default "key".
    #[arg(long, value_name = "NAME")]
    pub(crate) key_column: Option<String>,
    /// The column or JSON field with the values; by default "value".
    #[arg(long, value_name = "NAME")]
    pub(crate) value_column: Option<String>,
    /// The first row is a header, and no other row is.
    #[arg(long)]
    pub(crate) header: bool,
    /// Every row is a key and a value.
    #[arg(long, conflicts_with_all = ["header", "key_column", "value_column"])]
    pub(crate) no_header: bool,
    /// Ignore the first N lines, such as a title.
    #[arg(long, value_name = "N")]
    pub(crate) skip_lines: Option<u32>,
    /// Backslashes are text in tsv and env, and so are $, ` and a#b in a value of env, and the base64 of a dump.
    #[arg(long)]
    pub(crate) raw: bool,
    /// The values of JSON records are base64. Dumps of Consul and etcd need no option.
    #[arg(long)]
    pub(crate) base64: bool,
    /// Spaces around a cell of csv or tsv.
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) spaces: Option<Treatment>,
    /// Carriage returns at the end of lines of tsv.
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) carriage_returns: Option<Treatment>,
    /// The ' that marks a cell of csv such as '=1+1 as text.
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) apostrophes: Option<Treatment>,
    /// Encoding of a file without a byte order mark; by default utf-8.
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) encoding: Option<TextEncoding>,
}

/// File formats of `import`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ImportFormat {
    /// KEY, tab, VALUE, with \t \n \\ \xNN.
    Tsv,
    /// A table, as spreadsheets write it.
    Csv,
    /// An array of objects with "key" and "value", or one object.
    Json,
    /// One JSON object per line with "key" and "value".
    #[value(alias = "ndjson")]
    Jsonl,
    /// One JSON object; each of its names is a key.
    JsonObject,
    /// NAME=VALUE, as in a .env file.
    #[value(alias = "dotenv")]
    Env,
}

impl ImportFormat {
    pub(crate) fn name(self) -> &'static str {
        match self {
            ImportFormat::Tsv => "tsv",
            ImportFormat::Csv => "csv",
            ImportFormat::Json => "json",
            ImportFormat::Jsonl => "jsonl",
            ImportFormat::JsonObject => "json-object",
            ImportFormat::Env => "env",
        }
    }
}

/// Whether characters that may belong to the layout of a file are part of its keys and values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Treatment {
    Keep,
    #[value(aliases = ["trim", "strip"])]
    Drop,
}

/// Encodings that a file does not declare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TextEncoding {
    #[value(name = "utf-8", alias = "utf8")]
    Utf8,
    #[value(name = "windows-1252", aliases = ["cp1252", "latin1", "iso-8859-1"])]
    Windows1252,
    Bytes,
}

/// `apply`
#[derive(Debug, Args)]
#[command(
    after_help = "A file becomes keys by its nested names. In a directory, the path of each file
becomes a key, and its bytes the value.

Only keys that differ are written, all in one revision. Nothing is written if
somebody has changed the prefix meanwhile. Keys with a lease are left alone."
)]
pub(crate) struct ApplyArgs {
    /// A directory, or a file of JSON, YAML, TOML or .env; `-` reads standard input.
    #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) path: PathBuf,
    /// Put this before each key.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) prefix: OsString,
    /// Delete the keys below the prefix that the files lack. On a terminal it asks first.
    #[arg(long)]
    pub(crate) prune: bool,
    /// Write nothing; print the difference.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// As --dry-run, but exit with 1 if there is a difference.
    #[arg(long)]
    pub(crate) check: bool,
    /// In a directory, read files of JSON, YAML, TOML and .env by their nested names.
    #[arg(long, conflicts_with = "format")]
    pub(crate) expand: bool,
    /// Use several revisions if the changes do not fit into one write.
    #[arg(long)]
    pub(crate) in_parts: bool,
    /// Format of the file; by default its name decides.
    #[arg(long, value_enum)]
    pub(crate) format: Option<TreeFormat>,
    /// Backslashes, $, ` and a#b are text in a value of .env.
    #[arg(long)]
    pub(crate) raw: bool,
    /// Encoding of files without a byte order mark; by default utf-8.
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) encoding: Option<TextEncoding>,
}

/// File formats of `apply`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TreeFormat {
    Json,
    #[value(alias = "yml")]
    Yaml,
    Toml,
    #[value(alias = "dotenv")]
    Env,
}

impl TreeFormat {
    /// The format that the name of a file stands for.
    pub(crate) fn of_name(file: &Path) -> Option<TreeFormat> {
        let name = file.file_name()?.to_string_lossy();
        let by_extension = TreeFormat::from_str(name.rsplit_once('.')?.1, true).ok();
        by_extension.or(name.starts_with(".env.").then_some(TreeFormat::Env))
    }
}

/// `export`
#[derive(Debug, Args)]
#[command(
    after_help = "import reads every --format. -o csv, -o json and -o jsonl do the same as
--format; -o raw prints tsv without escapes.

The keys of locks and elections are left out. Other keys are printed without
their leases."
)]
pub(crate) struct ExportArgs {
    /// Only keys with this prefix.
    pub(crate) prefix: Option<OsString>,
    /// Format of the file; by default tsv.
    #[arg(long, value_enum)]
    pub(crate) format: Option<FileFormat>,
    /// Send the request to this node; with --consistency local, read the node's own state.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
    /// Read the keys as they were at this revision or time, such as 10:00 or "2 hours ago".
    #[arg(long, value_name = "WHEN")]
    pub(crate) at: Option<Moment>,
    /// Read a backup of kvd or a snapshot of etcd, without a cluster.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["node", "at"])]
    pub(crate) backup: Option<PathBuf>,
}

/// File formats of `export`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FileFormat {
    /// KEY, tab, VALUE, with \t \n \\ \xNN.
    Tsv,
    /// A table for spreadsheets, with a header; text only.
    Csv,
    /// One JSON object with all keys and their versions.
    Json,
    /// One JSON object per line with "key" and "value".
    #[value(alias = "ndjson")]
    Jsonl,
}

fn parse_delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"\\t" | b"tab" => Ok(b'\t'),
        [character] if character.is_ascii() && !b"\"\r\n".contains(character) => Ok(*character),
        _ => Err("expected one character, or tab".to_owned()),
    }
}
