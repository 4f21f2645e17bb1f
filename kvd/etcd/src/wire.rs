//! Requests and answers on a connection, as gRPC or as the JSON of the gateway.
//!
//! tonic's own codec holds a whole message in memory, and encodes it in one piece. Here a long list
//! is first measured, and then encoded from its view while the client reads.

mod answer;
mod body;
mod incoming;
mod large_write;
mod list;
mod read_ahead;
mod response;
mod shown;
mod sink;
mod windows;

use std::sync::Arc;
use std::time::Duration;

use kvd_account::Holder;
use kvd_etcd_proto::Error;
use kvd_etcd_proto::json::Json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use crate::metrics::Metrics;
use crate::node::Node;
use crate::shared::Shared;

pub(crate) use answer::{Answer, Short};
pub(crate) use body::Body;
pub(crate) use incoming::Incoming;
pub(crate) use list::{Element, List, Listed, Lister, Out, SHORT_BYTES};
pub(crate) use response::{json, refusal, stream, text, typed, unary, wrong_method};
pub(crate) use shown::{Shown, ShownEvent};
pub(crate) use sink::{Sink, unless_ended};
pub(crate) use windows::Windows;

/// How long a client may stall in the middle of a request. The server holds memory meanwhile.
const STALL_MAX: Duration = Duration::from_secs(30);

/// The bytes of unfinished requests on one connection.
const RECEIVING_BYTES_MAX: usize = 128 << 20;
const BEFORE_LOGIN_BYTES_MAX: usize = 64 << 10;

/// What a connection takes for a piece of an answer, beside its bytes.
const PIECE_BYTES: usize = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    Protobuf,
    Json,
}

/// A message that has both encodings.
pub(crate) trait Wire: prost::Message + Json + Default {}

impl<T: prost::Message + Json + Default> Wire for T {}

/// A field of a message that holds messages or bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Field {
    tag: usize,
    name: &'static str,
    is_repeated: bool,
}

impl Field {
    pub(crate) const fn single(tag: usize, name: &'static str) -> Field {
        Field {
            tag,
            name,
            is_repeated: false,
        }
    }

    pub(crate) const fn repeated(tag: usize, name: &'static str) -> Field {
        Field {
            is_repeated: true,
            ..Field::single(tag, name)
        }
    }

    /// The number that announces the field in protobuf: the tag, and that a length follows.
    fn key(self) -> usize {
        self.tag << 3 | 2
    }

    /// The size of the field in protobuf, with a value of this length.
    fn size(self, length: usize) -> usize {
        prost::length_delimiter_len(self.key()) + prost::length_delimiter_len(length) + length
    }

    /// Appends what comes before a value of this length in protobuf.
    fn announce(self, length: usize, out: &mut Vec<u8>) {
        for number in [self.key(), length] {
            prost::encode_length_delimiter(number, out).expect("a vector grows");
        }
    }
}

/// What bounds the memory of one connection.
pub(crate) struct Bounds {
    node: Arc<dyn Node>,
    windows: Windows,
    /// The part of the connection's window that writes may fill while they wait for memory.
    held_up: Semaphore,
    receiving: Arc<Semaphore>,
    /// The same bound for all connections together.
    all_receiving: Arc<Semaphore>,
    pub(crate) holder: Arc<Holder>,
    metrics: Arc<Metrics>,
}

impl Bounds {
    pub(crate) fn new(shared: &Shared, windows: Windows, holder: &Arc<Holder>) -> Bounds {
        Bounds::receiving(RECEIVING_BYTES_MAX, shared, windows, holder)
    }

    /// The bounds for the requests of callers who have not proved who they are.
    pub(crate) fn before_login(shared: &Shared, windows: Windows, holder: &Arc<Holder>) -> Bounds {
        Bounds::receiving(BEFORE_LOGIN_BYTES_MAX, shared, windows, holder)
    }

    fn receiving(
        bytes_max: usize,
        shared: &Shared,
        windows: Windows,
        holder: &Arc<Holder>,
    ) -> Bounds {
        Bounds {
            node: shared.node.clone(),
            windows,
            held_up: Semaphore::new(windows.held_up_bytes_max()),
            receiving: Arc::new(Semaphore::new(bytes_max)),
            holder: holder.clone(),
            all_receiving: shared.receiving.clone(),
            metrics: shared.metrics.clone(),
        }
    }
}

/// Takes bytes from a bound, or refuses the call.
fn take_bytes(bound: &Arc<Semaphore>, bytes: usize) -> Result<OwnedSemaphorePermit, Status> {
    let bytes = u32::try_from(bytes).expect("a longer message was refused");
    let taken = bound.clone().try_acquire_many_owned(bytes);
    taken.map_err(|_| Error::TooManyRequests.into())
}

fn late() -> Status {
    Status::deadline_exceeded("kvd: the request did not arrive in time")
}

/// Waits for a slot, but not for longer than its holders may stall.
pub(crate) async fn take_slot(slots: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Status> {
    let slot = tokio::time::timeout(STALL_MAX, slots.clone().acquire_owned()).await;
    let slot = slot.ok().and_then(Result::ok);
    slot.ok_or_else(|| Error::TooManyRequests.into())
}
