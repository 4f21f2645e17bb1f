//! Walks through keys and changes without a limit, in steps that each take little time.
//!
//! A step that finds nothing is returned too, so that the caller can pause between any two.

use std::ops::Bound;

use kvd_api::history::Position;
use kvd_api::span::Span;

use super::past::record_at;
use super::search::changes_for;
use super::touched::SCANNED_MAX;
use super::{Change, Effect, History, Item};
use crate::key::Key;
use crate::record::Record;
use crate::store::Store;
use crate::transaction::count;

/// The cost of looking a changed key up, in steps of a walk through keys.
const LOOKUP_STEPS: usize = 16;

/// The steps of a walk.
pub type Visits<'a, T> = Box<dyn Iterator<Item = T> + Send + 'a>;

/// A revision is not kept any more, or has not been reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("revisions {oldest} to {newest} are kept")]
pub struct NotKept {
    /// The oldest revision that can be read.
    pub oldest: u64,
    /// The newest revision.
    pub newest: u64,
}

/// A change of one key, borrowed from a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

impl Store {
    /// Sorts all keys in one step, so it must not run in an event loop.
    pub fn by_revision(&self) -> ByRevision<'_> {
        let mut all = Vec::with_capacity(self.data.len());
        all.extend(self.data.iter_at(0).map(|(_, it)| (it.mod_revision(), it)));
        all.sort_unstable_by(|one, other| {
            one.0
                .cmp(&other.0)
                .then_with(|| one.1.key().cmp(other.1.key()))
        });
        ByRevision(all)
    }

    /// As [`Store::visit_keys`], for a span.
    ///
    /// # Errors
    /// The revision is not kept.
    pub fn visit_items<'a>(
        &'a self,
        span: &'a Span,
        revision: u64,
    ) -> Result<Visits<'a, Option<Item<'a>>>, NotKept> {
        let keys = self.visit_keys(Bound::Included(span.start()), span.end(), revision)?;
        Ok(Box::new(keys.map(|(_, item)| item)))
    }

    /// The present and the past records of a span: about the steps of a walk through it. It takes one step.
    pub fn records_in(&self, span: &Span) -> usize {
        let past = self.history.as_ref().map(|it| count_past(it, span));
        count(&self.data, span.into(), None) as usize + past.unwrap_or(0)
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
        let past = count_past(history, span);
        // Among keys without past records, a walk takes whole leaves at a time.
        if !self.is_undone_within(history, revision, present as usize / 4 + 2 * past) {
            let mut keys = self.visit_keys(Bound::Included(span.start()), span.end(), revision)?;
            return Ok(Box::new(std::iter::from_fn(move || keys.count_some())));
        }
        let undone =
            changes_for(self, history, span, revision + 1).flat_map(move |(at, change)| {
                let inside = || change.keys.count_in(span) as i64;
                let known = match change.keys.effect() {
                    Effect::Created => Some(-inside()),
                    Effect::Overwritten => Some(0),
                    Effect::Deleted => Some(inside()),
                    Effect::Unknown => None,
                };
                let unknown = known.is_none().then(|| change.keys.near(span, 0));
                let searched = unknown.into_iter().flatten().map(move |(_, key)| {
                    let event = span
                        .contains(key.as_slice())
                        .then(|| self.event(history, key, at));
                    event.map_or(0, |event| {
                        i64::from(event.previous.is_some()) - i64::from(event.now.is_some())
                    })
                });
                known.into_iter().chain(searched)
            });
        Ok(Box::new(start.chain(undone)))
    }

    /// Whether a count can undo all changes after a revision with this much work.
    fn is_undone_within(&self, history: &History, revision: u64, steps: usize) -> bool {
        let mut later = history.changes.iter_from(Bound::Excluded(&revision));
        let spend = |left: usize, (_, change): (_, &Change)| {
            let keys = change.keys.as_slice().len();
            left.checked_sub(match change.keys.effect() {
                Effect::Overwritten => 1,
                Effect::Created | Effect::Deleted => keys.min(SCANNED_MAX),
                Effect::Unknown => LOOKUP_STEPS * keys,
            })
        };
        self.revision - revision <= steps as u64 && later.try_fold(steps, spend).is_some()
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
        let steps = self.visit_held_events(span, Position::at(from))?;
        Ok(Box::new(steps.map(|(at, event)| (at.revision, event))))
    }

    /// As [`Store::visit_events`], back to [`Store::oldest_held_change`]. Each step has the position
    /// from which another walk would repeat it.
    ///
    /// # Errors
    /// The changes of that revision are not held any more.
    pub fn visit_held_events<'a>(
        &'a self,
        span: &'a Span,
        from: Position,
    ) -> Result<Visits<'a, (Position, Option<Event<'a>>)>, NotKept> {
        let history = self.history_from(from.revision, self.oldest_held_change())?;
        if let Span::Key(key) = span {
            return Ok(self.visit_events_of_key(history, key, from.revision));
        }
        let changes = changes_for(self, history, span, from.revision);
        Ok(Box::new(changes.flat_map(move |(revision, change)| {
            let first = if revision == from.revision {
                from.passed
            } else {
                0
            };
            change.keys.near(span, first).map(move |(passed, key)| {
                let is_inside = span.contains(key.as_slice());
                let event = is_inside.then(|| self.event(history, key, revision));
                (Position { revision, passed }, event)
            })
        })))
    }

    /// Follows the chain of one key, and skips all other changes.
    fn visit_events_of_key<'a>(
        &'a self,
        history: &'a History,
        name: &'a [u8],
        from: u64,
    ) -> Visits<'a, (Position, Option<Event<'a>>)> {
        let key = Key::bare(name);
        let live = self.data.get(name);
        let mut after = from - 1;
        let mut found = Vec::new().into_iter();
        Box::new(std::iter::from_fn(move || {
            if found.len() == 0 {
                found = history.next_changes(&key, after, live).into_iter();
            }
            after = found.next()?;
            let now = match found.as_slice().first() {
                Some(next) => history.before(&key, *next),
                None => record_at(self, history, &key, after),
            };
            let event = Event {
                key: name,
                now: now.map(Item::new),
                previous: history.before(&key, after).map(Item::new),
            };
            Some((Position::at(after), Some(event)))
        }))
    }

    /// The kept changes of a key up to a revision, the newest first. Each has its revision, and what
    /// the key held after it.
    pub fn changes_back(
        &self,
        name: &[u8],
        newest: u64,
    ) -> impl Iterator<Item = (u64, Option<Item<'_>>)> {
        let key = Key::bare(name);
        let mut until = newest;
        let history = self.history.as_ref();
        let mut now = history.and_then(|history| record_at(self, history, &key, newest));
        std::iter::from_fn(move || {
            let history = history?;
            // The record that a deletion has ended is always in the map.
            let deletion = || {
                let earlier = history
                    .past
                    .count_before(Bound::Excluded(&(key.clone(), until)));
                let ((old, ended), ()) = history.past.iter_at(earlier.checked_sub(1)?).next()?;
                (*old == key).then_some(*ended)
            };
            let at = now.map(Record::mod_revision).or_else(deletion);
            let at = at.filter(|at| *at >= history.first)?;
            until = at - 1;
            let written = std::mem::replace(&mut now, history.before(&key, at));
            Some((at, written.map(Item::new)))
        })
    }

    /// The revision that has changed a key last, and what the key holds. The revision is 0 for an absent
    /// key whose deletion is not kept.
    pub fn last_change(&self, key: &[u8]) -> (u64, Option<Item<'_>>) {
        match self.data.get(key) {
            Some(record) => (record.mod_revision(), Some(Item::new(record))),
            None => self
                .changes_back(key, self.revision)
                .next()
                .unwrap_or_default(),
        }
    }

    /// The change of a key at a revision. `key` is the one that this revision has in the history.
    fn event<'a>(&'a self, history: &'a History, key: &'a Key, at: u64) -> Event<'a> {
        // It has the previous record or the new one. One from a snapshot may be bare.
        let previous = match key.record().mod_revision() {
            0 => history.before(key, at),
            written => (written < at).then(|| key.record()),
        };
        Event {
            key: key.as_slice(),
            now: record_at(self, history, key, at).map(Item::new),
            previous: previous.map(Item::new),
        }
    }

    /// The history, unless `from` lies before `oldest`.
    fn history_from(&self, from: u64, oldest: u64) -> Result<&History, NotKept> {
        let history = self.history.as_ref().filter(|_| oldest <= from);
        history.ok_or(self.changes_not_kept())
    }

    /// The error for a watcher whose changes are not kept.
    pub fn changes_not_kept(&self) -> NotKept {
        NotKept {
            oldest: self.oldest_change(),
            newest: self.revision,
        }
    }

    /// The oldest revision whose changes are kept. An empty history begins at the next revision.
    pub fn oldest_change(&self) -> u64 {
        let history = self.history.as_ref();
        history.map_or(self.revision + 1, |history| history.first)
    }
}

fn count_past(history: &History, span: &Span) -> usize {
    let end = match span.end() {
        Bound::Included(end) | Bound::Excluded(end) => Some(end),
        Bound::Unbounded => None,
    };
    let earlier = history.count_past_before(Some(span.start()));
    history.count_past_before(end).saturating_sub(earlier)
}
