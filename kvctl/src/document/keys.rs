//! What the commands for keys print.

use kvd_client::text::documents::{Change, Item, Key, Text};
use schemars::JsonSchema;
use serde::Serialize;

/// A key was written.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Written {
    /// Always true.
    pub(crate) ok: bool,
    /// The new version of the key.
    pub(crate) version: u64,
    /// The revision of the write.
    pub(crate) revision: u64,
    /// Only with `--ttl` or `--lease`: the id of the lease of the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lease: Option<u64>,
    /// Only with `--prev`: the key before the write, or null if it was absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) previous: Option<Option<Item>>,
}

/// The editor left the value as it was.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Unchanged {
    /// Always true.
    pub(crate) ok: bool,
    /// Always false.
    pub(crate) changed: bool,
}

/// One key.
#[derive(Serialize, JsonSchema)]
pub(crate) struct FoundValue {
    #[serde(flatten)]
    pub(crate) item: Item,
    /// The revision of the store that was read.
    pub(crate) revision: u64,
    /// One node answered alone, so the data may be stale.
    pub(crate) local: bool,
}

/// The key is absent, and `--default` gives a value.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DefaultValue {
    /// The value of `--default`.
    pub(crate) value: Text,
    /// Always true.
    pub(crate) default: bool,
    /// The revision of the store that was read.
    pub(crate) revision: u64,
    /// One node answered alone, so the data may be stale.
    pub(crate) local: bool,
}

/// The number of keys, with `--count`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct KeyCount {
    /// How many keys there are.
    pub(crate) count: u64,
    /// The revision of the store that was read.
    pub(crate) revision: u64,
    /// One node answered alone, so the data may be stale.
    pub(crate) local: bool,
}

/// Keys with their values.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Items {
    /// The keys, in ascending order.
    pub(crate) items: Vec<Item>,
    /// The revision of the store that was read.
    pub(crate) revision: u64,
    /// One node answered alone, so the data may be stale.
    pub(crate) local: bool,
}

/// Keys without their values.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Keys {
    /// The keys, in ascending order.
    pub(crate) items: Vec<Key>,
    /// The revision of the store that was read.
    pub(crate) revision: u64,
    /// One node answered alone, so the data may be stale.
    pub(crate) local: bool,
}

/// Keys and their folders, with `--tree`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct KeyTree {
    /// Each folder stands before its content.
    pub(crate) entries: Vec<TreeEntry>,
}

/// A folder or a key.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TreeEntry {
    /// The whole key, or the prefix of all keys in the folder.
    pub(crate) path: Text,
    /// The number of folders around it.
    pub(crate) depth: usize,
    /// The number of keys in the folder; null for a key.
    pub(crate) keys: Option<u64>,
}

/// Keys were deleted.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Deleted {
    /// How many; 0 if there was none.
    pub(crate) deleted: u64,
    /// The revision of the store afterwards.
    pub(crate) revision: u64,
    /// The name of the cluster.
    pub(crate) cluster: String,
}

/// What `--dry-run` found.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WouldDelete {
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// How many keys would be deleted.
    pub(crate) count: u64,
    /// The name of the cluster.
    pub(crate) cluster: String,
}

/// A number was increased.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Incremented {
    /// The sum.
    pub(crate) value: i64,
    /// The sum as a string, for readers whose numbers are exact only up to 2^53.
    pub(crate) text: String,
    /// The new version of the key.
    pub(crate) version: u64,
    /// The revision of the write.
    pub(crate) revision: u64,
}

/// How a transaction is understood, with `--explain`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TransactionText {
    /// One condition or step each.
    pub(crate) lines: Vec<String>,
}

/// The result of one line, with `--each`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TransactionLine {
    /// The number of the line, counted from 1.
    pub(crate) line: usize,
    /// All conditions of the line held.
    pub(crate) succeeded: bool,
    /// The revision of the store after the line.
    pub(crate) revision: u64,
}

/// The kept versions of a key, or with `--each` of the keys below a prefix.
#[derive(Serialize, JsonSchema)]
pub(crate) struct History {
    /// The oldest first.
    pub(crate) changes: Vec<AuthoredChange>,
    /// False if the question reaches back beyond the history, so that earlier changes may be missing.
    pub(crate) complete: bool,
}

/// A change of the history.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Compaction {
    /// Past revisions were dropped.
    Once {
        /// Nothing was changed, because of `--dry-run`.
        dry_run: bool,
        /// The oldest revision that stays.
        oldest: u64,
        /// How many revisions are dropped.
        dropped: u64,
    },
    /// The limits of the history were set.
    Limits {
        /// Nothing was changed, because of `--dry-run`.
        dry_run: bool,
        /// Older revisions are dropped; in milliseconds.
        max_age_ms: u64,
        /// The size of the history in bytes; 0 stands for the default.
        max_bytes: u64,
    },
}

/// A change of a key.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuthoredChange {
    #[serde(flatten)]
    pub(crate) change: Change,
    /// Only with `--authors`: the name of who has made it; null if that is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) author: Option<Option<String>>,
    /// Only with `--authors`: `client`, `administrator`, `HTTP client`, or `cluster` for the expiry
    /// of a lease; null without an author.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) author_kind: Option<Option<&'static str>>,
    /// Only with `--authors`: when, by the clock of the leader, as RFC 3339 in UTC; null without an
    /// author.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Option<String>>,
}
