//! Keys as readers see them. A value is read only through [`Item::value`].

use std::ops::Deref;

use bytes::Bytes;
use kvd_api::command::KeyValue;

use crate::record::Record;

/// A key with its versions and lease, borrowed from a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Item<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Revision at which the key was created.
    pub create_revision: u64,
    /// Revision of the last write to the key.
    pub mod_revision: u64,
    /// Number of writes since the key was created.
    pub version: u64,
    /// The lease; 0 for none.
    pub lease: u64,
    record: &'a Record,
}

/// The bytes of a value. As [`Bytes`], a long one is shared with the store, and a short one is copied.
#[derive(Debug)]
pub struct Value<'a>(&'a Record);

/// An [`Item`] that does not borrow from its store.
#[derive(Debug, Clone)]
pub struct Kept(Record);

impl<'a> Item<'a> {
    #[inline]
    pub(super) fn new(record: &'a Record) -> Item<'a> {
        let [lease, create_revision, mod_revision, version] = record.front();
        Item {
            key: record.key(),
            create_revision,
            mod_revision,
            version,
            lease,
            record,
        }
    }

    /// The length of the value, which is known without reading it.
    #[inline]
    pub fn value_len(&self) -> usize {
        self.record.value().len()
    }

    /// Reads the value. Counts, filters and sizes do not call this.
    #[inline]
    pub fn value(&self) -> Value<'a> {
        Value(self.record)
    }

    /// The form for kvd's own protocol, with or without the value.
    pub fn to_key_value(&self, has_value: bool) -> KeyValue {
        let mut item = self.record.to_item_without_value();
        if has_value {
            item.value = self.value().into();
        }
        item
    }

    /// Keeps the item, and so its memory.
    pub fn keep(&self) -> Kept {
        Kept(self.record.clone())
    }
}

impl Kept {
    /// The item that was kept.
    #[inline]
    pub fn item(&self) -> Item<'_> {
        Item::new(&self.0)
    }
}

impl Deref for Value<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.0.value()
    }
}

impl From<Value<'_>> for Bytes {
    fn from(value: Value<'_>) -> Bytes {
        value.0.to_value()
    }
}
