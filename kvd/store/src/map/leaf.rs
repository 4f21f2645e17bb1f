//! The leaves of a map. They hold nearly all of its memory, so they have little spare capacity.

use std::borrow::Borrow;
use std::sync::Arc;

use super::{NODE_MAX, Node, Separator, Split, cut_point};

/// A leaf grows by this many elements at a time.
const STEP: usize = 8;

/// Keys and values are stored separately, so that a search touches only keys.
///
/// Invariant: both have the same length, and the keys ascend strictly. Only the root may be empty.
#[derive(Debug, Clone)]
pub(crate) struct Leaf<K, V> {
    pub(crate) keys: Vec<K>,
    pub(crate) values: Vec<V>,
}

impl<K, V> Leaf<K, V> {
    pub(super) fn with_capacity(capacity: usize) -> Leaf<K, V> {
        Leaf {
            keys: Vec::with_capacity(capacity),
            values: Vec::with_capacity(capacity),
        }
    }

    /// The position of a key, or the position at which it would be inserted.
    pub(crate) fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.keys.binary_search_by(|held| held.borrow().cmp(key))
    }

    pub(crate) fn insert(&mut self, at: usize, key: K, value: V) {
        if self.keys.len() == self.keys.capacity() {
            self.fit(self.keys.len() + 1);
        }
        self.keys.insert(at, key);
        self.values.insert(at, value);
    }

    pub(super) fn remove(&mut self, at: usize) -> (K, V) {
        let removed = (self.keys.remove(at), self.values.remove(at));
        // The margin keeps a leaf that shrinks and grows in turn from moving each time.
        if self.keys.capacity() - self.keys.len() >= 2 * STEP {
            self.fit(self.keys.len() + 1);
        }
        removed
    }

    /// Moves the element with this key to the end, where it gets a greater key.
    pub(super) fn move_to_end(&mut self, key: &K, greatest: K)
    where
        K: Ord,
    {
        if let Ok(at) = self.find(key) {
            self.keys.remove(at);
            self.keys.push(greatest);
            let value = self.values.remove(at);
            self.values.push(value);
        }
    }

    /// Appends the elements of the right neighbour.
    pub(super) fn absorb(&mut self, right: Leaf<K, V>) {
        self.fit(self.keys.len() + right.keys.len());
        self.keys.extend(right.keys);
        self.values.extend(right.values);
    }

    /// Splits the leaf if it is too full.
    pub(super) fn split(&mut self, grows_at_end: bool, separator: Separator<K>) -> Split<K, V> {
        let len = self.keys.len();
        if len <= NODE_MAX {
            return None;
        }
        let cut = cut_point(len, grows_at_end);
        let mut right = Leaf::with_capacity(if grows_at_end { len } else { len - cut });
        right.keys.extend(self.keys.drain(cut..));
        right.values.extend(self.values.drain(cut..));
        self.fit(cut);
        Some((separator(&right.keys[0]), Arc::new(Node::Leaf(right))))
    }

    /// Makes room for this many elements, and for few more. The elements move to new allocations,
    /// because an allocator may keep a block whole that it is asked to shrink.
    fn fit(&mut self, len: usize) {
        let capacity = len.next_multiple_of(STEP);
        if capacity != self.keys.capacity() {
            let old = std::mem::replace(self, Leaf::with_capacity(capacity));
            self.keys.extend(old.keys);
            self.values.extend(old.values);
        }
    }
}
