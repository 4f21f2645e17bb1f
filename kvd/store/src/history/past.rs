//! Reads the data as it was at a past revision.
//!
//! The search for a key begins at its first record in [`History::past`] that has ended after that
//! revision. A key without such a record begins at its live one. The search then follows the chain
//! of overwrites back. A record that was created after the revision shows that the key was absent.

use std::cmp::Ordering;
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
/// at the revision of the walk. Keys that held nothing may be left out.
pub struct Keys<'a> {
    /// The next live key, once it was taken from the others.
    taken: Option<&'a Key>,
    live: Records<'a>,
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
            taken: None,
            live: self.data.iter_from(start),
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
    /// The next key, and the record that leads to its life at the revision.
    #[inline]
    fn next_record(&mut self) -> Option<(&'a [u8], Option<&'a Record>)> {
        self.taken = self.taken.or_else(|| Some(self.live.next()?.0));
        let old = self.past.as_ref().and_then(|past| Some(&past.next?.0));
        let (key, order) = match (self.taken, old) {
            (Some(live), Some(old)) => match live.cmp(old) {
                Ordering::Greater => (old, Ordering::Greater),
                order @ (Ordering::Less | Ordering::Equal) => (live, order),
            },
            (Some(live), None) => (live, Ordering::Less),
            (None, old) => (old?, Ordering::Greater),
        };
        if !self.is_inside(key) {
            return None;
        }
        let live = self.taken.take_if(|_| order.is_le());
        let old = self
            .past
            .as_mut()
            .filter(|_| order.is_ge())
            .and_then(Past::pass_key);
        Some((key.as_slice(), old.or(live).map(Key::record)))
    }

    fn is_inside(&self, key: &Key) -> bool {
        RangeBounds::<[u8]>::contains(&(Bound::Unbounded, self.end), key.as_slice())
    }

    /// The rest of the present leaf, if those keys come next and have no past records.
    fn plain_keys(&self, past: &Past<'_>) -> &'a [Key] {
        let rest = self.live.0.rest_of_leaf();
        let is_plain =
            |last: &Key| self.is_inside(last) && past.next.is_none_or(|(old, _)| last < old);
        if self.taken.is_none() && rest.last().is_some_and(is_plain) {
            rest
        } else {
            &[]
        }
    }

    /// For a past revision: passes some keys, and returns how many of them existed then.
    pub(super) fn count_some(&mut self) -> Option<i64> {
        let (_, record) = self.next_record()?;
        let past = self.past.as_ref()?;
        let plain = self.plain_keys(past);
        let records = record.into_iter().chain(plain.iter().map(Key::record));
        let count = records
            .filter(|record| record.create_revision() <= past.revision)
            .count();
        self.live.0.pass(plain.len());
        Some(count as i64)
    }
}

impl<'a> Iterator for Keys<'a> {
    type Item = (&'a [u8], Option<Item<'a>>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let (key, record) = self.next_record()?;
        let item = record.map(Item::new);
        let (Some(past), Some(record), Some(found)) = (&self.past, record, item) else {
            return Some((key, item));
        };
        if found.mod_revision <= past.revision {
            return Some((key, item));
        }
        if found.create_revision <= past.revision {
            return Some((key, past.history.undo(record, past.revision).map(Item::new)));
        }
        // New keys mostly have new neighbours.
        let is_new = |key: &&Key| key.record().create_revision() > past.revision;
        let new = self.plain_keys(past).iter().take_while(is_new).count();
        self.live.0.pass(new);
        Some((key, None))
    }
}
