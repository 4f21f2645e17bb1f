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

/// The records by their keys. A clone is an immutable view.
#[derive(Debug, Clone, Default)]
pub(crate) struct Data(CowMap<Key, Tag>);

type Tag = u8;

/// Records in order, each with its key.
pub(crate) struct Records<'a>(Iter<'a, Key, Tag>);

impl Data {
    pub(crate) fn new() -> Data {
        Data::default()
    }

    /// The number of keys.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        self.get_key(key).map(Key::record)
    }

    /// The key with these bytes, which has the present record.
    pub(crate) fn get_key(&self, key: &[u8]) -> Option<&Key> {
        let leaf = self.0.leaf_of(key);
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
            let place = position(leaf, key, tag).map_or_else(|| leaf.find(key), Ok);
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
        self.0.edit_leaf::<[u8], _, _>(key, Key::to_bare, edit)
    }

    /// Sets a key to this record.
    pub(crate) fn insert(&mut self, record: &Record) {
        self.write(record.key(), |_| record.clone());
    }

    /// Appends a record without a search. Returns false and changes nothing if its key is not
    /// greater than all others.
    pub(crate) fn push_last(&mut self, key: Key) -> bool {
        let tag = tag_of(key.as_slice());
        self.0.push_last_with(key, tag, Key::to_bare)
    }

    /// Removes a key and returns it with its record.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Key> {
        // Checked first, because removing an absent key must not copy shared nodes.
        self.get(key)?;
        self.0.remove_entry(key).map(|(key, _)| key)
    }

    pub(crate) fn iter_from(&self, start: Bound<&[u8]>) -> Records<'_> {
        Records(self.0.iter_from(start))
    }

    /// The records after the first `before` ones.
    pub(crate) fn iter_at(&self, before: usize) -> Records<'_> {
        Records(self.0.iter_at(before))
    }

    /// See [`CowMap::count_before`].
    pub(crate) fn count_before(&self, bound: Bound<&[u8]>) -> usize {
        self.0.count_before(bound)
    }

    /// The map behind the records.
    pub(crate) fn keys(&self) -> &CowMap<Key, Tag> {
        &self.0
    }
}

fn tag_of(key: &[u8]) -> Tag {
    content_hash(key).to_le_bytes()[0]
}

fn position(leaf: &Leaf<Key, Tag>, key: &[u8], tag: Tag) -> Option<usize> {
    let mut elements = leaf.values.iter().zip(&leaf.keys);
    elements.position(|(its_tag, its_key)| *its_tag == tag && its_key.as_slice() == key)
}

impl<'a> Iterator for Records<'a> {
    type Item = (&'a Key, &'a Record);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(key, _)| (key, key.record()))
    }
}
