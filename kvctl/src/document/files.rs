//! What the commands print that read or write files.

use kvd_client::text::documents::{Item, Text};

use super::cluster::ClusterName;
use schemars::JsonSchema;
use serde::Serialize;

/// A file was imported.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Imported {
    /// How many keys were written.
    pub(crate) keys: u64,
    /// How many keys `--resume` skipped.
    pub(crate) skipped: u64,
    /// The size of the written keys and values.
    pub(crate) bytes: u64,
    /// How long the import took.
    pub(crate) seconds: f64,
    #[serde(flatten)]
    pub(crate) reading: Reading,
}

/// What `--dry-run` found.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WouldImport {
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// How many keys would be written.
    pub(crate) keys: u64,
    /// The first few of them.
    pub(crate) first: Vec<Pair>,
    #[serde(flatten)]
    pub(crate) reading: Reading,
}

/// A prefix was compared with files, and made equal to them.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Applied {
    /// Nothing was changed, because of `--dry-run` or `--check`.
    pub(crate) dry_run: bool,
    /// The revision of the last write. Without a write, the revision that was compared.
    pub(crate) revision: u64,
    /// How many keys of the files were absent.
    pub(crate) created: u64,
    /// How many had another value.
    pub(crate) changed: u64,
    /// How many had the same value.
    pub(crate) unchanged: u64,
    /// With `--prune`: how many keys without a lease the files lack.
    pub(crate) deleted: u64,
    /// The same without `--prune`. These keys stay.
    pub(crate) extra: u64,
    /// Only in a dry run without `--quiet`: the keys that would be written or deleted, in ascending order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) differences: Option<Vec<KeyDifference>>,
}

/// A key that would be written or deleted.
#[derive(Serialize, JsonSchema)]
pub(crate) struct KeyDifference {
    /// The key.
    pub(crate) key: Text,
    /// Its present value; null if it is absent.
    pub(crate) old: Option<Text>,
    /// The value that it would get; null if it would be deleted.
    pub(crate) new: Option<Text>,
}

/// How a file was read.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Reading {
    /// The format, as `--format` names it.
    pub(crate) format: &'static str,
    /// The format, separator and encoding, for people.
    pub(crate) understood: String,
    /// What may have been meant otherwise, for people.
    pub(crate) warnings: Vec<String>,
}

/// A key and its value.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Pair {
    /// The key.
    pub(crate) key: Text,
    /// The value.
    pub(crate) value: Text,
}

/// All exported keys.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Exported {
    /// The keys, in ascending order.
    pub(crate) items: Vec<Item>,
}

/// A backup that is whole.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Backup {
    /// The path of the file.
    pub(crate) file: String,
    /// The cluster that it was taken from.
    pub(crate) cluster: ClusterName,
    /// The node that sent it.
    pub(crate) node: String,
    /// When it was taken, as RFC 3339 in UTC.
    pub(crate) made: String,
    /// The version of kvd on that node.
    pub(crate) program: String,
    /// The revision of the store in it.
    pub(crate) revision: u64,
    /// The last log entry in it.
    pub(crate) index: u64,
    /// The number of keys.
    pub(crate) keys: u64,
    /// The size of the keys and values.
    pub(crate) data_bytes: u64,
    /// The names of the state machines in it.
    pub(crate) machines: Vec<String>,
    /// The number of client sessions.
    pub(crate) sessions: u64,
    /// The size of the file.
    pub(crate) bytes: u64,
    /// The version of the snapshot format.
    pub(crate) format: u32,
}

/// The manual pages were written.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ManualWritten {
    /// Always true.
    pub(crate) ok: bool,
    /// How many.
    pub(crate) pages: usize,
    /// Their directory.
    pub(crate) dir: String,
}

/// The cluster expects no scheduled backups.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ScheduleForgotten {
    /// Always true.
    pub(crate) ok: bool,
}
