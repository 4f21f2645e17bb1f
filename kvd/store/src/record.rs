//! A key with its value and numbers, as the store keeps it in memory.
//!
//! A record never changes. The data, the history and the lease table share it by pointer.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use kvd_api::command::KeyValue;
use serde::{Deserialize, Serialize};

use crate::mark::Mark;

/// The most bytes of key and value in a packed record. A read copies such a value, and shares a
/// longer one.
const PACKED_BYTES_MAX: usize = 1024;
/// The two lengths at the start of a packed record.
const LENGTHS_BYTES: usize = 4;
/// The longest encoding of [`Numbers`]: five integers of up to 10 bytes.
const NUMBERS_BYTES_MAX: usize = 50;

/// What the numbers of a key without a lease take, with revisions below 2^35.
const NUMBERS_BYTES_USUAL: usize = 20;
/// The two counters of an [`Arc`].
const COUNTERS_BYTES: usize = 16;
/// What a [`Bytes`] allocates when it is first shared.
const SHARING_BYTES: usize = 24;

/// The versions, the lease and the author of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Numbers {
    /// The lease that deletes the key when it ends; 0 for none. [`Record::has_lease`] needs it first.
    pub(crate) lease: u64,
    pub(crate) create_revision: u64,
    pub(crate) mod_revision: u64,
    pub(crate) version: u64,
    /// Snapshots keep it only for present values.
    pub(crate) mark: Mark,
}

impl Numbers {
    fn encode(self, buffer: &mut [u8; NUMBERS_BYTES_MAX]) -> &[u8] {
        postcard::to_slice(&self, buffer).expect("the longest numbers fit")
    }

    /// The numbers of a key after a write at this revision.
    pub(crate) fn after(old: Option<&Record>, revision: u64, lease: u64, mark: Mark) -> Numbers {
        let [_, create_revision, _, version] = old.map_or([0, revision, 0, 0], Record::front);
        Numbers {
            create_revision,
            mod_revision: revision,
            version: version + 1,
            lease,
            mark,
        }
    }
}

/// A key with its value and numbers. A clone costs one reference count.
#[derive(Clone)]
pub(crate) struct Record(Layout);

#[derive(Clone)]
enum Layout {
    /// One allocation: the lengths of the key and of the numbers in two bytes each, the key, the
    /// numbers in postcard, and the value. A write reads all but the value, often from one cache line.
    Packed(Arc<[u8]>),
    Apart(Arc<Parts>),
}

struct Parts {
    /// The key, and then the numbers in postcard.
    head: Box<[u8]>,
    key_bytes: usize,
    value: Bytes,
}

const _: () = assert!(size_of::<Record>() == 2 * size_of::<usize>());

impl Record {
    /// Copies a key and a value, so the record keeps no larger buffer alive.
    pub(crate) fn new(key: &[u8], value: &[u8], numbers: Numbers) -> Record {
        if key.len() + value.len() <= PACKED_BYTES_MAX {
            Record(Layout::Packed(pack(key, value, numbers)))
        } else {
            Record::sharing(key, Bytes::copy_from_slice(value), numbers)
        }
    }

    /// A record that has a [`Record::shared_value`], however short the value is.
    pub(crate) fn sharing(key: &[u8], value: Bytes, numbers: Numbers) -> Record {
        let head = [key, numbers.encode(&mut [0; NUMBERS_BYTES_MAX])]
            .concat()
            .into();
        Record(Layout::Apart(Arc::new(Parts {
            head,
            key_bytes: key.len(),
            value,
        })))
    }

    /// An equal record that shares no memory with this one.
    pub(crate) fn to_copy(&self) -> Record {
        match &self.0 {
            Layout::Packed(packed) => Record(Layout::Packed(packed[..].into())),
            Layout::Apart(it) => Record::sharing(
                self.key(),
                Bytes::copy_from_slice(&it.value),
                self.numbers(),
            ),
        }
    }

    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        match &self.0 {
            Layout::Packed(packed) => &packed[LENGTHS_BYTES..key_end(packed)],
            Layout::Apart(parts) => &parts.head[..parts.key_bytes],
        }
    }

    #[inline]
    pub(crate) fn value(&self) -> &[u8] {
        match &self.0 {
            Layout::Packed(packed) => &packed[numbers_end(packed)..],
            Layout::Apart(parts) => &parts.value,
        }
    }

    pub(crate) fn numbers(&self) -> Numbers {
        postcard::from_bytes(self.after_key()).expect("the numbers follow the key")
    }

    /// The numbers without the mark, which would take as long to decode as all the others.
    #[inline]
    pub(crate) fn front(&self) -> [u64; 4] {
        postcard::from_bytes(self.after_key()).expect("the numbers follow the key")
    }

    #[inline]
    pub(crate) fn create_revision(&self) -> u64 {
        let (_, created): (u64, u64) =
            postcard::from_bytes(self.after_key()).expect("the numbers follow the key");
        created
    }

    pub(crate) fn mod_revision(&self) -> u64 {
        self.front()[2]
    }

    pub(crate) fn has_lease(&self) -> bool {
        self.after_key()[0] != 0
    }

    fn after_key(&self) -> &[u8] {
        match &self.0 {
            Layout::Packed(packed) => &packed[key_end(packed)..],
            Layout::Apart(parts) => &parts.head[parts.key_bytes..],
        }
    }

    /// The value, if it has an allocation of its own.
    pub(crate) fn shared_value(&self) -> Option<&Bytes> {
        match &self.0 {
            Layout::Packed(_) => None,
            Layout::Apart(parts) => Some(&parts.value),
        }
    }

    /// The value for an answer. Only a short one is copied.
    pub(crate) fn to_value(&self) -> Bytes {
        let shared = self.shared_value().cloned();
        shared.unwrap_or_else(|| Bytes::copy_from_slice(self.value()))
    }

    /// The size of the key and the value.
    pub(crate) fn bytes(&self) -> usize {
        self.key().len() + self.value().len()
    }

    /// The approximate memory of the record, as the allocator takes it.
    pub(crate) fn memory_bytes(&self) -> u64 {
        match &self.0 {
            Layout::Packed(_) => Record::memory_for(self.key().len(), self.value().len()),
            Layout::Apart(parts) => memory_apart(parts.key_bytes, parts.value.len()),
        }
    }

    /// The [`Record::memory_bytes`] of what [`Record::new`] makes of these lengths.
    pub(crate) fn memory_for(key_bytes: usize, value_bytes: usize) -> u64 {
        let own = key_bytes + value_bytes;
        if own <= PACKED_BYTES_MAX {
            block_bytes(COUNTERS_BYTES + LENGTHS_BYTES + own + NUMBERS_BYTES_USUAL)
        } else {
            memory_apart(key_bytes, value_bytes)
        }
    }

    /// The record as clients receive it.
    pub(crate) fn to_item(&self) -> KeyValue {
        KeyValue {
            value: self.to_value(),
            ..self.to_item_without_value()
        }
    }

    pub(crate) fn to_item_without_value(&self) -> KeyValue {
        let numbers = self.numbers();
        KeyValue {
            key: Bytes::copy_from_slice(self.key()),
            value: Bytes::new(),
            create_revision: numbers.create_revision,
            mod_revision: numbers.mod_revision,
            version: numbers.version,
        }
    }
}

fn memory_apart(key_bytes: usize, value_bytes: usize) -> u64 {
    let parts = COUNTERS_BYTES + size_of::<Parts>();
    let blocks = [
        parts,
        key_bytes + NUMBERS_BYTES_USUAL,
        value_bytes,
        SHARING_BYTES,
    ];
    blocks.into_iter().map(block_bytes).sum()
}

/// What an allocation takes. Mimalloc and jemalloc have four sizes of blocks for each doubling. Of
/// a large block, only the pages that are written take memory.
fn block_bytes(bytes: usize) -> u64 {
    let step = (bytes.next_power_of_two() / 8).clamp(16, 4096);
    bytes.next_multiple_of(step) as u64
}

fn pack(key: &[u8], value: &[u8], numbers: Numbers) -> Arc<[u8]> {
    let mut buffer = [0; NUMBERS_BYTES_MAX];
    let numbers = numbers.encode(&mut buffer);
    let length = |part: &[u8]| u16::try_from(part.len()).expect("at most PACKED_BYTES_MAX");
    let lengths = [length(key).to_le_bytes(), length(numbers).to_le_bytes()];
    let parts = [lengths.as_flattened(), key, numbers, value];
    // An iterator of known length is collected with one allocation.
    let len = parts.iter().map(|part| part.len()).sum();
    let mut packed: Arc<[u8]> = std::iter::repeat_n(0, len).collect();
    let bytes = Arc::get_mut(&mut packed).expect("it is not shared yet");
    let mut start = 0;
    for part in parts {
        bytes[start..start + part.len()].copy_from_slice(part);
        start += part.len();
    }
    packed
}

#[inline]
fn key_end(packed: &[u8]) -> usize {
    LENGTHS_BYTES + usize::from(u16::from_le_bytes([packed[0], packed[1]]))
}

#[inline]
fn numbers_end(packed: &[u8]) -> usize {
    key_end(packed) + usize::from(u16::from_le_bytes([packed[2], packed[3]]))
}

impl PartialEq for Record {
    fn eq(&self, other: &Record) -> bool {
        (self.key(), self.value(), self.numbers()) == (other.key(), other.value(), other.numbers())
    }
}

impl Eq for Record {}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, value) = (self.key().escape_ascii(), self.value().escape_ascii());
        write!(f, "{key} = {value}, {:?}", self.numbers())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_any_size_returns_what_it_was_made_of() {
        let lengths = [
            0,
            1,
            255,
            256,
            PACKED_BYTES_MAX - 1,
            PACKED_BYTES_MAX,
            1 << 16,
        ];
        let highest = Numbers {
            create_revision: u64::MAX - 3,
            mod_revision: u64::MAX - 2,
            version: u64::MAX - 1,
            lease: u64::MAX,
            mark: Mark(u64::MAX),
        };
        for key in lengths.map(|len| vec![b'k'; len]) {
            for value in lengths.map(|len| vec![b'v'; len]) {
                for numbers in [Numbers::default(), highest] {
                    let record = Record::new(&key, &value, numbers);
                    assert_eq!((record.key(), record.value()), (&key[..], &value[..]));
                    assert_eq!(record.numbers(), numbers);
                    assert_eq!(record.to_value(), value);
                }
            }
        }
    }

    #[test]
    fn a_read_shares_a_large_value() {
        let record = Record::new(b"k", &[7; PACKED_BYTES_MAX], Numbers::default());
        assert_eq!(record.to_item().value.as_ptr(), record.value().as_ptr());
    }
}
