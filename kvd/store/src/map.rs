//! An ordered map that can be cloned at almost no cost. The clone is an immutable view.
//!
//! The map is a B+ tree of reference-counted nodes. A clone shares the whole tree, and a later
//! write copies only the shared nodes on its path. A snapshot can therefore read a frozen state
//! while writes continue.
//!
//! ```text
//!                inner  [ g | p ]
//!               /          |        \
//!     leaf a..f       leaf g..o      leaf p..z
//! ```
//!
//! A separator, such as `g`, is the least key that the child on its right may hold.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

mod iter;
mod leaf;
#[cfg(test)]
mod tests;

pub use iter::Iter;
pub(crate) use leaf::Leaf;

/// The most elements of a leaf and the most children of an inner node. A higher number makes the
/// tree lower but insertions slower. A node has one more just before it splits, and 64 elements
/// fill a block of the allocator.
const NODE_MAX: usize = 63;
/// A node with fewer elements or children is merged with a neighbour if both fit into one node.
const NODE_MIN: usize = NODE_MAX / 4;

/// An ordered map. A clone costs one reference count.
#[derive(Debug, Clone)]
pub struct CowMap<K, V> {
    root: Arc<Node<K, V>>,
    len: usize,
}

#[derive(Debug, Clone)]
enum Node<K, V> {
    Leaf(Leaf<K, V>),
    Inner(Inner<K, V>),
}

/// Invariant: `separators.len() + 1 == children.len()`; all keys below `children[i]` are `>=
/// separators[i - 1]` and `< separators[i]`; all children have the same height.
#[derive(Debug, Clone)]
struct Inner<K, V> {
    separators: Vec<K>,
    children: Vec<Arc<Node<K, V>>>,
    /// The number of keys below this node.
    len: usize,
}

/// The right half of a node that was split, and the least key that it may hold.
type Split<K, V> = Option<(K, Arc<Node<K, V>>)>;

/// Makes a separator from the first key of a leaf. It stays in the tree when that key is removed.
type Separator<K> = fn(&K) -> K;

impl<K, V> Default for CowMap<K, V> {
    fn default() -> CowMap<K, V> {
        CowMap {
            root: Arc::new(Node::Leaf(Leaf::with_capacity(0))),
            len: 0,
        }
    }
}

impl<K: Ord + Clone, V: Clone> CowMap<K, V> {
    /// Creates an empty map.
    pub fn new() -> CowMap<K, V> {
        CowMap::default()
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the map is empty.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let found = self.get_by(|held| held.borrow().cmp(key));
        found.map(|(_, value)| value)
    }

    /// Finds an element without an owned key. `compare` orders a key of the map against the wanted
    /// one.
    pub(crate) fn get_by(&self, compare: impl Fn(&K) -> Ordering) -> Option<(&K, &V)> {
        let leaf = self.leaf_by(&compare);
        let at = leaf.keys.binary_search_by(compare).ok()?;
        Some((&leaf.keys[at], &leaf.values[at]))
    }

    /// The leaf that would hold this key.
    pub(crate) fn leaf_of<Q: Ord + ?Sized>(&self, key: &Q) -> &Leaf<K, V>
    where
        K: Borrow<Q>,
    {
        self.leaf_by(|held| held.borrow().cmp(key))
    }

    fn leaf_by(&self, compare: impl Fn(&K) -> Ordering) -> &Leaf<K, V> {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Inner(inner) => {
                    let child = inner.separators.partition_point(|it| compare(it).is_le());
                    node = &inner.children[child];
                }
                Node::Leaf(leaf) => return leaf,
            }
        }
    }

    /// The value of a key, for changing it in place.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let mut node = &mut self.root;
        loop {
            match Arc::make_mut(node) {
                Node::Inner(inner) => {
                    let child = inner.child_of(key);
                    node = &mut inner.children[child];
                }
                Node::Leaf(leaf) => return leaf.find(key).ok().map(|at| &mut leaf.values[at]),
            }
        }
    }

    /// Sets a key and returns its previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.insert_with(key, value, K::clone)
    }

    /// As [`CowMap::insert`], for keys whose clones would keep much memory alive.
    pub(crate) fn insert_with(&mut self, key: K, value: V, separator: Separator<K>) -> Option<V> {
        self.edit_leaf::<K, _, _>(key, separator, |leaf, key| match leaf.find(&key) {
            Ok(at) => (None, Some(std::mem::replace(&mut leaf.values[at], value))),
            Err(at) => {
                leaf.insert(at, key, value);
                (Some(at), None)
            }
        })
    }

    /// Lets `edit` replace or insert the element with this key in its leaf. `edit` returns the
    /// position if it has inserted the element, and a result for the caller.
    pub(crate) fn edit_leaf<Q: Ord + ?Sized, T: Borrow<Q>, R>(
        &mut self,
        key: T,
        separator: Separator<K>,
        edit: impl FnOnce(&mut Leaf<K, V>, T) -> (Option<usize>, R),
    ) -> R
    where
        K: Borrow<Q>,
    {
        let (has_grown, split, result) = Node::edit(&mut self.root, key, separator, edit, true);
        self.grow(split);
        self.len += usize::from(has_grown);
        result
    }

    /// Adds a new root above the two halves of the old one.
    fn grow(&mut self, split: Split<K, V>) {
        if let Some((separator, right)) = split {
            let left = std::mem::replace(&mut self.root, right);
            let len = left.len() + self.root.len();
            let children = vec![left, Arc::clone(&self.root)];
            self.root = Arc::new(Node::Inner(Inner {
                separators: vec![separator],
                children,
                len,
            }));
        }
    }

    /// Appends a key without a search. Returns false and changes nothing if the key is not greater
    /// than all others.
    pub fn push_last(&mut self, key: K, value: V) -> bool {
        self.push_last_with(key, value, K::clone)
    }

    /// As [`CowMap::push_last`], for keys whose clones would keep much memory alive.
    pub(crate) fn push_last_with(&mut self, key: K, value: V, separator: Separator<K>) -> bool {
        if self.root.last_key().is_some_and(|last| *last >= key) {
            return false;
        }
        let split = Node::push_last(&mut self.root, key, value, separator);
        self.grow(split);
        self.len += 1;
        true
    }

    /// Removes a key and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        // Checked first, because removing an absent key must not copy shared nodes.
        self.get(key)?;
        self.remove_entry(key).map(|(_, value)| value)
    }

    /// Removes an element that probably exists, and returns it.
    pub(crate) fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let removed = Node::remove(&mut self.root, key)?;
        self.len -= 1;
        self.lower_root();
        Some(removed)
    }

    /// Gives an element a new key, which must be greater than all keys. This moves it to the end,
    /// as in a queue by last use.
    pub(crate) fn renew(&mut self, key: &K, greatest: K) {
        // A short queue is one leaf, which needs no change of its size.
        if let Node::Leaf(leaf) = Arc::make_mut(&mut self.root) {
            leaf.move_to_end(key, greatest);
        } else if let Some((_, value)) = self.remove_entry(key) {
            self.insert(greatest, value);
        }
    }

    /// Removes all keys before this one.
    pub fn drop_before<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        // Checked first, because this must not copy shared nodes if there is nothing to remove.
        if self.first().is_some_and(|(first, _)| first.borrow() < key) {
            self.len -= Node::drop_before(&mut self.root, key);
            self.lower_root();
        }
    }

    /// Removes roots with fewer than two children.
    fn lower_root(&mut self) {
        while let Node::Inner(inner) = &*self.root {
            match inner.children.as_slice() {
                [] => *self = CowMap::default(),
                [only] => self.root = Arc::clone(only),
                _ => return,
            }
        }
    }

    /// All elements, in order.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter::new(&self.root, Bound::<&K>::Unbounded)
    }

    /// The elements from this bound to the end, in order.
    pub fn iter_from<Q: Ord + ?Sized>(&self, start: Bound<&Q>) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        Iter::new(&self.root, start)
    }

    /// The elements after the first `before` ones, in order. Finding the first of them costs one
    /// path.
    pub fn iter_at(&self, before: usize) -> Iter<'_, K, V> {
        Iter::at(&self.root, before)
    }

    /// The first element.
    pub fn first(&self) -> Option<(&K, &V)> {
        let leaf = self.leaf_by(|_| Ordering::Greater);
        leaf.keys.first().zip(leaf.values.first())
    }

    /// The number of keys before this bound, which is taken as the start of a range. It costs one
    /// path and does not visit the elements.
    pub fn count_before<Q: Ord + ?Sized>(&self, bound: Bound<&Q>) -> usize
    where
        K: Borrow<Q>,
    {
        let (key, inclusive) = match bound {
            Bound::Unbounded => return 0,
            Bound::Included(key) => (key, false),
            Bound::Excluded(key) => (key, true),
        };
        let mut before = 0;
        let mut node = &*self.root;
        loop {
            match node {
                Node::Inner(inner) => {
                    let child = inner.child_of(key);
                    before += inner.children[..child]
                        .iter()
                        .map(|child| child.len())
                        .sum::<usize>();
                    node = &inner.children[child];
                }
                Node::Leaf(leaf) => {
                    return before
                        + match leaf.find(key) {
                            Ok(at) => at + usize::from(inclusive),
                            Err(at) => at,
                        };
                }
            }
        }
    }
}

impl<K, V> Inner<K, V> {
    /// The index of the child that would hold this key.
    fn child_of<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.separators
            .partition_point(|separator| separator.borrow() <= key)
    }
}

impl<K, V> Node<K, V> {
    /// The number of keys below this node.
    fn len(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.keys.len(),
            Node::Inner(inner) => inner.len,
        }
    }

    /// The greatest key below this node; `None` in an empty map.
    fn last_key(&self) -> Option<&K> {
        let mut node = self;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf.keys.last(),
                Node::Inner(inner) => node = inner.children.last()?,
            }
        }
    }

    /// The number of elements or children of this node itself.
    fn width(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.keys.len(),
            Node::Inner(inner) => inner.children.len(),
        }
    }
}

impl<K: Ord + Clone, V: Clone> Node<K, V> {
    /// See [`CowMap::edit_leaf`]. `rightmost`: this node is the last one of its level. Also returns
    /// whether an element was inserted.
    fn edit<Q: Ord + ?Sized, T: Borrow<Q>, R>(
        this: &mut Arc<Self>,
        key: T,
        separator: Separator<K>,
        edit: impl FnOnce(&mut Leaf<K, V>, T) -> (Option<usize>, R),
        rightmost: bool,
    ) -> (bool, Split<K, V>, R)
    where
        K: Borrow<Q>,
    {
        match Arc::make_mut(this) {
            Node::Leaf(leaf) => {
                let end = leaf.keys.len();
                let (inserted, result) = edit(leaf, key);
                let split = leaf.split(rightmost && inserted == Some(end), separator);
                (inserted.is_some(), split, result)
            }
            Node::Inner(inner) => {
                let at = inner.child_of(key.borrow());
                let last = rightmost && at + 1 == inner.children.len();
                let (has_grown, split, result) =
                    Node::edit(&mut inner.children[at], key, separator, edit, last);
                inner.len += usize::from(has_grown);
                let split = split.and_then(|(least, right)| inner.adopt(at, least, right, last));
                (has_grown, split, result)
            }
        }
    }

    /// Appends a key that is greater than all keys below this node. The node is the last one of its
    /// level.
    fn push_last(this: &mut Arc<Self>, key: K, value: V, separator: Separator<K>) -> Split<K, V> {
        match Arc::make_mut(this) {
            Node::Leaf(leaf) => {
                leaf.insert(leaf.keys.len(), key, value);
                leaf.split(true, separator)
            }
            Node::Inner(inner) => {
                let at = inner.children.len() - 1;
                let split = Node::push_last(&mut inner.children[at], key, value, separator);
                inner.len += 1;
                split.and_then(|(least, right)| inner.adopt(at, least, right, true))
            }
        }
    }

    fn remove<Q: Ord + ?Sized>(this: &mut Arc<Self>, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        match Arc::make_mut(this) {
            Node::Leaf(leaf) => {
                let at = leaf.find(key).ok()?;
                Some(leaf.remove(at))
            }
            Node::Inner(inner) => {
                let at = inner.child_of(key);
                let removed = Node::remove(&mut inner.children[at], key)?;
                inner.len -= 1;
                inner.tidy(at);
                Some(removed)
            }
        }
    }

    /// Returns how many keys were removed.
    fn drop_before<Q: Ord + ?Sized>(this: &mut Arc<Self>, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        match Arc::make_mut(this) {
            Node::Leaf(leaf) => {
                let at = leaf.find(key).unwrap_or_else(|at| at);
                leaf.keys.drain(..at);
                leaf.values.drain(..at);
                at
            }
            Node::Inner(inner) => {
                let at = inner.child_of(key);
                inner.separators.drain(..at);
                let whole = inner.children.drain(..at).map(|child| child.len());
                let dropped = whole.sum::<usize>() + Node::drop_before(&mut inner.children[0], key);
                inner.len -= dropped;
                if inner.children[0].width() == 0 {
                    inner.children.remove(0);
                    inner.separators.drain(..1.min(inner.separators.len()));
                }
                dropped
            }
        }
    }

    /// Appends the elements of the right neighbour.
    fn absorb(&mut self, separator: K, right: Self) {
        match (self, right) {
            (Node::Leaf(left), Node::Leaf(right)) => left.absorb(right),
            (Node::Inner(left), Node::Inner(right)) => {
                left.separators.push(separator);
                left.separators.extend(right.separators);
                left.children.extend(right.children);
                left.len += right.len;
            }
            (Node::Leaf(_), Node::Inner(_)) | (Node::Inner(_), Node::Leaf(_)) => {
                unreachable!("neighbours have the same height")
            }
        }
    }
}

/// Where to split a full node. The last node of a level usually grows by ascending keys. It is
/// split near its end, so that the left half stays full.
fn cut_point(width: usize, grows_at_end: bool) -> usize {
    if grows_at_end { width - 1 } else { width / 2 }
}

impl<K: Ord + Clone, V: Clone> Inner<K, V> {
    /// Inserts the right half of child `at`, which was split. `len` includes its keys already.
    fn adopt(
        &mut self,
        at: usize,
        separator: K,
        right: Arc<Node<K, V>>,
        grows_at_end: bool,
    ) -> Split<K, V> {
        self.separators.insert(at, separator);
        self.children.insert(at + 1, right);
        if self.children.len() <= NODE_MAX {
            return None;
        }
        let cut = cut_point(self.children.len(), grows_at_end);
        let children = self.children.split_off(cut);
        let separators = self.separators.split_off(cut);
        let middle = self
            .separators
            .pop()
            .expect("a separator lies between the two halves");
        let len = children.iter().map(|child| child.len()).sum();
        self.len -= len;
        Some((
            middle,
            Arc::new(Node::Inner(Inner {
                separators,
                children,
                len,
            })),
        ))
    }

    /// Called after a removal below child `at`: removes the child if it is empty, or merges it with
    /// a neighbour if both are small.
    fn tidy(&mut self, at: usize) {
        let width = self.children[at].width();
        if width == 0 {
            self.children.remove(at);
            // The range of the removed child now belongs to a neighbour. It does not matter to
            // which one.
            if !self.separators.is_empty() {
                self.separators.remove(at.saturating_sub(1));
            }
            return;
        }
        if width >= NODE_MIN {
            return;
        }
        let fits = |left: usize| {
            self.children
                .get(left + 1)
                .is_some_and(|right| self.children[left].width() + right.width() <= NODE_MAX)
        };
        if fits(at) {
            self.merge(at);
        } else if at > 0 && fits(at - 1) {
            self.merge(at - 1);
        }
    }

    /// Merges child `left` with the one on its right.
    fn merge(&mut self, left: usize) {
        let right = Arc::unwrap_or_clone(self.children.remove(left + 1));
        let separator = self.separators.remove(left);
        Arc::make_mut(&mut self.children[left]).absorb(separator, right);
    }
}
