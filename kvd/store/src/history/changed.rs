//! The keys that a heavy entry has changed, prepared outside the loop.

use std::ops::{Bound, RangeBounds};

use kvd_api::command::KeyRange;

use super::Touched;
use crate::store::Store;

/// Sorted keys. A watcher costs one search, however many keys there are.
#[doc(hidden)]
#[derive(Debug)]
pub struct ChangedKeys {
    /// Shared with the history: a copy of the keys could be as large as the state.
    revisions: Vec<Touched>,
    /// In the order of the keys.
    places: Vec<Place>,
}

/// The position of a revision, and of a key in it.
type Place = (u32, u32);

impl ChangedKeys {
    /// The keys that were changed from a revision on.
    pub fn since(revision: u64, store: &Store) -> ChangedKeys {
        let history = store.history.iter();
        let changes = history.flat_map(|it| it.changes.iter_from(Bound::Included(&revision)));
        let revisions: Vec<_> = changes.map(|(_, change)| change.keys.clone()).collect();
        let mut places = Vec::new();
        for (revision, keys) in (0..).zip(&revisions) {
            places.extend((0..keys.as_slice().len() as u32).map(|key| (revision, key)));
        }
        // The keys are a few sorted runs, which the stable sort merges.
        places.sort_by_key(|place| key_at(&revisions, *place));
        ChangedKeys { revisions, places }
    }

    /// Whether one of the keys is in the range.
    pub fn touch(&self, range: &KeyRange) -> bool {
        let (start, end) = range.bounds();
        let [start, end] = [&start, &end].map(|bound| bound.as_ref().map(|key| &key[..]));
        let key = |place: &Place| key_at(&self.revisions, *place);
        let is_early = |key| !RangeBounds::<[u8]>::contains(&(start, Bound::Unbounded), key);
        let first = self.places.partition_point(|place| is_early(key(place)));
        let first = self.places.get(first).map(key);
        first.is_some_and(|key| RangeBounds::<[u8]>::contains(&(start, end), key))
    }
}

fn key_at(revisions: &[Touched], (revision, key): Place) -> &[u8] {
    revisions[revision as usize].as_slice()[key as usize].as_slice()
}
