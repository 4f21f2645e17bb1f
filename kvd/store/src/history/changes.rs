//! The changes that a watcher has not received yet.

use std::borrow::Borrow;
use std::ops::Bound;

use kvd_api::command::KeyRange;
use kvd_api::history::{Changes, KeyChange, Position, WatchQuery};

use super::History;
use super::past::record_at;
use super::search::changes_for;
use crate::key::Key;
use crate::record::Record;
use crate::store::Store;
use crate::transaction::{Room, is_before};

/// The most changed keys that one answer looks at: about a millisecond of work if none of them is
/// in the range.
const VISITS_MAX: usize = 32_768;

/// A revision is not kept any more, or has not been reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("revisions {oldest} to {newest} are kept")]
pub struct NotKept {
    /// The oldest revision that can be read.
    pub oldest: u64,
    /// The newest revision.
    pub newest: u64,
}

impl Store {
    /// The next changes of a range. An answer ends with the newest revision, or earlier when it is
    /// full. A position after the newest revision gets an empty answer.
    ///
    /// # Errors
    /// Changes at this position are not kept any more, and the range may have had some.
    pub fn changes(&self, query: &WatchQuery) -> Result<Changes, NotKept> {
        self.changes_and_visits(query).map(|(changes, _)| changes)
    }

    /// As [`Store::changes`], with the number of changed keys that were compared with the range.
    ///
    /// # Errors
    /// As for [`Store::changes`].
    pub fn changes_and_visits(&self, query: &WatchQuery) -> Result<(Changes, usize), NotKept> {
        self.changes_with_proof(query, usize::MAX, false, &mut 0)
    }

    /// As [`Store::changes_and_visits`], for an answer that is full at about `bytes`. A watcher that
    /// `has_begun` reads back to [`Store::oldest_held_change`].
    /// Counts the steps of [`Store::visit_cut`] too, even if that proof fails.
    #[doc(hidden)]
    pub fn changes_with_proof(
        &self,
        query: &WatchQuery,
        bytes: usize,
        has_begun: bool,
        proof_steps: &mut usize,
    ) -> Result<(Changes, usize), NotKept> {
        let mut limits = self.limits;
        limits.answer_bytes = limits.answer_bytes.min(bytes);
        limits.answer_items = limits
            .answer_items
            .min(bytes.div_ceil(size_of::<KeyChange>()));
        let oldest = if has_begun {
            self.oldest_held_change()
        } else {
            self.oldest_change()
        };
        let mut from = query.from;
        if from.revision < oldest && self.is_quiet(&query.range, from.revision, proof_steps) {
            from = Position::at(self.oldest_change());
        }
        let history = self.history_from(from.revision, oldest)?;
        let mut found = Found {
            store: self,
            history,
            want_previous: query.want_previous,
            room: Room::new(&limits),
            changes: Vec::new(),
            visits: 0,
        };
        let next = match &query.range {
            KeyRange::Key(key) => found.add_key(&Key::bare(key), from.revision),
            KeyRange::Prefix(_) | KeyRange::Between { .. } | KeyRange::All => {
                found.add_range(&query.range, from)
            }
        };
        let changes = Changes {
            changes: found.changes,
            next: next
                .unwrap_or(Position::at(self.revision + 1))
                .max(query.from),
            revision: self.revision,
        };
        Ok((changes, found.visits))
    }

    /// Whether [`Store::visit_cut`] finds nothing within the steps of one answer. Counts them in `steps`.
    fn is_quiet(&self, range: &KeyRange, from: u64, steps: &mut usize) -> bool {
        self.visit_cut(&range.into(), from).all(|step| {
            *steps += 1;
            step == Ok(None) && *steps <= VISITS_MAX
        })
    }

    /// The history, unless `from` lies before `oldest`.
    pub(super) fn history_from(&self, from: u64, oldest: u64) -> Result<&History, NotKept> {
        let history = self.history.as_ref().filter(|_| oldest <= from);
        history.ok_or(NotKept {
            oldest: self.oldest_change(),
            newest: self.revision,
        })
    }

    /// The oldest revision whose changes are kept; one above the newest if there is none.
    pub fn oldest_change(&self) -> u64 {
        let history = self.history.as_ref();
        history.map_or(self.revision + 1, |history| history.first)
    }

    /// Passes the keys that were changed from a revision on. A key may come more than once. Changes
    /// before [`Store::oldest_change`] may be missing.
    pub fn for_changed_keys<'a>(&'a self, since: u64, take: impl FnMut(&'a [u8])) {
        self.changed_keys(since).for_each(take);
    }

    /// As [`Store::for_changed_keys`], for a caller that may stop early.
    pub fn changed_keys(&self, since: u64) -> impl Iterator<Item = &[u8]> {
        let history = self.history.iter();
        let changes = history.flat_map(move |it| it.changes.iter_from(Bound::Included(&since)));
        let keys = changes.flat_map(|(_, change)| change.keys.as_slice());
        keys.map(Borrow::borrow)
    }
}

/// The changes of one answer.
struct Found<'a> {
    store: &'a Store,
    history: &'a History,
    want_previous: bool,
    room: Room,
    changes: Vec<KeyChange>,
    visits: usize,
}

impl Found<'_> {
    /// Adds the changes of a range. Returns where the answer was full.
    fn add_range(&mut self, range: &KeyRange, from: Position) -> Option<Position> {
        let (start, end) = range.bounds();
        let is_inside = |key: &[u8]| {
            let is_after_start = match &start {
                Bound::Unbounded => true,
                Bound::Included(start) => key >= &start[..],
                Bound::Excluded(start) => key > &start[..],
            };
            is_after_start && is_before(key, &end)
        };
        let first = match &start {
            Bound::Unbounded => &[][..],
            Bound::Included(start) | Bound::Excluded(start) => start,
        };
        let is_before_end = |key: &[u8]| is_before(key, &end);
        let changes = changes_for(
            self.store,
            self.history,
            first,
            is_before_end,
            from.revision,
        );
        for (revision, change) in changes {
            let passed = if revision == from.revision {
                from.passed
            } else {
                0
            };
            for (key, at) in change.keys.as_slice().iter().zip(0..).skip(passed as usize) {
                let is_full = self.visits == VISITS_MAX
                    || is_inside(key.borrow()) && !self.add(key, revision);
                if is_full {
                    return Some(Position {
                        revision,
                        passed: at,
                    });
                }
                self.visits += 1;
            }
        }
        None
    }

    /// Adds the changes of one key. Returns the position at which the answer was full.
    fn add_key(&mut self, key: &Key, from: u64) -> Option<Position> {
        let live = self.store.data.get(key.borrow() as &[u8]);
        let mut after = from - 1;
        loop {
            let next = self.history.next_changes(key, after, live);
            after = *next.last()?;
            let is_full = |revision: &u64| !self.add(key, *revision);
            if let Some(full) = next.into_iter().find(is_full) {
                return Some(Position::at(full));
            }
        }
    }

    /// Adds the change of a key at a revision, if there is room.
    fn add(&mut self, key: &Key, revision: u64) -> bool {
        let now = record_at(self.store, self.history, key, revision);
        let now = now.filter(|record| record.numbers().mod_revision == revision);
        let previous = self
            .want_previous
            .then(|| self.history.before(key, revision));
        let previous = previous.flatten();
        let size = |record: Option<&Record>| record.map_or(0, |record| record.value().len());
        if !self.room.take(key.len() + size(now) + size(previous)) {
            return false;
        }
        self.changes.push(KeyChange {
            revision,
            now: now.map(Record::to_item),
            previous: previous.map(Record::to_item),
            key: key.to_bytes(),
        });
        true
    }
}
