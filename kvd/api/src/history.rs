//! Past revisions: how long they are kept, and the changes that watchers receive.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::auth::Principal;
use super::bounded::vec_at_most;
use super::command::{ANSWER_ITEMS_CEILING, KeyRange, KeyValue};

#[cfg(test)]
mod tests;

/// How much history the cluster keeps by itself. Whatever exceeds one of the limits is dropped, the
/// oldest revisions first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HistoryLimits {
    /// Age in milliseconds of the time of the log.
    pub max_age_ms: u64,
    /// Size in bytes; 0 for a quarter of the live data, but at least
    /// [`HISTORY_BYTES_MIN`].
    pub max_bytes: u64,
}

/// What a changed key counts in the size of the history, beside its name and the past value. Snapshots
/// and hashes depend on this number. The memory that it takes is less.
pub const CHANGE_BYTES: u64 = 200;

/// The least history that is kept by size unless a limit is set.
pub const HISTORY_BYTES_MIN: u64 = 64 << 20;

impl HistoryLimits {
    /// What replaces the default limits once all members know command version 10. The odd millisecond
    /// tells these limits from seven days that an administrator has set.
    pub const WEEK: HistoryLimits = HistoryLimits {
        max_age_ms: 7 * 24 * 3_600_000 + 1,
        max_bytes: 0,
    };

    /// The limit of size beside this much live data.
    pub fn bytes_beside(self, data_bytes: u64) -> u64 {
        match self.max_bytes {
            0 => HISTORY_BYTES_MIN.max(data_bytes / 4),
            bytes => bytes,
        }
    }

    /// Whether these limits are the ones with which a history begins, or [`HistoryLimits::WEEK`].
    pub fn is_default(self) -> bool {
        self == HistoryLimits::default() || self == HistoryLimits::WEEK
    }
}

/// The limits with which a history begins. Old logs depend on them.
impl Default for HistoryLimits {
    fn default() -> HistoryLimits {
        HistoryLimits {
            max_age_ms: 3_600_000,
            max_bytes: 0,
        }
    }
}

/// The past revisions that are kept at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// The revisions that are younger than this.
    Period(Duration),
    /// This number of the newest revisions.
    Revisions(u64),
}

/// A change of what is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum HistoryChange {
    /// Sets the limits. The first such command starts the history.
    Keep(HistoryLimits),
    /// Drops everything before this revision.
    Compact {
        /// The oldest revision that is kept.
        revision: u64,
    },
    /// As [`HistoryChange::Compact`], but drops the changes of this revision too, with the values
    /// that it has replaced or deleted. The present state can always be read. Command version 6.
    CompactThrough {
        /// The last revision whose changes are dropped.
        revision: u64,
    },
    /// As [`HistoryChange::Compact`], for revisions that the cluster drops by itself. A watcher whose
    /// keys were not changed in them goes on. Command version 9.
    Cut {
        /// The oldest revision that is kept.
        revision: u64,
    },
}

/// A place in the sequence of all changes: everything before it was received.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The next revision.
    pub revision: u64,
    /// How many changed keys of this revision were passed already. Only a revision that is too
    /// large for one answer is split.
    pub passed: u32,
}

impl Position {
    /// The beginning of a revision.
    pub fn at(revision: u64) -> Position {
        Position {
            revision,
            passed: 0,
        }
    }
}

/// What a watcher wants to know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WatchQuery {
    /// The keys.
    pub range: KeyRange,
    /// The first change that was not received yet.
    pub from: Position,
    /// Include the previous values.
    pub want_previous: bool,
}

impl WatchQuery {
    /// All changes of these keys from a revision on.
    pub fn new(range: KeyRange, from: Position) -> WatchQuery {
        WatchQuery {
            range,
            from,
            want_previous: false,
        }
    }
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyChange {
    /// The revision of the change.
    pub revision: u64,
    /// The key.
    pub key: Bytes,
    /// The key with its new value; `None` if the key was deleted.
    pub now: Option<KeyValue>,
    /// The key with its previous value, if requested and if it existed.
    pub previous: Option<KeyValue>,
}

/// The change that has written this value, without the previous one.
impl From<KeyValue> for KeyChange {
    fn from(now: KeyValue) -> KeyChange {
        KeyChange {
            revision: now.mod_revision,
            key: now.key.clone(),
            now: Some(now),
            previous: None,
        }
    }
}

/// The next changes for a watcher.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The changes, in order. May be empty although the position has advanced.
    #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
    pub changes: Vec<KeyChange>,
    /// Where to continue. Changes of a revision are complete once this position is beyond it.
    pub next: Position,
    /// Revision of the node's store.
    pub revision: u64,
}

/// Who has made a change, and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorship {
    /// The principal of the write, without its credential. The cluster itself ends leases.
    pub author: Principal,
    /// Milliseconds since 1970, by the clock of the leader.
    pub unix_ms: u64,
}
