//! What the commands print that list past revisions or take them back.

use kvd_client::text::documents::Text;
use schemars::JsonSchema;
use serde::Serialize;

use super::files::KeyDifference;

/// How far back the history reaches.
#[derive(Serialize, JsonSchema)]
pub(crate) struct HistoryExtent {
    /// The present revision.
    pub(crate) revision: u64,
    /// The oldest revision whose changes are kept.
    pub(crate) oldest: u64,
    /// The time from which on no change is missing, as RFC 3339 in UTC; null while no change has a time.
    pub(crate) since: Option<String>,
}

/// The revisions that have changed keys below a prefix.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RevisionList {
    /// The oldest first.
    pub(crate) revisions: Vec<RevisionSummary>,
    /// False if the question reaches back beyond the history, so that earlier changes may be missing.
    pub(crate) complete: bool,
}

/// What one revision did below a prefix.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RevisionSummary {
    /// The revision.
    pub(crate) revision: u64,
    /// When it was made, by the clock of the leader, as RFC 3339 in UTC; null without an author.
    pub(crate) time: Option<String>,
    /// The name of who has made it; null if that is not known.
    pub(crate) author: Option<String>,
    /// `client`, `administrator`, `HTTP client`, or `cluster` for the expiry of a lease; null without an
    /// author.
    pub(crate) author_kind: Option<&'static str>,
    /// How many keys it has created.
    pub(crate) created: u64,
    /// How many it has overwritten.
    pub(crate) changed: u64,
    /// How many it has deleted.
    pub(crate) deleted: u64,
    /// The key, if it is only one; otherwise null.
    pub(crate) key: Option<Text>,
}

/// What an undo has done, or would do.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Undone {
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The name of the cluster.
    pub(crate) cluster: String,
    /// No key is left alone, hidden, or deleted since a first run.
    pub(crate) complete: bool,
    /// The revisions that this command has made.
    pub(crate) revisions: Vec<u64>,
    /// How many absent keys come back.
    pub(crate) restored: u64,
    /// How many keys get their former value in place of another one.
    pub(crate) reverted: u64,
    /// How many keys are deleted, because they did not exist before.
    pub(crate) deleted: u64,
    /// How many keys were in their former state already.
    pub(crate) unchanged: u64,
    /// The keys that are left alone.
    pub(crate) left: Vec<LeftKey>,
    /// In a second run of `--to`: how many other keys below the prefix were deleted since the first run began.
    /// They are not restored.
    pub(crate) deleted_since: u64,
    /// The revision has also changed keys that the caller may not read. They are left alone.
    pub(crate) has_hidden_keys: bool,
    /// Only in a dry run without `--quiet`: the keys that would be written or deleted, in ascending order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) differences: Option<Vec<KeyDifference>>,
}

/// A key that an undo leaves alone.
#[derive(Clone, Serialize, JsonSchema)]
pub(crate) struct LeftKey {
    /// The key.
    pub(crate) key: Text,
    /// Why.
    pub(crate) reason: Obstacle,
}

/// Why a key cannot get its former state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Obstacle {
    /// It was written or deleted after the changes that are taken back.
    ChangedSince,
    /// It has a lease now.
    HasLease,
    /// Its former lease has ended, or the caller may not use it.
    LeaseGone,
    /// It was the key of a lock.
    Lock,
}
