//! The keys that a heavy entry has changed, prepared outside the loop.

use std::ops::{Bound, Range, RangeBounds};

use kvd_api::command::KeyRange;
use kvd_store::store::Store;

/// Sorted keys in one buffer. A watcher costs one search, however many keys there are.
#[derive(Debug)]
pub(in crate::driver) struct ChangedKeys {
    bytes: Vec<u8>,
    /// Where each key is in `bytes`, in the order of the keys.
    places: Vec<Range<usize>>,
}

impl ChangedKeys {
    /// The keys that were changed from a revision on.
    pub(in crate::driver) fn since(revision: u64, store: &Store) -> ChangedKeys {
        let (mut bytes, mut places) = (Vec::new(), Vec::new());
        for key in store.changed_keys(revision) {
            places.push(bytes.len()..bytes.len() + key.len());
            bytes.extend_from_slice(key);
        }
        // The keys are a few sorted runs, which the stable sort merges.
        places.sort_by_key(|place| &bytes[place.clone()]);
        ChangedKeys { bytes, places }
    }

    /// Whether one of the keys is in the range.
    pub(super) fn touch(&self, range: &KeyRange) -> bool {
        let (start, end) = range.bounds();
        let [start, end] = [&start, &end].map(|bound| bound.as_ref().map(|key| &key[..]));
        let key = |place: &Range<usize>| &self.bytes[place.clone()];
        let is_early = |key| !RangeBounds::<[u8]>::contains(&(start, Bound::Unbounded), key);
        let first = self.places.partition_point(|place| is_early(key(place)));
        let first = self.places.get(first).map(key);
        first.is_some_and(|key| RangeBounds::<[u8]>::contains(&(start, end), key))
    }
}
