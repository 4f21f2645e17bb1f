//! Answers whose long lists are not encoded yet.

use kvd_account::Charge;
use kvd_etcd_proto as proto;
use tonic::Status;

use super::list::{Content, List, Listed};
use super::{Encoding, Field, Wire};

/// The largest message that clients can take.
const MESSAGE_BYTES_MAX: usize = i32::MAX as usize;

/// A message whose size depends only on its request and on the members. It needs no charge.
pub(crate) trait Short: Wire {}

macro_rules! short {
    ($($name:ident)*) => { $(impl Short for proto::$name {})* };
}

short! {
    Empty HeaderResponse RangeHead DeleteRangeHead TxnHead WatchHead LeaseTimeToLiveHead
    LeaseGrantResponse LeaseKeepAliveResponse LockResponse CampaignResponse
    AuthenticateResponse AuthStatusResponse MemberAddResponse MembersResponse
    AlarmResponse StatusResponse HashResponse HashKvResponse HealthCheckResponse
}

/// A message, to which fields can be added. Both encodings allow fields in any order.
pub(crate) struct Answer {
    pub(super) encoding: Encoding,
    /// Long lists, each with the bytes before it.
    pub(super) lists: Vec<(Vec<u8>, Field, Box<dyn List>)>,
    /// The bytes after the last long list. In JSON the closing brace is missing.
    pub(super) tail: Vec<u8>,
    /// The size of `lists` in protobuf.
    list_bytes: usize,
    has_fields: bool,
}

impl Answer {
    pub(crate) fn new(encoding: Encoding, message: &impl Short) -> Answer {
        Answer::encode(encoding, message)
    }

    /// A message of any kind, in memory that was [reserved](super::Sink::reserve).
    pub(crate) fn charged(encoding: Encoding, message: &impl Wire, charge: &mut Charge) -> Answer {
        let answer = Answer::encode(encoding, message);
        charge.resize(charge.bytes().max(answer.len()));
        answer
    }

    fn encode(encoding: Encoding, message: &impl Wire) -> Answer {
        let mut answer = Answer::empty(encoding);
        match encoding {
            Encoding::Protobuf => answer.tail = message.encode_to_vec(),
            Encoding::Json => {
                message.write(&mut answer.tail);
                answer.tail.pop();
                answer.has_fields = answer.tail != b"{";
            }
        }
        answer
    }

    fn empty(encoding: Encoding) -> Answer {
        Answer {
            encoding,
            lists: Vec::new(),
            tail: Vec::new(),
            list_bytes: 0,
            has_fields: false,
        }
    }

    /// Adds a field with the elements of a list.
    pub(crate) fn with_list(mut self, listed: Listed) -> Answer {
        if listed.count == 0 {
            return self;
        }
        self.begin_field(listed.field);
        match listed.content {
            Content::Encoded(bytes) => self.tail.extend_from_slice(&bytes),
            Content::Measured(list) => self.add_list(listed.field, list, listed.bytes),
        }
        self.end_field(listed.field);
        self
    }

    /// Adds a field with messages.
    pub(crate) fn with(mut self, field: Field, messages: Vec<Answer>) -> Answer {
        if messages.is_empty() {
            return self;
        }
        self.begin_field(field);
        for (position, message) in messages.into_iter().enumerate() {
            match self.encoding {
                Encoding::Protobuf => field.announce(message.len(), &mut self.tail),
                Encoding::Json => self.tail.extend((position > 0).then_some(b',')),
            }
            self.append(message);
        }
        self.end_field(field);
        self
    }

    /// The bytes as they are sent. In a stream of JSON each message is a line.
    pub(super) fn framed(self, is_streamed: bool) -> Result<Answer, Status> {
        let (mut framed, bytes) = (Answer::empty(self.encoding), self.len());
        if bytes > MESSAGE_BYTES_MAX {
            return Err(Status::resource_exhausted(format!(
                "grpc: trying to send message larger than max ({bytes} vs. {MESSAGE_BYTES_MAX})"
            )));
        }
        let (before, after): (&[u8], &[u8]) = match self.encoding {
            Encoding::Protobuf => (&grpc_prefix(bytes), b""),
            Encoding::Json if is_streamed => (br#"{"result":"#, b"}\n"),
            Encoding::Json => (b"", b""),
        };
        // Without spare room, the vector becomes `Bytes` without another allocation.
        let brace = usize::from(self.encoding == Encoding::Json);
        let room = before.len() + self.tail.len() + brace + after.len();
        framed.tail.reserve_exact(room);
        framed.tail.extend_from_slice(before);
        framed.append(self);
        framed.tail.extend_from_slice(after);
        Ok(framed)
    }

    /// The size, with the long lists counted in protobuf.
    pub(super) fn len(&self) -> usize {
        self.list_bytes + self.tail.len()
    }

    fn add_list(&mut self, field: Field, list: Box<dyn List>, bytes: usize) {
        self.list_bytes += self.tail.len() + bytes;
        let before = std::mem::take(&mut self.tail);
        self.lists.push((before, field, list));
    }

    fn append(&mut self, message: Answer) {
        let mut lists = message.lists.into_iter();
        if let Some((before, field, list)) = lists.next() {
            self.tail.extend_from_slice(&before);
            self.add_list(field, list, message.list_bytes - before.len());
            self.lists.extend(lists);
        }
        self.tail.extend_from_slice(&message.tail);
        if self.encoding == Encoding::Json {
            self.tail.push(b'}');
        }
    }

    fn begin_field(&mut self, field: Field) {
        if self.encoding == Encoding::Json {
            let comma = if self.has_fields { "," } else { "" };
            let bracket = if field.is_repeated { "[" } else { "" };
            let begin = format!(r#"{comma}"{}":{bracket}"#, field.name);
            self.tail.extend_from_slice(begin.as_bytes());
            self.has_fields = true;
        }
    }

    fn end_field(&mut self, field: Field) {
        if self.encoding == Encoding::Json && field.is_repeated {
            self.tail.push(b']');
        }
    }
}

/// A flag for compression, and the length.
#[expect(clippy::big_endian_bytes, reason = "gRPC prescribes it")]
pub(super) fn grpc_prefix(bytes: usize) -> [u8; 5] {
    let [a, b, c, d] = u32::try_from(bytes).expect("it was checked").to_be_bytes();
    [0, a, b, c, d]
}
