//! Finds the watchers that match a set of changed keys.
//!
//! The work grows with the keys and with the watchers, but not with their product.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use kvd_api::command::KeyRange;

type Waits = BTreeSet<u64>;

/// Ids of watchers, indexed by the keys that they watch.
#[derive(Debug, Default)]
pub struct WatchIndex {
    by_key: HashMap<Bytes, Waits>,
    by_prefix: HashMap<Bytes, Waits>,
    /// The lengths of the prefixes, and how many watchers have each.
    prefix_lengths: BTreeMap<usize, usize>,
    by_bounds: HashMap<(Bound<Bytes>, Bound<Bytes>), Waits>,
}

impl WatchIndex {
    /// Adds a watcher of a range.
    pub fn add(&mut self, range: &KeyRange, wait: u64) {
        let waits = match range {
            KeyRange::Key(key) => self.by_key.entry(key.clone()).or_default(),
            KeyRange::Prefix(prefix) => {
                *self.prefix_lengths.entry(prefix.len()).or_default() += 1;
                self.by_prefix.entry(prefix.clone()).or_default()
            }
            KeyRange::Between { .. } | KeyRange::All => {
                self.by_bounds.entry(range.bounds()).or_default()
            }
        };
        waits.insert(wait);
    }

    /// Removes a watcher, with the range that it was added with.
    pub fn remove(&mut self, range: &KeyRange, wait: u64) {
        match range {
            KeyRange::Key(key) => forget(&mut self.by_key, key, wait),
            KeyRange::Prefix(prefix) => {
                forget(&mut self.by_prefix, prefix, wait);
                if let Some(count) = self.prefix_lengths.get_mut(&prefix.len()) {
                    *count -= 1;
                    if *count == 0 {
                        self.prefix_lengths.remove(&prefix.len());
                    }
                }
            }
            KeyRange::Between { .. } | KeyRange::All => {
                forget(&mut self.by_bounds, &range.bounds(), wait);
            }
        }
    }

    /// The watchers of one of these keys.
    pub fn concerned(&self, mut keys: Vec<&[u8]>) -> Waits {
        // The keys of a large revision are a few sorted runs, which the stable sort merges.
        keys.sort();
        keys.dedup();
        let exact = keys.iter().filter_map(|key| self.by_key.get(*key));
        let has_key = |(start, end): &(Bound<Bytes>, Bound<Bytes>)| {
            let bounds = (
                start.as_ref().map(|it| &it[..]),
                end.as_ref().map(|it| &it[..]),
            );
            let first = match bounds.0 {
                Bound::Included(start) => first_from(&keys, start),
                Bound::Excluded(_) | Bound::Unbounded => keys.first().copied(),
            };
            first.is_some_and(|key| RangeBounds::<[u8]>::contains(&bounds, key))
        };
        let ranges = self.by_bounds.iter().filter(|(bounds, _)| has_key(bounds));
        let prefixes = self
            .prefixes_of(&keys)
            .into_iter()
            .map(|it| &self.by_prefix[it]);
        let all = exact.chain(prefixes).chain(ranges.map(|(_, waits)| waits));
        all.flatten().copied().collect()
    }

    /// The watched prefixes of sorted keys. It goes through the keys or through the prefixes,
    /// whichever is less work.
    fn prefixes_of<'a>(&'a self, keys: &[&'a [u8]]) -> BTreeSet<&'a [u8]> {
        if keys.len() * self.prefix_lengths.len() > self.by_prefix.len() {
            let has_key =
                |prefix: &&[u8]| first_from(keys, prefix).is_some_and(|it| it.starts_with(prefix));
            return self
                .by_prefix
                .keys()
                .map(|it| &it[..])
                .filter(has_key)
                .collect();
        }
        let lengths = self.prefix_lengths.keys();
        let begins = lengths.flat_map(|length| keys.iter().filter_map(|key| key.get(..*length)));
        begins
            .filter(|it| self.by_prefix.contains_key(*it))
            .collect()
    }
}

/// The first of the sorted keys that is not less than `start`.
fn first_from<'a>(keys: &[&'a [u8]], start: &[u8]) -> Option<&'a [u8]> {
    keys.get(keys.partition_point(|key| *key < start)).copied()
}

fn forget<K: Eq + std::hash::Hash>(waits: &mut HashMap<K, Waits>, watched: &K, wait: u64) {
    if let Some(of_it) = waits.get_mut(watched) {
        of_it.remove(&wait);
        if of_it.is_empty() {
            waits.remove(watched);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks all ranges and all sets of a few keys against a comparison of each key with each
    /// range.
    #[test]
    fn finds_exactly_the_requests_whose_range_has_a_key() {
        let names: [&'static [u8]; 7] = [b"b", b"a", b"ab", b"abc", b"\xff", b"a\xff", b"ba"];
        let mut ranges = vec![KeyRange::All, KeyRange::Prefix(Bytes::new())];
        for name in names.map(Bytes::from_static) {
            ranges.extend([KeyRange::Key(name.clone()), KeyRange::Prefix(name.clone())]);
            let between = |end| KeyRange::Between {
                start: name.clone(),
                end,
            };
            ranges.extend(names.map(Bytes::from_static).map(between));
        }
        let mut index = WatchIndex::default();
        ranges
            .iter()
            .zip(0..)
            .for_each(|(range, wait)| index.add(range, wait));
        for chosen in 0..1 << names.len() {
            let keys = names
                .iter()
                .zip(0..)
                .filter(|(_, at)| chosen >> at & 1 == 1);
            let keys: Vec<&[u8]> = keys.map(|(key, _)| *key).collect();
            let has_key = |range: &KeyRange| {
                keys.iter()
                    .any(|key| range.bounds().contains(&Bytes::copy_from_slice(key)))
            };
            let expected = ranges.iter().zip(0..).filter(|(range, _)| has_key(range));
            let expected: Waits = expected.map(|(_, wait)| wait).collect();
            assert_eq!(index.concerned(keys.clone()), expected, "{keys:?}");
        }
        ranges
            .iter()
            .zip(0..)
            .for_each(|(range, wait)| index.remove(range, wait));
        assert!(index.by_key.is_empty() && index.by_prefix.is_empty());
        assert!(index.by_bounds.is_empty() && index.prefix_lengths.is_empty());
    }
}
