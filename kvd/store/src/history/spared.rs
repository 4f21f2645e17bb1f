//! Spares the newest revisions that a compaction has dropped, for watchers that are a moment behind.
//!
//! A follower may apply a write and its compaction in one turn, before any watcher has read the
//! write. Spared revisions are no part of the state: they are only freed later.

use super::History;
use crate::store::Store;

/// A revision is spared only if the history from there on is at most this large. The memory budget
/// does not count spared revisions.
const SPARED_BYTES_MAX: u64 = 4 << 20;

/// The oldest spared revision.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spared {
    pub(super) revision: u64,
    /// [`History::added_bytes`] before it.
    added_bytes: u64,
}

impl History {
    /// The oldest revision that is kept or spared.
    pub(crate) fn first_held(&self) -> u64 {
        self.spared.map_or(self.first, |spared| spared.revision)
    }

    /// The oldest held revision that a compaction may spare.
    pub(super) fn oldest_to_spare(&self) -> Option<Spared> {
        let fits = |before: u64| self.added_bytes.saturating_sub(before) <= SPARED_BYTES_MAX;
        let held = self.spared.unwrap_or(Spared {
            revision: self.first,
            added_bytes: self.dropped_bytes,
        });
        if fits(held.added_bytes) {
            return Some(held);
        }
        let last_freed = self.first_among(held.revision..self.end(), |change| {
            fits(change.dated.added_bytes)
        });
        Some(Spared {
            revision: last_freed + 1,
            added_bytes: self.changes.get(&last_freed)?.dated.added_bytes,
        })
    }
}

#[doc(hidden)]
impl Store {
    /// As [`Store::oldest_change`], for a watcher that began before the last compactions.
    pub fn oldest_held_change(&self) -> u64 {
        let history = self.history.as_ref();
        history.map_or(self.revision + 1, History::first_held)
    }

    /// As [`Store::free_history`], but the spared revisions stay.
    pub fn free_unspared_history(&mut self, keys: usize) -> bool {
        let history = self.history.as_mut();
        history.is_some_and(|history| history.free(keys, &self.data))
    }

    /// Lets the spared revisions be freed.
    pub fn release_spared_history(&mut self) {
        if let Some(history) = &mut self.history {
            history.spared = None;
        }
    }
}
