//! Finds the revisions that have changed a range of keys.
//!
//! A walk through the revisions costs as much as all changes, and a search by key as much as the
//! records of the range. Neither cost is known in advance. So the walk tries a search at growing
//! intervals, each with about as many steps as it has taken itself.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::{Change, History, Touched};
use crate::key::Key;
use crate::store::Store;

/// The numbers of walked keys after which a search is tried. A search cannot pause, and the last one
/// takes about a millisecond.
const SEARCH_STEPS: [usize; 4] = [256, 1_024, 4_096, 16_384];

/// The cost of looking up a revision, in steps to a neighbouring record.
const LOOKUP_STEPS: usize = 4;

/// The changes from a revision on, in order: all that touch the range which begins with the key
/// `start`, and some others.
pub(super) fn changes_for<'a>(
    store: &'a Store,
    history: &'a History,
    start: &'a [u8],
    is_before_end: impl Fn(&[u8]) -> bool + 'a,
    from: u64,
) -> impl Iterator<Item = (u64, &'a Change)> {
    let mut walk = history.changes.iter_from(Bound::Included(&from));
    let mut tries = SEARCH_STEPS.into_iter().peekable();
    let (mut walked, mut found) = (0, None::<BTreeSet<u64>>);
    std::iter::from_fn(move || {
        if let Some(found) = &mut found {
            let revision = found.pop_first()?;
            return Some((revision, history.changes.get(&revision)?));
        }
        let (&revision, change) = walk.next()?;
        if let Some(steps) = tries.next_if(|steps| *steps <= walked) {
            found = search(store, history, start, &is_before_end, revision, steps);
        }
        walked += change.keys.as_slice().len();
        Some((revision, change))
    })
}

/// The revisions after `after` that have changed the range; `None` if the steps do not suffice.
fn search(
    store: &Store,
    history: &History,
    start: &[u8],
    is_before_end: impl Fn(&[u8]) -> bool,
    after: u64,
    mut steps: usize,
) -> Option<BTreeSet<u64>> {
    let written = |key: &Key| key.record().numbers().mod_revision;
    let live = store.data.iter_from(Bound::Included(start));
    let live = live.take_while(|(key, _)| is_before_end(key.as_slice()));
    let first_past = (Key::bare(start), 0);
    let past = history.past.iter_from(Bound::Included(&first_past));
    let past = past.take_while(|((key, _), ())| is_before_end(key.as_slice()));
    let past = past.flat_map(|((key, ended), ())| [written(key), *ended]);
    let mut found = BTreeSet::new();
    for mut revision in live.map(|(key, _)| written(key)).chain(past) {
        steps = steps.checked_sub(1)?;
        // All other records of a key are in the chains of its overwrites.
        while revision > after && found.insert(revision) {
            steps = steps.checked_sub(LOOKUP_STEPS)?;
            match &history.changes.get(&revision)?.keys {
                Touched::Overwritten(old) => revision = written(old),
                Touched::One(_) | Touched::Many(_) => break,
            }
        }
    }
    Some(found)
}
