//! Answers of a limited size and work. The client asks for the next one with the position of the last.

use std::ops::Bound;

use bytes::Bytes;
use kvd_account::{Charge, SMALL_ANSWER_BYTES};
use kvd_api::command::{KeyValue, RangeQuery};
use kvd_api::history::{Changes, KeyChange, Position, WatchQuery};
use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::history::{Item, NotKept};

use crate::{Proofs, Steps};

/// The most keys that a page of the past visits. It bounds the time of a page that finds few:
/// following the overwrites of a key takes up to 3 microseconds.
pub(crate) const PAST_VISITS_MAX: usize = 2048;

/// The most changed keys that one answer looks at, and the most steps of its proof: about a millisecond
/// of work each.
const VISITS_MAX: usize = 32_768;

/// The keys and values of a page for which there is no room. Usually that is a small answer.
pub(crate) const PAGE_BYTES_MIN: usize = SMALL_ANSWER_BYTES / 4;

/// A page of the changes of a key ends when its keys and values have this size.
const HISTORY_PAGE_BYTES: usize = 1 << 20;

/// Some keys as they were at a past revision.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastPage {
    /// The keys, in order.
    pub items: Vec<KeyValue>,
    /// The lease of each key; 0 for none.
    pub leases: Vec<u64>,
    /// Where the next page begins: after this key. `None` on the last page.
    pub after: Option<Bytes>,
}

/// Some changes of one key.
#[derive(Debug)]
pub struct HistoryPage {
    /// The newest first.
    pub changes: Vec<KeyChange>,
    /// The newest revision of the next page. `None` on the last page.
    pub rest: Option<u64>,
}

/// The work that an answer to a watcher has taken, even if it is a refusal.
#[derive(Debug, Clone, Copy, Default)]
pub struct Work {
    /// Changed keys that were compared with the range.
    pub visits: usize,
    /// Steps of the proof that dropped revisions had nothing for the watcher.
    pub proof_steps: usize,
}

pub(crate) fn value_len(item: Option<Item<'_>>) -> usize {
    item.map_or(0, |item| item.value_len())
}

/// Reads keys as they were at a revision, as many as the charge has room for.
/// [`RangeQuery::count_only`] is ignored.
///
/// # Errors
/// The revision is not kept.
pub fn past(
    store: &Store,
    revision: u64,
    query: &RangeQuery,
    charge: &Charge,
) -> Result<PastPage, NotKept> {
    if !store.has_state_of(revision) {
        let (oldest, newest) = (store.oldest_revision(), store.revision());
        return Err(NotKept { oldest, newest });
    }
    let span = Span::from(&query.range);
    let after = query
        .after
        .as_deref()
        .filter(|after| *after >= span.start());
    let start = after.map_or(Bound::Included(&span.start()[..]), Bound::Excluded);
    let mut room = store.answer_room(charge.room().max(PAGE_BYTES_MIN), 1);
    let mut page = PastPage::default();
    let mut last = None;
    for (visits, (key, item)) in store.visit_keys(start, span.end(), revision)?.enumerate() {
        let is_full = query.limit > 0 && page.items.len() == query.limit as usize
            || visits == PAST_VISITS_MAX;
        let bytes = key.len() + value_len(item.filter(|_| !query.keys_only));
        if is_full || item.is_some() && !room.take(bytes) {
            page.after = last.map(Bytes::copy_from_slice);
            break;
        }
        page.items
            .extend(item.map(|item| item.to_key_value(!query.keys_only)));
        page.leases.extend(item.map(|item| item.lease));
        last = Some(key);
    }
    Ok(page)
}

/// The next changes of a range. An answer ends with the newest revision, or earlier when it has its
/// share of the room. A position after the newest revision gets an empty answer. A watcher that `has_begun` reads
/// back to [`Store::oldest_held_change`].
///
/// # Errors
/// Changes at this position are not kept any more, and the range may have had some.
pub fn changes(
    store: &Store,
    query: &WatchQuery,
    charge: &Charge,
    has_begun: bool,
    proofs: &mut Proofs,
    work: &mut Work,
) -> Result<Changes, NotKept> {
    let span = Span::from(&query.range);
    let oldest = if has_begun {
        store.oldest_held_change()
    } else {
        store.oldest_change()
    };
    let mut from = query.from;
    if from.revision < oldest {
        let mut steps = Steps::at_most(VISITS_MAX);
        let puts =
            steps.run(async |steps| proofs.pass_cut(store, &span, from.revision, steps).await);
        work.proof_steps += steps.taken();
        if puts != Some(Ok(None)) {
            return Err(store.changes_not_kept());
        }
        from = Position::at(store.oldest_change());
    }
    // With little memory, many watchers get short answers instead of waiting for each other.
    let bytes = (charge.room() / 16).max(PAGE_BYTES_MIN);
    let mut room = store.answer_room(bytes, size_of::<KeyChange>());
    let mut changes = Vec::new();
    let mut next = Position::at(store.revision() + 1);
    for (visits, (at, event)) in store.visit_held_events(&span, from)?.enumerate() {
        let previous = event
            .and_then(|event| event.previous)
            .filter(|_| query.want_previous);
        let bytes = event.map(|event| event.key.len() + value_len(event.now) + value_len(previous));
        if visits == VISITS_MAX || bytes.is_some_and(|bytes| !room.take(bytes)) {
            next = at;
            break;
        }
        work.visits += 1;
        changes.extend(event.map(|event| KeyChange {
            revision: at.revision,
            key: Bytes::copy_from_slice(event.key),
            now: event.now.map(|item| item.to_key_value(true)),
            previous: previous.map(|item| item.to_key_value(true)),
        }));
    }
    Ok(Changes {
        changes,
        next: next.max(query.from),
        revision: store.revision(),
    })
}

/// The newest kept changes of a key up to a revision, as many as the charge has room for.
pub fn history(
    store: &Store,
    key: &Bytes,
    newest: u64,
    limit: usize,
    charge: &Charge,
) -> HistoryPage {
    let bytes_max = charge.room().clamp(PAGE_BYTES_MIN, HISTORY_PAGE_BYTES);
    let mut page = HistoryPage {
        changes: Vec::new(),
        rest: None,
    };
    let mut bytes = 0;
    for (revision, now) in store.changes_back(key, newest) {
        if page.changes.len() >= limit || bytes >= bytes_max {
            page.rest = page.changes.last().map(|last| last.revision - 1);
            break;
        }
        bytes += key.len() + value_len(now);
        page.changes.push(KeyChange {
            revision,
            key: key.clone(),
            now: now.map(|item| item.to_key_value(true)),
            previous: None,
        });
    }
    page
}
