//! Lists that may be too long to hold in memory.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvd_etcd_proto::json::Json;
use kvd_etcd_proto::{Event, KeyValue, LeaseId};
use prost::Message;
use tonic::Status;

use super::sink::Slices;
use super::{Encoding, Field};
use crate::pace::Pace;

/// The bytes of lists that one answer may hold encoded. Also the size of a slice.
pub(super) const SLICE_BYTES: usize = 48 << 10;

/// The value of a [`KeyValue`].
const VALUE: Field = Field::single(5, "value");

/// The elements of a field.
pub(crate) trait List: Send + Sync + 'static {
    /// Passes the elements to `out`, the same ones each time. Returns whether a limit has cut the
    /// list.
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>>;
}

/// An element of a list.
pub(crate) trait Element: Json + Sync {
    /// The size in protobuf.
    fn size(&self) -> usize;

    fn write_protobuf(&self, out: &mut Vec<u8>);

    /// If the element has a value that fills a slice: its protobuf without that value, which comes
    /// last, and the value.
    fn split_protobuf(&self) -> Option<(Vec<u8>, Bytes)> {
        None
    }
}

macro_rules! elements {
    ($($message:ty),*) => {$(
        impl Element for $message {
            fn size(&self) -> usize {
                self.encoded_len()
            }

            fn write_protobuf(&self, out: &mut Vec<u8>) {
                self.encode(out).expect("a vector grows");
            }
        }
    )*};
}

elements!(Event, LeaseId);

impl Element for KeyValue {
    fn size(&self) -> usize {
        self.encoded_len()
    }

    fn write_protobuf(&self, out: &mut Vec<u8>) {
        self.encode(out).expect("a vector grows");
    }

    fn split_protobuf(&self) -> Option<(Vec<u8>, Bytes)> {
        let mut rest = (self.value.len() >= SLICE_BYTES).then(|| self.clone())?;
        let value = std::mem::take(&mut rest.value);
        let mut head = rest.encode_to_vec();
        VALUE.announce(value.len(), &mut head);
        Some((head, value))
    }
}

impl Element for Bytes {
    fn size(&self) -> usize {
        self.len()
    }

    fn write_protobuf(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }
}

/// Measures the lists of one answer, and encodes them as long as they are short.
pub(crate) struct Lister {
    encoding: Encoding,
    room: usize,
    pub(crate) pace: Pace,
}

/// A list whose size is known.
pub(crate) struct Listed {
    pub(crate) is_cut: bool,
    pub(crate) count: usize,
    pub(super) field: Field,
    pub(super) content: Content,
}

pub(super) enum Content {
    Encoded(Vec<u8>),
    /// The list, and its size in protobuf.
    Measured(Box<dyn List>, usize),
}

impl Lister {
    pub(crate) fn new(encoding: Encoding) -> Lister {
        Lister {
            encoding,
            room: SLICE_BYTES,
            pace: Pace::new(),
        }
    }

    pub(crate) async fn list(&mut self, field: Field, list: impl List) -> Result<Listed, Status> {
        let mut encoded = Vec::new();
        let target = Target::Measure { room: self.room };
        let mut out = Out::new(self.encoding, field, &mut encoded, target, &mut self.pace);
        let is_cut = list.write(&mut out).await?;
        let Out { count, bytes, .. } = out;
        let content = match self.room.checked_sub(bytes) {
            Some(left) => {
                self.room = left;
                Content::Encoded(encoded)
            }
            None => Content::Measured(Box::new(list), bytes),
        };
        self.pace.step().await;
        Ok(Listed {
            is_cut,
            count,
            field,
            content,
        })
    }
}

/// Takes the elements of a list.
pub(crate) struct Out<'a> {
    encoding: Encoding,
    field: Field,
    buffer: &'a mut Vec<u8>,
    target: Target<'a>,
    count: usize,
    /// The size in protobuf.
    bytes: usize,
    /// For the steps of the list that yield no element.
    pub(crate) pace: &'a mut Pace,
}

pub(super) enum Target<'a> {
    /// Elements are encoded until they exceed the room, and then only counted.
    Measure {
        room: usize,
    },
    Send(&'a Slices<'a>),
}

impl<'a> Out<'a> {
    pub(super) fn new(
        encoding: Encoding,
        field: Field,
        buffer: &'a mut Vec<u8>,
        target: Target<'a>,
        pace: &'a mut Pace,
    ) -> Out<'a> {
        Out {
            encoding,
            field,
            buffer,
            target,
            count: 0,
            bytes: 0,
            pace,
        }
    }

    pub(crate) async fn push(&mut self, element: &impl Element) -> Result<(), Status> {
        let size = element.size();
        let announced = [self.field.key(), size].map(prost::length_delimiter_len);
        self.bytes += announced.iter().sum::<usize>() + size;
        self.count += 1;
        match self.target {
            Target::Measure { room } if self.bytes > room => return Ok(()),
            // A slice ends before an element, never after one. So a message with one large element
            // is one chunk of HTTP/1.1, which some clients of the gateway count on.
            Target::Send(slices) if self.buffer.len() >= SLICE_BYTES => {
                slices.send(std::mem::take(self.buffer)).await?;
                self.pace.long_step().await;
            }
            Target::Measure { .. } | Target::Send(_) => {}
        }
        if let (Encoding::Protobuf, Target::Send(slices)) = (self.encoding, &self.target)
            && let Some((head, value)) = element.split_protobuf()
        {
            // The value is shared with the store, so many readers cost no more than one.
            self.field.announce(size, self.buffer);
            self.buffer.extend_from_slice(&head);
            slices.send(std::mem::take(self.buffer)).await?;
            slices.send(value).await?;
            self.pace.long_step().await;
            return Ok(());
        }
        match self.encoding {
            Encoding::Protobuf => {
                self.buffer.reserve(size + 16);
                self.field.announce(size, self.buffer);
                element.write_protobuf(self.buffer);
            }
            Encoding::Json => {
                self.buffer.extend((self.count > 1).then_some(b','));
                element.write(self.buffer);
            }
        }
        Ok(())
    }
}
