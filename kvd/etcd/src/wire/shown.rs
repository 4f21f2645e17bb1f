//! Keys and events as elements of a list. They are encoded straight from the store, and their size
//! needs no value.

use bytes::Bytes;
use kvd_etcd_proto::json::Json as _;
use kvd_etcd_proto::{Event, EventType, KeyValue};
use kvd_store::history::{self, Item};
use prost::Message as _;

use super::Field;
use super::list::{Element, SLICE_BYTES};

/// The fields of a [`KeyValue`] that hold bytes.
const KEY: Field = Field::single(1, "key");
const VALUE: Field = Field::single(5, "value");

/// The items of an [`Event`].
const KV: Field = Field::single(2, "kv");
const PREV_KV: Field = Field::single(3, "prev_kv");

/// A [`KeyValue`].
pub(crate) struct Shown<'a> {
    key: &'a [u8],
    /// Has neither the key nor the value.
    numbers: KeyValue,
    /// The item, if it has a value and that is shown.
    with_value: Option<Item<'a>>,
    /// The size in protobuf.
    size: usize,
}

/// An [`Event`].
pub(crate) struct ShownEvent<'a> {
    /// Has only the kind.
    head: Event,
    now: Shown<'a>,
    previous: Option<Shown<'a>>,
}

impl<'a> Shown<'a> {
    #[inline]
    pub(crate) fn new(item: Item<'a>, shows_value: bool) -> Shown<'a> {
        let numbers = KeyValue {
            create_revision: item.create_revision.cast_signed(),
            mod_revision: item.mod_revision.cast_signed(),
            version: item.version.cast_signed(),
            lease: item.lease.cast_signed(),
            ..KeyValue::default()
        };
        Shown::of(
            item.key,
            numbers,
            (shows_value && item.value_len() > 0).then_some(item),
        )
    }

    #[inline]
    fn of(key: &'a [u8], numbers: KeyValue, with_value: Option<Item<'a>>) -> Shown<'a> {
        let value_size = with_value.map_or(0, |item| VALUE.size(item.value_len()));
        Shown {
            size: KEY.size(key.len()) + numbers.encoded_len() + value_size,
            key,
            numbers,
            with_value,
        }
    }

    pub(crate) fn to_message(&self) -> KeyValue {
        KeyValue {
            key: Bytes::copy_from_slice(self.key),
            value: self.value(),
            ..self.numbers.clone()
        }
    }

    fn value(&self) -> Bytes {
        self.with_value
            .map(|item| item.value().into())
            .unwrap_or_default()
    }

    fn fills_slice(&self) -> bool {
        self.with_value
            .is_some_and(|item| item.value_len() >= SLICE_BYTES)
    }

    /// Appends all but the bytes of the value, which come last.
    fn write_head(&self, out: &mut Vec<u8>) {
        KEY.announce(self.key.len(), out);
        out.extend_from_slice(self.key);
        self.numbers.encode_raw(out);
        if let Some(item) = self.with_value {
            VALUE.announce(item.value_len(), out);
        }
    }

    fn split(&self, mut head: Vec<u8>) -> (Vec<u8>, Bytes) {
        self.write_head(&mut head);
        (head, self.value())
    }
}

impl<'a> ShownEvent<'a> {
    pub(crate) fn new(revision: u64, event: history::Event<'a>) -> ShownEvent<'a> {
        let deleted = || {
            let numbers = KeyValue {
                mod_revision: revision.cast_signed(),
                ..KeyValue::default()
            };
            (EventType::Delete, Shown::of(event.key, numbers, None))
        };
        let (kind, now) = event
            .now
            .map_or_else(deleted, |item| (EventType::Put, Shown::new(item, true)));
        ShownEvent {
            head: Event {
                kind: kind as i32,
                ..Event::default()
            },
            now,
            previous: event.previous.map(|item| Shown::new(item, true)),
        }
    }

    pub(crate) fn to_message(&self) -> Event {
        Event {
            kind: self.head.kind,
            kv: Some(self.now.to_message()),
            prev_kv: self.previous.as_ref().map(Shown::to_message),
        }
    }

    fn items(&self) -> impl Iterator<Item = (Field, &Shown<'a>)> {
        let previous = self.previous.as_ref().map(|item| (PREV_KV, item));
        std::iter::once((KV, &self.now)).chain(previous)
    }
}

impl Element for Shown<'_> {
    fn size(&self) -> usize {
        self.size
    }

    fn write_protobuf(&self, out: &mut Vec<u8>) {
        self.write_head(out);
        if let Some(item) = self.with_value {
            out.extend_from_slice(&item.value());
        }
    }

    fn write_json(&self, out: &mut Vec<u8>) {
        self.to_message().write(out);
    }

    fn split_protobuf(&self) -> Vec<(Vec<u8>, Bytes)> {
        self.fills_slice()
            .then(|| self.split(Vec::new()))
            .into_iter()
            .collect()
    }
}

impl Element for ShownEvent<'_> {
    fn size(&self) -> usize {
        let items = self.items().map(|(field, item)| field.size(item.size));
        self.head.encoded_len() + items.sum::<usize>()
    }

    fn write_protobuf(&self, out: &mut Vec<u8>) {
        self.head.encode_raw(out);
        for (field, item) in self.items() {
            field.announce(item.size, out);
            item.write_protobuf(out);
        }
    }

    fn write_json(&self, out: &mut Vec<u8>) {
        self.to_message().write(out);
    }

    fn split_protobuf(&self) -> Vec<(Vec<u8>, Bytes)> {
        if !self.items().any(|(_, item)| item.fills_slice()) {
            return Vec::new();
        }
        let mut head = self.head.encode_to_vec();
        let pair = |(field, item): (Field, &Shown<'_>)| {
            field.announce(item.size, &mut head);
            item.split(std::mem::take(&mut head))
        };
        self.items().map(pair).collect()
    }
}
