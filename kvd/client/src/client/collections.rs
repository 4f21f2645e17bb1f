//! Collections for numbers that the client counts up itself. Each request passes through several of
//! them, so trees and a keyed hash would be much of its cost.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};

/// A map by such numbers. Nobody else chooses its keys, so nobody can make them collide.
pub(super) type NumberMap<K, V> = HashMap<K, V, BuildHasherDefault<NumberHasher>>;

/// Spreads consecutive numbers with one multiplication.
#[derive(Default)]
pub(super) struct NumberHasher(u64);

impl Hasher for NumberHasher {
    fn write_u64(&mut self, number: u64) {
        // 2^64 divided by the golden ratio.
        self.0 = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.write_u64(byte.into());
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// An ordered set whose elements mostly come and go in their order. Any other change moves the
/// elements up to the nearer end.
#[derive(Debug)]
pub(super) struct SortedQueue<T>(VecDeque<T>);

impl<T: Ord + Copy> SortedQueue<T> {
    pub(super) fn new() -> SortedQueue<T> {
        SortedQueue(VecDeque::new())
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The lowest element.
    pub(super) fn first(&self) -> Option<T> {
        self.0.front().copied()
    }

    pub(super) fn insert(&mut self, element: T) {
        if self.0.back().is_none_or(|last| *last < element) {
            self.0.push_back(element);
        } else if let Err(place) = self.0.binary_search(&element) {
            self.0.insert(place, element);
        }
    }

    pub(super) fn remove(&mut self, element: T) {
        if self.first() == Some(element) {
            self.0.pop_front();
        } else if let Ok(place) = self.0.binary_search(&element) {
            self.0.remove(place);
        }
    }

    /// Visits the elements in their order, and removes those that `keep` refuses.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(T) -> bool) {
        self.0.retain(|element| keep(*element));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sorted_queue_is_an_ordered_set(
            steps in proptest::collection::vec((any::<bool>(), 0_u8..12), 0..60),
        ) {
            let (mut queue, mut set) = (SortedQueue::new(), BTreeSet::new());
            for (inserts, element) in steps {
                if inserts {
                    queue.insert(element);
                    set.insert(element);
                } else {
                    queue.remove(element);
                    set.remove(&element);
                }
                prop_assert!(queue.0.iter().eq(&set));
            }
        }
    }
}
