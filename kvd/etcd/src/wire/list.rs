//! Lists that may be too long to hold in memory.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvd_account::{Building, Holder, Kind, TimeSlice};
use kvd_etcd_proto::json::Json;
use kvd_etcd_proto::{LeaseId, Permission};
use kvd_store::history::Kept;
use prost::Message;
use tonic::Status;

use super::{Encoding, Field, Shown, Sink};

/// The bytes of lists that one answer may hold encoded. Also the size of a slice.
pub(super) const SLICE_BYTES: usize = 48 << 10;

/// The same while there is no room for answers.
pub(crate) const SHORT_BYTES: usize = 8 << 10;

/// The elements of a field.
pub(crate) trait List: Send + Sync + 'static {
    /// Passes the elements to `out`, the same ones each time. Returns whether a limit has cut the
    /// list.
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>>;
}

/// An element of a list.
pub(crate) trait Element: Sync {
    /// The size in protobuf.
    fn size(&self) -> usize;

    fn write_protobuf(&self, out: &mut Vec<u8>);

    fn write_json(&self, out: &mut Vec<u8>);

    /// If the element has a value that fills a slice: its protobuf as pairs of encoded bytes and a
    /// value. Otherwise nothing.
    fn split_protobuf(&self) -> Vec<(Vec<u8>, Bytes)> {
        Vec::new()
    }
}

macro_rules! encoded_by_prost {
    () => {
        fn size(&self) -> usize {
            self.encoded_len()
        }

        fn write_protobuf(&self, out: &mut Vec<u8>) {
            self.encode(out).expect("a vector grows");
        }

        fn write_json(&self, out: &mut Vec<u8>) {
            self.write(out);
        }
    };
}

impl Element for LeaseId {
    encoded_by_prost!();
}

impl Element for Permission {
    encoded_by_prost!();
}

impl Element for Bytes {
    fn size(&self) -> usize {
        self.len()
    }

    fn write_protobuf(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }

    fn write_json(&self, out: &mut Vec<u8>) {
        self.write(out);
    }
}

impl Element for String {
    fn size(&self) -> usize {
        self.len()
    }

    fn write_protobuf(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_bytes());
    }

    fn write_json(&self, out: &mut Vec<u8>) {
        self.write(out);
    }
}

/// The list of a field that has one key.
impl List for Kept {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        Box::pin(async move {
            out.push(&Shown::new(self.item(), true))
                .await
                .map(|()| false)
        })
    }
}

/// Measures the lists of one answer, and encodes them as long as they are short.
pub(crate) struct Lister {
    encoding: Encoding,
    room: Room,
    /// A list was only measured, and is encoded while it is sent.
    pub(crate) has_long_list: bool,
    pub(crate) time_slice: TimeSlice,
}

/// The memory for the encoded lists of one answer.
pub(super) struct Room {
    holder: Arc<Holder>,
    used: usize,
    /// Taken when the lists cease to be short. The client cannot read them while later ones are measured.
    slice: Option<Building>,
}

impl Room {
    fn take(&mut self, bytes: usize) -> bool {
        let used = self.used + bytes;
        if (SHORT_BYTES..=SLICE_BYTES).contains(&used) && self.slice.is_none() {
            let has_room = self.holder.may_take(Kind::Answer, SLICE_BYTES);
            self.slice = has_room.then(|| self.holder.build(SLICE_BYTES));
        }
        let fits = used < SHORT_BYTES || used <= SLICE_BYTES && self.slice.is_some();
        if fits {
            self.used = used;
        }
        fits
    }
}

/// A list whose size is known.
pub(crate) struct Listed {
    pub(crate) is_cut: bool,
    pub(crate) count: usize,
    /// The size in protobuf.
    pub(crate) bytes: usize,
    pub(super) field: Field,
    pub(super) content: Content,
}

pub(super) enum Content {
    Encoded(Bytes),
    Measured(Box<dyn List>),
}

impl Listed {
    /// The same list for another answer, if it is encoded.
    pub(crate) fn share(&self) -> Option<Listed> {
        let Content::Encoded(bytes) = &self.content else {
            return None;
        };
        Some(Listed {
            content: Content::Encoded(bytes.clone()),
            ..*self
        })
    }
}

impl Lister {
    pub(crate) fn new(encoding: Encoding, holder: Arc<Holder>) -> Lister {
        Lister {
            encoding,
            room: Room {
                holder,
                used: 0,
                slice: None,
            },
            has_long_list: false,
            time_slice: TimeSlice::begin(),
        }
    }

    pub(crate) async fn list(&mut self, field: Field, list: impl List) -> Result<Listed, Status> {
        let mut encoded = Vec::new();
        let target = Target::Encode(&mut self.room);
        let mut out = Out::new(
            self.encoding,
            field,
            &mut encoded,
            target,
            &mut self.time_slice,
        );
        let is_cut = list.write(&mut out).await?;
        let Out { count, bytes, .. } = out;
        let content = match out.target {
            Target::Count => Content::Measured(Box::new(list)),
            _ => Content::Encoded(encoded.into()),
        };
        self.has_long_list |= matches!(content, Content::Measured(_));
        self.time_slice.step().await;
        Ok(Listed {
            is_cut,
            count,
            bytes,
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
    pub(crate) time_slice: &'a mut TimeSlice,
}

/// How far a list has come.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    pub(crate) count: usize,
    pub(crate) bytes: usize,
    encoded: usize,
}

pub(super) enum Target<'a> {
    /// Elements are encoded until they exceed the room, and then only counted.
    Encode(&'a mut Room),
    Count,
    Send(&'a mut Sink),
}

impl<'a> Out<'a> {
    pub(super) fn new(
        encoding: Encoding,
        field: Field,
        buffer: &'a mut Vec<u8>,
        target: Target<'a>,
        time_slice: &'a mut TimeSlice,
    ) -> Out<'a> {
        Out {
            encoding,
            field,
            buffer,
            target,
            count: 0,
            bytes: 0,
            time_slice,
        }
    }

    pub(crate) async fn push(&mut self, element: &impl Element) -> Result<(), Status> {
        let size = element.size();
        let bytes = self.field.size(size);
        self.bytes += bytes;
        self.count += 1;
        match &mut self.target {
            Target::Count => {}
            Target::Encode(room) => {
                if room.take(bytes) {
                    self.encode(element, size);
                } else {
                    (self.target, *self.buffer) = (Target::Count, Vec::new());
                }
            }
            Target::Send(sink) => {
                let must_wait = self.count > 1 && size > SLICE_BYTES && !sink.has_room();
                let is_full = self.buffer.len() >= SLICE_BYTES || must_wait;
                if is_full && !sink.keeps_whole(self.buffer.len()) {
                    sink.send_slice(std::mem::take(self.buffer)).await?;
                    self.time_slice.long_step().await;
                }
                let pairs = match self.encoding {
                    Encoding::Protobuf => element.split_protobuf(),
                    Encoding::Json => Vec::new(),
                };
                let copied = if pairs.is_empty() { size } else { 0 };
                sink.reserve(self.buffer.len().max(SLICE_BYTES) + copied)
                    .await?;
                if pairs.is_empty() {
                    self.encode(element, size);
                    return Ok(());
                }
                self.field.announce(size, self.buffer);
                for (head, value) in pairs {
                    self.buffer.extend_from_slice(&head);
                    sink.send_slice(std::mem::take(self.buffer)).await?;
                    sink.send_shared(value).await?;
                }
                self.time_slice.long_step().await;
            }
        }
        Ok(())
    }

    pub(crate) fn mark(&self) -> Mark {
        Mark {
            count: self.count,
            bytes: self.bytes,
            encoded: self.buffer.len(),
        }
    }

    /// Takes back the elements after a mark, while the list is measured.
    pub(crate) fn rewind(&mut self, mark: Mark) {
        assert!(!matches!(self.target, Target::Send(_)), "they were sent");
        self.count = mark.count;
        self.bytes = mark.bytes;
        self.buffer.truncate(mark.encoded);
    }

    /// Charges the call with the sorted keys that wait for its client. Returns false if nothing is being sent.
    pub(crate) fn charge_batch(&mut self, bytes: usize) -> bool {
        let Target::Send(sink) = &mut self.target else {
            return false;
        };
        sink.batch.resize(bytes);
        true
    }

    fn encode(&mut self, element: &impl Element, size: usize) {
        match self.encoding {
            Encoding::Protobuf => {
                self.buffer.reserve(size + 16);
                self.field.announce(size, self.buffer);
                element.write_protobuf(self.buffer);
            }
            Encoding::Json => {
                self.buffer.extend((self.count > 1).then_some(b','));
                element.write_json(self.buffer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kvd_account::{Account, Listener};

    use super::*;

    /// Takes a minute, after which the node needs room.
    struct Tedious(Arc<Account>);

    impl List for Tedious {
        fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
            Box::pin(async {
                out.push(&"x".repeat(2 * SHORT_BYTES)).await?;
                self.0.tick(0, 60_000);
                self.0.end_slow_readers();
                Ok(false)
            })
        }
    }

    #[tokio::test]
    async fn client_is_no_slow_reader_while_the_node_measures_its_list() {
        let account = Arc::<Account>::default();
        let holder = account.connect(Listener::Etcd);
        let mut lister = Lister::new(Encoding::Protobuf, holder.clone());
        let listed = lister
            .list(Field::repeated(1, "keys"), Tedious(account))
            .await;
        assert_eq!(listed.unwrap().count, 1);
        assert!(!holder.is_ended());
    }
}
