//! Reads the data as it was at a past revision.

use std::borrow::Borrow;
use std::ops::Bound;

use bytes::Bytes;
use kvd_api::command::{KeyValue, RangeQuery};

use super::{History, NotKept};
use crate::data::Records;
use crate::key::Key;
use crate::record::Record;
use crate::store::Store;
use crate::transaction::{Room, answer_bytes, answer_item, is_before, latest};

/// The most keys that one page visits. It bounds the time of a page that finds few: looking up a
/// past record takes about 3 microseconds.
const VISITS_MAX: usize = 2048;

/// Some keys as they were at a past revision.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastPage {
    /// The keys, in order.
    pub items: Vec<KeyValue>,
    /// Where the next page begins: after this key. `None` on the last page.
    pub after: Option<Bytes>,
}

impl Store {
    /// Reads keys as they were at a revision. [`RangeQuery::count_only`] is ignored.
    ///
    /// # Errors
    /// The revision is not kept.
    pub fn query_at(&self, revision: u64, query: &RangeQuery) -> Result<PastPage, NotKept> {
        let history = self.history_with(revision)?;
        let mut room = Room::new(&self.limits);
        let limit = match query.limit {
            0 => usize::MAX,
            limit => limit as usize,
        };
        let (start, end) = query.range.bounds();
        let start = latest(start, query.after.as_ref());
        let mut page = PastPage::default();
        let mut last = None;
        for (visits, key) in Keys::new(self, history, start).enumerate() {
            if !is_before(key.borrow(), &end) {
                return Ok(page);
            }
            let is_full = page.items.len() == limit || visits == VISITS_MAX;
            let record = record_at(self, history, key, revision);
            if is_full || record.is_some_and(|record| !room.take(answer_bytes(record, query))) {
                page.after = last.map(Key::to_bytes);
                return Ok(page);
            }
            page.items.extend(record.map(|it| answer_item(it, query)));
            last = Some(key);
        }
        Ok(page)
    }

    /// The lease that each of these keys had at a revision; 0 for none. The keys must have been read
    /// from this store at that revision.
    pub fn leases_at(&self, revision: u64, items: &[KeyValue]) -> Vec<u64> {
        let lease_of = |item: &KeyValue| {
            let record = match &self.history {
                Some(history) if revision < self.revision => {
                    record_at(self, history, &Key::bare(&item.key), revision)
                }
                _ => self.data.get(&item.key[..]),
            };
            record.map_or(0, |record| record.numbers().lease)
        };
        items.iter().map(lease_of).collect()
    }

    /// The history, if the revision is kept.
    pub(super) fn history_with(&self, revision: u64) -> Result<&History, NotKept> {
        let refusal = NotKept {
            oldest: self.oldest_revision(),
            newest: self.revision,
        };
        let history = self.history.as_ref().ok_or(refusal)?;
        let is_kept = (refusal.oldest..=refusal.newest).contains(&revision);
        is_kept.then_some(history).ok_or(refusal)
    }

    /// The oldest revision that can be read. The present one always can.
    pub fn oldest_revision(&self) -> u64 {
        let first = self.history.as_ref().map(|history| history.first);
        first.map_or(self.revision, |first| first.min(self.revision))
    }
}

/// What a key held at a revision.
pub(super) fn record_at<'a>(
    store: &'a Store,
    history: &'a History,
    key: &Key,
    revision: u64,
) -> Option<&'a Record> {
    let live = store.data.get(key.borrow() as &[u8]);
    if live.is_some_and(|record| record.numbers().mod_revision <= revision) {
        return live;
    }
    let next = history.next_changes(key, revision, live);
    history.before(key, *next.first()?)
}

/// All keys that exist or have a past record, in order, each one once.
pub(super) struct Keys<'a> {
    history: &'a History,
    live: std::iter::Peekable<Records<'a>>,
    past: Option<&'a Key>,
}

impl<'a> Keys<'a> {
    pub(super) fn new(store: &'a Store, history: &'a History, start: Bound<Bytes>) -> Keys<'a> {
        let live = store.data.iter_from(start.as_ref().map(|key| &key[..]));
        let past = match start {
            Bound::Unbounded => history.past.first().map(|((key, _), _)| key),
            Bound::Included(key) => first_past(history, Bound::Included((Key::bare(&key), 0))),
            Bound::Excluded(key) => {
                first_past(history, Bound::Excluded((Key::bare(&key), u64::MAX)))
            }
        };
        Keys {
            history,
            live: live.peekable(),
            past,
        }
    }
}

fn first_past(history: &History, start: Bound<(Key, u64)>) -> Option<&Key> {
    let mut found = history.past.iter_from(start.as_ref());
    found.next().map(|((key, _), _)| key)
}

impl<'a> Iterator for Keys<'a> {
    type Item = &'a Key;

    fn next(&mut self) -> Option<&'a Key> {
        let live = self.live.peek().map(|(key, _)| *key);
        let next = match (live, self.past) {
            (Some(live), Some(past)) => live.min(past),
            (live, past) => live.or(past)?,
        };
        if live == Some(next) {
            self.live.next();
        }
        if self.past == Some(next) {
            let after = Bound::Excluded((next.clone(), u64::MAX));
            self.past = first_past(self.history, after);
        }
        Some(next)
    }
}
