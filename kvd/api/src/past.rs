//! Questions about the past: how far back it reaches, and what an undo needs to know.
//! See `docs/dev/design/039`.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::bounded::vec_at_most;
use crate::command::{ANSWER_ITEMS_CEILING, KeyRange};
use crate::history::Position;
use crate::limits::CommandLimits;

/// The most bytes that the keys of one [`Request::Latest`](crate::protocol::Request::Latest) have
/// together. Any one key fits.
pub const LATEST_KEY_BYTES_MAX: usize = CommandLimits::CEILING.key_bytes;

/// Clocks that differ by less than this many milliseconds count as equal.
pub const SKEW_MS_MIN: u64 = 2_000;

/// How far back the history reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    /// The present revision.
    pub revision: u64,
    /// The oldest revision whose changes are kept.
    pub oldest: u64,
    /// The time from which on no change is missing, in milliseconds since 1970. `None` while no change
    /// has a time.
    pub since_unix_ms: Option<u64>,
    /// The history has the memory to keep a deletion of this size. It may keep a larger one.
    pub room_bytes: u64,
    /// A revision may be dropped once the later ones have this size.
    pub limit_bytes: u64,
    /// A deletion of all keys would have at most this size.
    pub all_bytes: u64,
    /// The leader's clock as the node knows it, in milliseconds since 1970.
    pub now_unix_ms: Option<u64>,
    /// The leader's clock has stepped back behind the first change after the time of the question. That
    /// change may then be older than its time says.
    pub has_stepped_back: bool,
    /// All members know the writes of an undo.
    pub can_undo: bool,
    /// The revision that the time of the question stands for. `None` if the history does not reach it.
    pub at: Option<u64>,
}

/// Asks what the keys held before some revisions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerQuery {
    /// The keys. `None` stands for all keys that the caller may read.
    pub range: Option<KeyRange>,
    /// The first of the revisions.
    pub first: u64,
    /// The last of the revisions.
    pub last: u64,
    /// Where the page begins.
    pub from: Position,
}

/// A value with its lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The value.
    pub value: Bytes,
    /// The lease; 0 for none.
    pub lease: u64,
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Former {
    /// The key.
    pub key: Bytes,
    /// What the key held before. Only its first change among the revisions tells that.
    pub held: Option<Held>,
    /// The change has deleted the key.
    pub is_deletion: bool,
}

/// Some changes, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerPage {
    /// The changes. There may be none although more pages follow.
    #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
    pub changes: Vec<Former>,
    /// The page leaves out keys that the caller may not read.
    pub has_hidden_keys: bool,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<Position>,
}

/// The present state of a key that an undo would write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latest {
    /// What the key holds.
    pub held: Option<Held>,
    /// The revision of its last change. It is 0 for an absent key whose deletion is not kept.
    pub revision: u64,
    /// The lease of the question lives, and the caller may give it a key.
    pub is_lease_usable: bool,
}
