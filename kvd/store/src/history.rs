//! Past revisions of the data.
//!
//! ```text
//!   changes   revision                     -->  the keys that it changed, in order;
//!                                               with the past record, if it is only one key
//!   past      key, revision that ended it  -->  the past records of all other changes
//! ```
//!
//! Most revisions overwrite one key. Their past records form a chain: the live record names the
//! revision that wrote it, whose change holds the record before it, and so on. Such a write costs
//! one append. A random sixteenth of them is in `past` instead, like everything that was deleted, so
//! that a search by key begins close to any revision, and finds keys that do not exist any more.
//!
//! The history copies no key and no value: it shares records with the data. The change that created
//! a key refers to the new record, which the data or a later change holds anyway.
//!
//! Nothing is copied when a view of the store is taken, and nothing is scanned when old revisions
//! are dropped: the changes of a revision name the past records that it ended.
//!
//! `History::agreed_first` is replicated. What lies before it does not belong to the state any more
//! and is freed in small slices, which each replica does at its own pace.

use std::ops::{Bound, Range};
use std::sync::Arc;

pub(crate) use kvd_api::history::CHANGE_BYTES;
use kvd_api::history::HistoryLimits;
use serde::{Deserialize, Serialize};

use super::data::Data;
use super::key::Key;
use super::map::CowMap;
use super::record::Record;
use super::transaction::Changed;

mod authors;
mod cuts;
mod deletions;
mod item;
mod past;
mod search;
mod spared;
mod times;
mod touched;
mod visits;

pub(crate) use authors::{Signature, Signer};
pub use cuts::{Cut, Trace};
pub(crate) use deletions::Deletions;
pub use item::{Item, Kept, Value};
pub use past::Keys;
pub use touched::ChangedKeys;
pub(crate) use touched::{Effect, Touched};
pub use visits::{ByRevision, Event, NotKept, Visits};

/// The revisions that are kept.
#[derive(Debug, Clone)]
pub(crate) struct History {
    pub(crate) limits: HistoryLimits,
    /// The oldest revision that can be read and whose changes are kept. One above the newest
    /// revision while there is no history.
    pub(crate) first: u64,
    /// The same according to the log. It is lower while this replica has shed revisions for want of
    /// memory. The results of entries may depend only on this one.
    pub(crate) agreed_first: u64,
    /// Each key has the record that ended at the revision.
    pub(crate) past: CowMap<(Key, u64), ()>,
    /// Without a gap from [`History::first`] to the newest revision.
    pub(crate) changes: CowMap<u64, Change>,
    /// Bytes of all changes that were ever added, with their past records.
    pub(crate) added_bytes: u64,
    /// The part of [`History::added_bytes`] that lies before [`History::first`]. It follows from
    /// the changes.
    dropped_bytes: u64,
    spared: Option<spared::Spared>,
    pub(crate) deletions: Deletions,
    last_cut: Option<Cut>,
    /// How many keys of the oldest change have been freed.
    freed: usize,
    /// How many keys were changed since [`History::free`] was called.
    fresh: usize,
    pub(crate) signer: Signer,
    pub(crate) times: times::Times,
}

/// The changes of one revision.
#[derive(Debug, Clone)]
pub(crate) struct Change {
    pub(crate) dated: Dated,
    pub(crate) keys: Touched,
    pub(crate) signature: Option<Arc<Signature>>,
}

/// When a change happened. Snapshots contain it: never change this type, but add a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dated {
    pub(crate) log_time_ms: u64,
    /// [`History::added_bytes`] after this change. The difference between two revisions is the
    /// size of the history between them.
    pub(crate) added_bytes: u64,
}

/// Whether the record that an overwrite ended at this revision is in [`History::past`]. Mixes the
/// bits, so that no regular pattern of writes avoids the map for long.
fn is_in_map(revision: u64) -> bool {
    let mixed = (revision ^ revision >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 60 == 0
}

/// The size of one changed key. A new key has no past record, but its change is kept too.
fn change_bytes(key: &Key, old: Option<&Record>) -> u64 {
    let value_bytes = old.map_or(0, |old| old.value().len());
    CHANGE_BYTES + (key.len() + value_bytes) as u64
}

/// The separator for a place in [`History::past`].
pub(crate) fn past_separator((key, ended): &(Key, u64)) -> (Key, u64) {
    (key.to_bare(), *ended)
}

impl History {
    /// An empty history that begins after this revision.
    pub(crate) fn after(revision: u64, limits: HistoryLimits) -> History {
        History {
            limits,
            first: revision + 1,
            agreed_first: revision + 1,
            past: CowMap::new(),
            changes: CowMap::new(),
            added_bytes: 0,
            dropped_bytes: 0,
            spared: None,
            deletions: Deletions::new(revision + 1),
            last_cut: None,
            freed: 0,
            fresh: 0,
            signer: Signer::default(),
            times: times::Times::default(),
        }
    }

    /// Adds the newest revision, which wrote one key.
    pub(crate) fn add_write(&mut self, revision: u64, log_time_ms: u64, changed: Changed) {
        self.count(&changed);
        let keys = if changed.existed() && !is_in_map(revision) {
            Touched::Overwritten(changed.key)
        } else {
            let effect = changed.effect;
            Touched::One(self.keep_past(revision, changed), effect)
        };
        self.add(revision, log_time_ms, keys);
    }

    /// Adds the newest revision, with what each key held before.
    pub(crate) fn add_all(&mut self, revision: u64, log_time_ms: u64, changed: Vec<Changed>) {
        changed.iter().for_each(|it| self.count(it));
        let effect = Effect::common(changed.iter().map(|changed| changed.effect));
        let keys = match <[Changed; 1]>::try_from(changed) {
            Ok([only]) => Touched::One(self.keep_past(revision, only), effect),
            Err(many) => {
                let keep = |changed| self.keep_past(revision, changed);
                Touched::many(many.into_iter().map(keep), effect)
            }
        };
        self.add(revision, log_time_ms, keys);
    }

    /// Puts the previous record of a key into [`History::past`], and returns the key.
    fn keep_past(&mut self, revision: u64, changed: Changed) -> Key {
        if let Some(old) = changed.old() {
            self.past
                .insert_with((old.clone(), revision), (), past_separator);
        }
        changed.key
    }

    fn count(&mut self, changed: &Changed) {
        self.added_bytes += change_bytes(&changed.key, changed.old().map(Key::record));
    }

    /// The size of the changes that are kept.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.added_bytes.saturating_sub(self.dropped_bytes)
    }

    /// Drops the revisions before this one, which is kept or is the next.
    pub(crate) fn compact(&mut self, revision: u64) {
        self.deletions.raise_floor(revision);
        self.drop_before(revision);
    }

    /// As [`History::compact`], on this replica only. It spares nothing.
    pub(crate) fn shed(&mut self, revision: u64) {
        if revision > self.first {
            self.deletions.raise_floor(revision);
        }
        self.begin_at(revision);
        self.spared = None;
    }

    fn drop_before(&mut self, revision: u64) {
        self.agreed_first = revision;
        let spared = self.oldest_to_spare();
        self.begin_at(revision);
        self.spared = spared.filter(|it| it.revision < self.first);
    }

    fn begin_at(&mut self, revision: u64) {
        if let Some(dropped) = self.changes.get(&(revision - 1)) {
            self.dropped_bytes = self.dropped_bytes.max(dropped.dated.added_bytes);
            if revision > self.first {
                self.times.drop_through(revision - 1, dropped);
            }
        }
        self.first = self.first.max(revision);
    }

    /// Derives the order of the times, and how much was dropped, after all changes were read from a
    /// snapshot.
    pub(crate) fn finish_reading(&mut self) {
        for (revision, change) in self.changes.iter_from(Bound::Included(&self.first)) {
            self.times.add(*revision, change);
        }
        let oldest = self.changes.get(&self.first);
        self.dropped_bytes = oldest.map_or(self.added_bytes, |oldest| {
            let keys = oldest.keys.as_slice().iter();
            let bytes = keys.map(|key| change_bytes(key, self.before(key, self.first)));
            oldest.dated.added_bytes.saturating_sub(bytes.sum())
        });
    }

    fn add(&mut self, revision: u64, log_time_ms: u64, keys: Touched) {
        self.fresh += keys.as_slice().len();
        let dated = Dated {
            log_time_ms,
            added_bytes: self.added_bytes,
        };
        let signature = self.signer.present.clone();
        let change = Change {
            dated,
            keys,
            signature,
        };
        self.times.add(revision, &change);
        assert!(
            self.changes.push_last(revision, change),
            "revision {revision} is not newer"
        );
    }

    /// What a key held until this revision changed it.
    pub(crate) fn before(&self, key: &Key, revision: u64) -> Option<&Record> {
        if let Touched::Overwritten(old) = &self.changes.get(&revision)?.keys {
            return Some(old.record());
        }
        self.past_key(key.as_slice(), revision).map(Key::record)
    }

    /// The entry of [`History::past`] that this revision ended.
    pub(crate) fn past_key(&self, key: &[u8], revision: u64) -> Option<&Key> {
        let compare = |(held, ended): &(Key, u64)| (held.as_slice(), *ended).cmp(&(key, revision));
        let ((old, _), ()) = self.past.get_by(compare)?;
        Some(old)
    }

    /// The first entry of [`History::past`] for a key that has ended after this revision.
    fn next_past(&self, key: &Key, after: u64) -> Option<&(Key, u64)> {
        let start = (key.clone(), after);
        let (found, ()) = self.past.iter_from(Bound::Excluded(&start)).next()?;
        (found.0 == *key).then_some(found)
    }

    /// The next revisions after this one that changed a key, in order. There is at least one unless
    /// the key was not changed any more, but they may not be all. `live` is the record of the key.
    pub(crate) fn next_changes(&self, key: &Key, after: u64, live: Option<&Record>) -> Vec<u64> {
        let ended = self.next_past(key, after).map(|(_, ended)| *ended);
        // Without a past record the key was not deleted since.
        let last = ended.or(live.map(Record::mod_revision));
        let is_later = |revision: &u64| *revision > after;
        let earlier = |revision: &u64| {
            let before = self.before(key, *revision)?;
            Some(before.mod_revision()).filter(is_later)
        };
        let mut changes: Vec<u64> = std::iter::successors(last.filter(is_later), earlier).collect();
        changes.reverse();
        changes
    }

    /// The revision from which on the history is within its limits, if it exceeds them by an
    /// eighth: otherwise every write would need an entry in the log.
    pub(crate) fn wanted_first(&self, log_time_ms: u64, data_bytes: u64) -> Option<u64> {
        let max_bytes = self.limits.bytes_beside(data_bytes);
        let max_age = self.limits.max_age_ms;
        let exceeds = |max: u64, size: u64| size > max.saturating_add(max / 8);
        let oldest = self.changes.get(&self.first).map(|change| change.dated)?;
        let is_too_old = exceeds(max_age, log_time_ms.saturating_sub(oldest.log_time_ms));
        let is_too_large = exceeds(max_bytes, self.added_bytes - oldest.added_bytes);
        if !is_too_old && !is_too_large {
            return None;
        }
        Some(self.first_where(|dated| self.is_within_limits(dated, log_time_ms, data_bytes)))
    }

    fn is_within_limits(&self, dated: Dated, log_time_ms: u64, data_bytes: u64) -> bool {
        log_time_ms.saturating_sub(dated.log_time_ms) <= self.limits.max_age_ms
            && self.added_bytes - dated.added_bytes <= self.limits.bytes_beside(data_bytes)
    }

    /// The first kept revision whose change passes, by binary search: later ones must pass too.
    pub(crate) fn first_where(&self, passes: impl Fn(Dated) -> bool) -> u64 {
        self.first_among(self.first..self.end(), |change| passes(change.dated))
    }

    fn first_among(&self, revisions: Range<u64>, passes: impl Fn(&Change) -> bool) -> u64 {
        let (mut low, mut high) = (revisions.start, revisions.end);
        while low < high {
            let middle = low + (high - low) / 2;
            match self.changes.get(&middle) {
                Some(change) if passes(change) => high = middle,
                _ => low = middle + 1,
            }
        }
        low
    }

    /// One above the newest revision with a change.
    fn end(&self) -> u64 {
        let last = self.changes.len().checked_sub(1);
        let last = last.and_then(|last| self.changes.iter_at(last).next());
        last.map_or(self.first, |(revision, _)| revision + 1)
    }

    /// Frees the memory of some records that were dropped: `keys`, and twice as many as were added
    /// since the last call, so that it always catches up. Returns whether more may be left.
    pub(crate) fn free(&mut self, keys: usize, data: &Data) -> bool {
        let mut left = keys + 2 * std::mem::take(&mut self.fresh);
        let mut first = None;
        let mut has_more = false;
        for (revision, change) in self.changes.iter() {
            first = Some(*revision);
            has_more = *revision < self.first_held();
            if !has_more || left == 0 {
                break;
            }
            let touched = change.keys.as_slice();
            let slice = &touched[self.freed..touched.len().min(self.freed + left)];
            if !matches!(change.keys, Touched::Overwritten(_)) {
                for key in slice {
                    if self.past.remove(&(key.clone(), *revision)).is_some() {
                        self.deletions.note(key, *revision, &self.past, data);
                    }
                }
            }
            // A revision without keys costs something too.
            left -= slice.len().max(1);
            self.freed += slice.len();
            if self.freed < touched.len() {
                break;
            }
            self.freed = 0;
            first = Some(*revision + 1);
        }
        if let Some(first) = first {
            self.changes.drop_before(&first);
        }
        has_more
    }
}
