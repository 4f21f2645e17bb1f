//! Finds the revisions that have changed a range of keys.
//!
//! A walk through the revisions costs as much as all changes, and a search by key as much as the
//! records of the range. Neither cost is known in advance. So the walk tries a search at growing
//! intervals, each with about as many steps as it has taken itself.

use std::collections::BTreeSet;
use std::ops::Bound;

use kvd_api::span::Span;

use super::touched::SCANNED_MAX;
use super::{Change, History, Touched};
use crate::key::Key;
use crate::store::Store;
use crate::transaction::elements_of;

/// The numbers of walked keys after which a search is tried. A search cannot pause, and the last one
/// takes about a millisecond.
const SEARCH_STEPS: [usize; 4] = [256, 1_024, 4_096, 16_384];

/// The cost of looking up a revision, in steps to a neighbouring record.
const LOOKUP_STEPS: usize = 4;

/// The changes from a revision on, in order: all that touch the span, and some others.
pub(super) fn changes_for<'a>(
    store: &'a Store,
    history: &'a History,
    span: &'a Span,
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
            found = search(store, history, span, revision, steps);
        }
        walked += change.keys.as_slice().len().min(SCANNED_MAX);
        Some((revision, change))
    })
}

/// The revisions after `after` that have changed the range; `None` if the steps do not suffice.
fn search(
    store: &Store,
    history: &History,
    span: &Span,
    after: u64,
    mut steps: usize,
) -> Option<BTreeSet<u64>> {
    let written = |key: &Key| key.record().mod_revision();
    let live = elements_of(&store.data, span);
    let past = history.past_in(span);
    let past = past.flat_map(|(key, ended)| [written(key), *ended]);
    let mut found = BTreeSet::new();
    for mut revision in live.map(|(key, _)| written(key)).chain(past) {
        steps = steps.checked_sub(1)?;
        // All other records of a key are in the chains of its overwrites.
        while revision > after && found.insert(revision) {
            steps = steps.checked_sub(LOOKUP_STEPS)?;
            match &history.changes.get(&revision)?.keys {
                Touched::Overwritten(old) => revision = written(old),
                Touched::One(..) | Touched::Many(..) | Touched::Indexed(..) => break,
            }
        }
    }
    Some(found)
}
