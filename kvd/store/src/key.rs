//! The keys of the maps that hold records or refer to them.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;

use crate::record::{Numbers, Record};

/// A record that compares as the bytes of its key. So no map needs a copy of these bytes.
///
/// It keeps the value of the record in memory. A key that may outlive its record, such as a
/// separator in a tree, must be made with [`Key::bare`].
#[derive(Clone)]
pub(crate) struct Key(Record);

impl Key {
    /// A key whose record has no value and no numbers.
    pub(crate) fn bare(key: &[u8]) -> Key {
        Key(Record::new(key, &[], Numbers::default()))
    }

    /// The same key without the value of its record.
    pub(crate) fn to_bare(&self) -> Key {
        Key::bare(self.as_slice())
    }

    pub(crate) fn record(&self) -> &Record {
        &self.0
    }

    #[inline]
    pub(crate) fn as_slice(&self) -> &[u8] {
        self.0.key()
    }

    /// The length of the key in bytes.
    pub(crate) fn len(&self) -> usize {
        self.as_slice().len()
    }
}

impl From<Record> for Key {
    fn from(record: Record) -> Key {
        Key(record)
    }
}

impl Borrow<[u8]> for Key {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self.as_slice()
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        self.as_slice() == other.as_slice()
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        self.as_slice().cmp(other.as_slice())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.as_slice().escape_ascii())
    }
}
