//! Walks through keys and changes without a limit, in steps that each take little time.
//!
//! A step that finds nothing is returned too, so that the caller can pause between any two.

use std::borrow::Borrow;
use std::ops::Bound;

use bytes::Bytes;
use kvd_api::span::Span;

use super::past::{Keys, record_at};
use super::search::changes_for;
use super::{History, NotKept, Touched};
use crate::key::Key;
use crate::record::Record;
use crate::store::Store;
use crate::transaction::{count, elements_of};

/// The steps of a walk.
pub type Visits<'a, T> = Box<dyn Iterator<Item = T> + Send + 'a>;

/// A key with its value, versions and lease, borrowed from a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Item<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value. See also [`Item::to_value`].
    pub value: &'a [u8],
    /// Revision at which the key was created.
    pub create_revision: u64,
    /// Revision of the last write to the key.
    pub mod_revision: u64,
    /// Number of writes since the key was created.
    pub version: u64,
    /// The lease; 0 for none.
    pub lease: u64,
    record: &'a Record,
}

/// A change of one key, borrowed from a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event<'a> {
    /// The key.
    pub key: &'a [u8],
    /// What the key holds after the change; `None` if it was deleted.
    pub now: Option<Item<'a>>,
    /// What the key held before; `None` if it was created.
    pub previous: Option<Item<'a>>,
}

/// The present items, in the order of their last writes.
#[derive(Debug)]
pub struct ByRevision<'a>(Vec<(u64, &'a Record)>);

impl ByRevision<'_> {
    /// Visits them.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Item<'_>> {
        self.0.iter().map(|(_, record)| Item::new(record))
    }
}

impl<'a> Item<'a> {
    fn new(record: &'a Record) -> Item<'a> {
        let numbers = record.numbers();
        Item {
            key: record.key(),
            value: record.value(),
            create_revision: numbers.create_revision,
            mod_revision: numbers.mod_revision,
            version: numbers.version,
            lease: numbers.lease,
            record,
        }
    }

    /// The value for an answer. A long one is shared with the store, and a short one is copied.
    pub fn to_value(&self) -> Bytes {
        self.record.to_value()
    }
}

impl Store {
    /// Sorts all keys in one step, so it must not run in an event loop.
    pub fn by_revision(&self) -> ByRevision<'_> {
        let mut all = Vec::with_capacity(self.data.len());
        all.extend(
            self.data
                .iter_at(0)
                .map(|(_, it)| (it.numbers().mod_revision, it)),
        );
        all.sort_unstable_by(|one, other| {
            one.0
                .cmp(&other.0)
                .then_with(|| one.1.key().cmp(other.1.key()))
        });
        ByRevision(all)
    }

    /// Visits the keys of a span as they were at a revision, in order.
    ///
    /// The revision before [`Store::oldest_change`] can be read too. It is the state that the
    /// oldest change has found.
    ///
    /// # Errors
    /// The revision is not kept.
    pub fn visit_items<'a>(
        &'a self,
        span: &'a Span,
        revision: u64,
    ) -> Result<Visits<'a, Option<Item<'a>>>, NotKept> {
        let Some(history) = self.history_after(revision)? else {
            let live = elements_of(&self.data, span);
            return Ok(Box::new(live.map(|(_, record)| Some(Item::new(record)))));
        };
        let keys = Keys::new(self, history, Bound::Included(span.start().clone()));
        let inside = keys.take_while(|key| span.contains((*key).borrow()));
        Ok(Box::new(inside.map(move |key| {
            record_at(self, history, key, revision).map(Item::new)
        })))
    }

    /// Counts the keys of a span at a revision. The count is the sum of the steps.
    ///
    /// The present count takes one step. A past one is derived from it by the changes since, unless
    /// a walk through the span is shorter.
    ///
    /// # Errors
    /// As for [`Store::visit_items`].
    pub fn visit_count<'a>(
        &'a self,
        span: &'a Span,
        revision: u64,
    ) -> Result<Visits<'a, i64>, NotKept> {
        let present = count(&self.data, span.into(), None);
        let start = std::iter::once(present.cast_signed());
        let Some(history) = self.history_after(revision)? else {
            return Ok(Box::new(start));
        };
        if present < self.revision - revision {
            let items = self.visit_items(span, revision)?;
            return Ok(Box::new(items.map(|item| i64::from(item.is_some()))));
        }
        let is_inside = move |key: &[u8]| span.contains(key);
        let changes = changes_for(self, history, span.start(), is_inside, revision + 1);
        let undone = changes.flat_map(move |(at, change)| {
            let is_overwrite = matches!(change.keys, Touched::Overwritten(_));
            change.keys.as_slice().iter().map(move |key| {
                if is_overwrite || !span.contains(key.borrow()) {
                    return 0;
                }
                let event = self.event(history, key, key.borrow(), at);
                i64::from(event.previous.is_some()) - i64::from(event.now.is_some())
            })
        });
        Ok(Box::new(start.chain(undone)))
    }

    /// Visits the changes of a span from a revision on, in order. Each step has its revision.
    ///
    /// # Errors
    /// The changes of that revision are not kept any more.
    pub fn visit_events<'a>(
        &'a self,
        span: &'a Span,
        from: u64,
    ) -> Result<Visits<'a, (u64, Option<Event<'a>>)>, NotKept> {
        self.history_from(from, self.oldest_change())?;
        self.visit_held_events(span, from)
    }

    /// As [`Store::visit_events`], back to [`Store::oldest_held_change`].
    #[doc(hidden)]
    pub fn visit_held_events<'a>(
        &'a self,
        span: &'a Span,
        from: u64,
    ) -> Result<Visits<'a, (u64, Option<Event<'a>>)>, NotKept> {
        let history = self.history_from(from, self.oldest_held_change())?;
        if let Span::Key(key) = span {
            return Ok(self.visit_events_of_key(history, key, from));
        }
        let changes = changes_for(self, history, span.start(), |key| span.contains(key), from);
        Ok(Box::new(changes.flat_map(move |(at, change)| {
            change.keys.as_slice().iter().map(move |key| {
                let is_inside = span.contains(key.borrow());
                let event = || self.event(history, key, key.borrow(), at);
                (at, is_inside.then(event))
            })
        })))
    }

    /// Follows the chain of one key, and skips all other changes.
    fn visit_events_of_key<'a>(
        &'a self,
        history: &'a History,
        name: &'a [u8],
        from: u64,
    ) -> Visits<'a, (u64, Option<Event<'a>>)> {
        let key = Key::bare(name);
        let live = self.data.get(name);
        let mut after = from - 1;
        let mut found = Vec::new().into_iter();
        Box::new(std::iter::from_fn(move || {
            if found.len() == 0 {
                found = history.next_changes(&key, after, live).into_iter();
            }
            after = found.next()?;
            Some((after, Some(self.event(history, &key, name, after))))
        }))
    }

    /// The change of a key at a revision. `name` has the bytes of `key`, but may live longer.
    fn event<'a>(&'a self, history: &'a History, key: &Key, name: &'a [u8], at: u64) -> Event<'a> {
        let now = record_at(self, history, key, at).filter(|it| it.numbers().mod_revision == at);
        Event {
            key: name,
            now: now.map(Item::new),
            previous: history.before(key, at).map(Item::new),
        }
    }

    /// The history, if it has all changes after the revision; `None` if there are no such changes.
    fn history_after(&self, revision: u64) -> Result<Option<&History>, NotKept> {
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
}
