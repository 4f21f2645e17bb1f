//! Reads the data as it was at a past revision.
//!
//! Of the records of a key that have ended after that revision, the oldest one in
//! [`History::past`] belongs to the life that the key had then, unless it was created later. If there
//! is none, the live record does. From there the chain of overwrites leads back.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::{Bound, RangeBounds};

use kvd_api::span::Span;

use super::{History, Item, NotKept, Touched};
use crate::data::{Records, fetch};
use crate::key::Key;
use crate::map::Iter;
use crate::record::Record;
use crate::store::Store;

/// After this many past records of one key, a search is faster than further steps.
const NEIGHBOURS_MAX: usize = 16;

/// A walk through keys, in order. A step has a key that exists or has a past record, and what it held
/// at the revision of the walk.
pub struct Keys<'a> {
    live: Peekable<Records<'a>>,
    /// `None` for the present revision.
    past: Option<Past<'a>>,
    end: Bound<&'a [u8]>,
}

/// The side of a merge that has the past records.
struct Past<'a> {
    history: &'a History,
    revision: u64,
    next: Option<&'a (Key, u64)>,
    rest: Iter<'a, (Key, u64), ()>,
}

impl Store {
    /// Walks through the keys between two bounds as they were at a revision.
    ///
    /// The revision before [`Store::oldest_change`] can be read too. It is the state that the
    /// oldest change has found.
    ///
    /// # Errors
    /// The revision is not kept.
    pub fn visit_keys<'a>(
        &'a self,
        start: Bound<&[u8]>,
        end: Bound<&'a [u8]>,
        revision: u64,
    ) -> Result<Keys<'a>, NotKept> {
        let history = self.history_after(revision)?;
        Ok(Keys {
            live: self.data.iter_from(start).peekable(),
            past: history.map(|history| Past::new(history, start, revision)),
            end,
        })
    }

    /// Where a walk can begin that has about this many steps up to `end`, or to the last key. `None`
    /// if there are fewer keys before that.
    pub fn key_before(&self, end: Option<&[u8]>, steps: usize, revision: u64) -> Option<&[u8]> {
        let live = end.map_or(self.data.len(), |end| {
            self.data.count_before(Bound::Included(end))
        });
        let live = live
            .checked_sub(steps)
            .and_then(|at| self.data.iter_at(at).next());
        let history = self.history.as_ref().filter(|_| revision < self.revision);
        let past = history.and_then(|history| {
            let at = history.count_past_before(end).checked_sub(steps)?;
            history.past.iter_at(at).next()
        });
        let first = live.map(|(key, _)| key).max(past.map(|((key, _), ())| key));
        first.map(Key::as_slice)
    }

    /// The history, if it has all changes after the revision; `None` if there are no such changes.
    pub(super) fn history_after(&self, revision: u64) -> Result<Option<&History>, NotKept> {
        if revision == self.revision {
            return Ok(None);
        }
        let has_all = |history: &&History| (history.first - 1..self.revision).contains(&revision);
        let history = self.history.as_ref().filter(has_all);
        history.map(Some).ok_or(NotKept {
            oldest: self.oldest_revision(),
            newest: self.revision,
        })
    }

    /// The oldest revision that can be read. The present one always can.
    pub fn oldest_revision(&self) -> u64 {
        let first = self.history.as_ref().map(|history| history.first);
        first.map_or(self.revision, |first| first.min(self.revision))
    }
}

impl History {
    /// The entries of [`History::past`] for the keys of a span.
    pub(super) fn past_in<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a (Key, u64)> {
        let first = (Key::bare(span.start()), 0);
        let later = self
            .past
            .iter_from(Bound::Included(&first))
            .map(|(entry, ())| entry);
        later.take_while(|(key, _)| span.contains(key.as_slice()))
    }

    /// The number of entries of [`History::past`] before a key, or of all.
    pub(super) fn count_past_before(&self, key: Option<&[u8]>) -> usize {
        let before = |key| {
            self.past
                .count_before(Bound::Included(&(Key::bare(key), 0)))
        };
        key.map_or(self.past.len(), before)
    }

    /// Follows a chain of overwrites back to the record of a revision.
    fn undo<'a>(&'a self, mut record: &'a Record, revision: u64) -> Option<&'a Record> {
        loop {
            let written = record.mod_revision();
            if written <= revision {
                return Some(record);
            }
            let Touched::Overwritten(old) = &self.changes.get(&written)?.keys else {
                return None;
            };
            record = old.record();
        }
    }
}

/// What a key held at a revision.
pub(super) fn record_at<'a>(
    store: &'a Store,
    history: &'a History,
    key: &Key,
    revision: u64,
) -> Option<&'a Record> {
    let live = store.data.get(key.as_slice());
    if live.is_some_and(|record| record.mod_revision() <= revision) {
        return live;
    }
    let past = history.next_past(key, revision);
    history.undo(past.map(|(old, _)| old.record()).or(live)?, revision)
}

impl<'a> Past<'a> {
    fn new(history: &'a History, start: Bound<&[u8]>, revision: u64) -> Past<'a> {
        let start = match start {
            Bound::Unbounded => Bound::Unbounded,
            Bound::Included(key) => Bound::Included((Key::bare(key), 0)),
            Bound::Excluded(key) => Bound::Excluded((Key::bare(key), u64::MAX)),
        };
        let mut rest = history.past.iter_from(start.as_ref());
        Past {
            history,
            revision,
            next: rest.next().map(|(entry, ())| entry),
            rest,
        }
    }

    /// Passes the records of the next key, and returns the first one that has ended after the revision.
    fn pass_key(&mut self) -> Option<&'a Key> {
        let (key, _) = self.next?;
        let mut found = None;
        for _ in 0..NEIGHBOURS_MAX {
            found = found.or(self.next.filter(|(_, ended)| *ended > self.revision));
            self.next = self.rest.next().map(|(entry, ())| entry);
            if let Some(leaf) = self.rest.entered_leaf() {
                fetch(leaf.keys.iter().map(|(key, _)| key));
            }
            if self.next.is_none_or(|(next, _)| next != key) {
                return found.map(|(old, _)| old);
            }
        }
        *self = Past::new(self.history, Bound::Excluded(key.as_slice()), self.revision);
        let found = found.or_else(|| self.history.next_past(key, self.revision));
        found.map(|(old, _)| old)
    }
}

impl<'a> Keys<'a> {
    /// The next key, and some record of the life that it had at the revision.
    #[inline]
    pub(super) fn next_life(&mut self) -> Option<(&'a [u8], Option<&'a Record>)> {
        let live = self.live.peek().map(|(key, _)| *key);
        let old = self.past.as_ref().and_then(|past| Some(&past.next?.0));
        let (key, order) = match (live, old) {
            (Some(live), Some(old)) => match live.cmp(old) {
                Ordering::Greater => (old, Ordering::Greater),
                order @ (Ordering::Less | Ordering::Equal) => (live, order),
            },
            (Some(live), None) => (live, Ordering::Less),
            (None, old) => (old?, Ordering::Greater),
        };
        let key = key.as_slice();
        if !RangeBounds::<[u8]>::contains(&(Bound::Unbounded, self.end), key) {
            return None;
        }
        let live = order.is_le().then(|| self.live.next()).flatten();
        let live = live.map(|(_, record)| record);
        let Some(past) = &mut self.past else {
            return Some((key, live));
        };
        let old = order.is_ge().then(|| past.pass_key()).flatten();
        let record = old.map(Key::record).or(live);
        Some((
            key,
            record.filter(|record| record.create_revision() <= past.revision),
        ))
    }
}

impl<'a> Iterator for Keys<'a> {
    type Item = (&'a [u8], Option<Item<'a>>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let (key, mut record) = self.next_life()?;
        if let Some(past) = &self.past {
            record = record.and_then(|record| past.history.undo(record, past.revision));
        }
        Some((key, record.map(Item::new)))
    }
}
