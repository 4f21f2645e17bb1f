//! The present records, in the order of their keys.
//!
//! A leaf holds only pointers to records, and each comparison of a binary search would wait for
//! main memory. So a leaf also has one byte of the hash of each key. A search for a key that exists
//! scans these tags, and seldom visits another record than the right one.

use std::ops::Bound;

use crate::hash::content_hash;
use crate::key::Key;
use crate::map::{CowMap, Iter, Leaf};
use crate::record::Record;

/// The share of a key in the memory of the tree: its pointer and tag, spare capacity, and inner nodes.
pub(crate) const TREE_BYTES: u64 = 24;

/// The records by their keys. A clone is an immutable view.
#[derive(Debug, Clone, Default)]
pub(crate) struct Data {
    keys: CowMap<Key, Tag>,
    /// The sum of [`Record::memory_bytes`].
    records_bytes: u64,
    /// Counts new values, for a metric.
    pub(crate) writes: u64,
    /// The same for deletions, whatever they find.
    pub(crate) deletions: u64,
}

type Tag = u8;

/// Records in order, each with its key.
pub(crate) struct Records<'a>(pub(crate) Iter<'a, Key, Tag>);

impl Data {
    pub(crate) fn new() -> Data {
        Data::default()
    }

    /// The number of keys.
    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    /// The approximate memory of the records and the tree.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.records_bytes + self.len() as u64 * TREE_BYTES
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        self.get_key(key).map(Key::record)
    }

    /// The key with these bytes, which has the present record.
    pub(crate) fn get_key(&self, key: &[u8]) -> Option<&Key> {
        let leaf = self.keys.leaf_of(key);
        position(leaf, key, tag_of(key)).map(|at| &leaf.keys[at])
    }

    /// Sets a key to the record that `make` derives from the present one, in one descent of the
    /// tree. Returns the old record and the new one.
    pub(crate) fn write(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Record>) -> Record,
    ) -> (Option<Key>, Key) {
        let tag = tag_of(key);
        let edit = |leaf: &mut Leaf<Key, Tag>, key: &[u8]| {
            let place = position(leaf, key, tag).ok_or_else(|| count_less(&leaf.keys, key));
            let new = Key::from(make(place.ok().map(|at| leaf.keys[at].record())));
            match place {
                Ok(at) => {
                    let old = std::mem::replace(&mut leaf.keys[at], new.clone());
                    (None, (Some(old), new))
                }
                Err(at) => {
                    leaf.insert(at, new.clone(), tag);
                    (Some(at), (None, new))
                }
            }
        };
        let (old, new) = self.keys.edit_leaf::<[u8], _, _>(key, Key::to_bare, edit);
        self.records_bytes += new.record().memory_bytes();
        self.records_bytes -= old.as_ref().map_or(0, |old| old.record().memory_bytes());
        (old, new)
    }

    /// Sets a key to this record.
    pub(crate) fn insert(&mut self, record: &Record) {
        self.write(record.key(), |_| record.clone());
    }

    /// Appends a record without a search. Returns false and changes nothing if its key is not
    /// greater than all others.
    pub(crate) fn push_last(&mut self, key: Key) -> bool {
        let (tag, bytes) = (tag_of(key.as_slice()), key.record().memory_bytes());
        let is_added = self.keys.push_last_with(key, tag, Key::to_bare);
        self.records_bytes += if is_added { bytes } else { 0 };
        is_added
    }

    /// Removes a key and returns it with its record.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Key> {
        // Checked first, because removing an absent key must not copy shared nodes.
        self.get(key)?;
        let (old, _) = self.keys.remove_entry(key)?;
        self.records_bytes -= old.record().memory_bytes();
        Some(old)
    }

    pub(crate) fn iter_from(&self, start: Bound<&[u8]>) -> Records<'_> {
        Records(self.keys.iter_from(start))
    }

    /// The records after the first `before` ones.
    pub(crate) fn iter_at(&self, before: usize) -> Records<'_> {
        Records(self.keys.iter_at(before))
    }

    /// See [`CowMap::count_before`].
    pub(crate) fn count_before(&self, bound: Bound<&[u8]>) -> usize {
        self.keys.count_before(bound)
    }

    /// The map behind the records.
    pub(crate) fn keys(&self) -> &CowMap<Key, Tag> {
        &self.keys
    }
}

fn tag_of(key: &[u8]) -> Tag {
    content_hash(key).to_le_bytes()[0]
}

fn position(leaf: &Leaf<Key, Tag>, key: &[u8], tag: Tag) -> Option<usize> {
    memchr::memchr_iter(tag, &leaf.values).find(|at| leaf.keys[*at].as_slice() == key)
}

/// The place of a new key. One pass over every eighth key finds its group, and a second pass finds
/// the place in that group. The records of a pass can be fetched together, unlike those of a binary
/// search.
fn count_less(keys: &[Key], key: &[u8]) -> usize {
    const GROUP: usize = 8;
    let is_less = |held: &&Key| held.as_slice() < key;
    let ends = keys.iter().skip(GROUP - 1).step_by(GROUP);
    fetch(ends.clone());
    let start = GROUP * ends.filter(is_less).count();
    let group = keys[start..].iter().take(GROUP - 1);
    fetch(group.clone());
    start + group.filter(is_less).count()
}

/// Brings keys into the cache of the processor. The loop is so short that the processor waits for
/// many of them at once.
pub(crate) fn fetch<'a>(keys: impl Iterator<Item = &'a Key>) {
    let first_bytes = keys.filter_map(|key| key.as_slice().first());
    std::hint::black_box(first_bytes.fold(0, |mixed, byte| mixed ^ byte));
}

impl<'a> Iterator for Records<'a> {
    type Item = (&'a Key, &'a Record);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let (key, _) = self.0.next()?;
        // Most reads take a few keys, so only one that enters a leaf is expected to go on.
        if let Some(leaf) = self.0.entered_leaf() {
            fetch(leaf.keys.iter());
        }
        Some((key, key.record()))
    }
}
