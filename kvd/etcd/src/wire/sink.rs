//! Sends the answers of a call at the pace of its client.
//!
//! A client may take any time. What it has not read is charged to its call, which the node ends if
//! others need that memory.

use std::sync::Arc;

use bytes::Bytes;
use kvd_account::{Charge, Holder, Kind, TimeSlice};
use tokio::sync::mpsc;
use tonic::Status;

use super::answer::grpc_prefix;
use super::body::Piece;
use super::list::{SHORT_BYTES, Target};
use super::{Answer, Bounds, Encoding, Out, PIECE_BYTES, Wire};

/// A message of a JSON stream waits for up to this much memory. Beyond that it stays in one piece
/// only while there is room.
const WHOLE_BYTES: usize = 4 << 20;

/// The size of short events in JSON, as a multiple of their size in protobuf.
const JSON_FACTOR: usize = 6;

/// The way to the body of a response.
pub(crate) struct Sink {
    pieces: mpsc::Sender<Box<Piece>>,
    bounds: Arc<Bounds>,
    pub(crate) holder: Arc<Holder>,
    /// The memory for the piece that is being built.
    reserved: Option<Charge>,
    /// The memory of sorted keys that wait to be sent.
    pub(crate) batch: Charge,
    /// Whole messages that leave as one piece, and their memory.
    queued: Vec<u8>,
    queued_charge: Charge,
    /// Only a part of a message was sent, so nothing can follow.
    is_torn: bool,
    /// Each message should be one piece, and so one chunk of HTTP/1.1. Some clients of the gateway
    /// parse a stream chunk by chunk.
    wants_whole: bool,
}

impl Sink {
    pub(super) fn new(pieces: mpsc::Sender<Box<Piece>>, bounds: Arc<Bounds>) -> Sink {
        let holder = bounds.holder.stream();
        Sink {
            pieces,
            batch: holder.charge(Kind::Answer, 0),
            queued: Vec::new(),
            queued_charge: holder.charge(Kind::Answer, 0),
            holder,
            bounds,
            reserved: None,
            is_torn: false,
            wants_whole: false,
        }
    }

    /// Waits until the next short message can be sent at once. Call it before taking a view.
    pub(crate) async fn ready(&mut self) -> Result<(), Status> {
        if !self.has_room() {
            self.flush().await?;
        }
        drop(self.pieces.reserve().await.map_err(|_| gone())?);
        if self.holder.held(Kind::Answer) > SHORT_BYTES && !self.has_room() {
            drop(self.holder.reserve(0).await);
        }
        self.holder.account().wait_for_short_message().await;
        Ok(())
    }

    pub(crate) fn has_room(&self) -> bool {
        self.holder.may_take(Kind::Answer, 0)
    }

    /// Whether a piece of this size should take the next element of its message too.
    pub(super) fn keeps_whole(&self, bytes: usize) -> bool {
        self.wants_whole && !self.is_torn && (bytes < WHOLE_BYTES || self.has_room())
    }

    /// Waits for the client, and for the memory to build a piece of about this size.
    pub(crate) async fn reserve(&mut self, bytes: usize) -> Result<&mut Charge, Status> {
        let mut reserved = if let Some(reserved) = self.reserved.take() {
            reserved
        } else {
            drop(self.pieces.reserve().await.map_err(|_| gone())?);
            // A batch must not wait for the room that only its own end can make.
            if self.batch.bytes() >= bytes {
                self.holder.charge(Kind::Answer, bytes)
            } else {
                self.holder.reserve(bytes).await
            }
        };
        reserved.resize(bytes.max(reserved.bytes()));
        Ok(self.reserved.insert(reserved))
    }

    /// Sends a message of a stream that may be long. Unless it is short, it waits for memory.
    pub(crate) async fn send_long(
        &mut self,
        encoding: Encoding,
        message: impl Wire,
    ) -> Result<(), Status> {
        let bytes = message.encoded_len();
        let answer = if bytes > SHORT_BYTES {
            Answer::charged(encoding, &message, self.reserve(bytes).await?)
        } else {
            Answer::charged(encoding, &message, &mut self.holder.charge(Kind::Answer, 0))
        };
        drop(message);
        self.send(answer).await
    }

    /// As [`Sink::send`], but short messages share a piece. Call [`Sink::flush`] before a wait.
    pub(crate) async fn queue(&mut self, answer: Answer) -> Result<(), Status> {
        if answer.encoding == Encoding::Json
            || !answer.lists.is_empty()
            || answer.len() > SHORT_BYTES
        {
            return self.send(answer).await;
        }
        self.bounds.metrics.sent_messages.inc();
        self.queued.extend_from_slice(&grpc_prefix(answer.len()));
        self.queued.extend_from_slice(&answer.tail);
        self.queued_charge.resize(self.queued.capacity());
        if self.queued.len() >= SHORT_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// Sends the queued messages.
    pub(crate) async fn flush(&mut self) -> Result<(), Status> {
        if self.queued.is_empty() {
            return Ok(());
        }
        self.queued_charge.resize(0);
        let piece = std::mem::take(&mut self.queued).into_boxed_slice();
        self.send_piece(piece).await
    }

    /// Sends a message of a stream.
    pub(crate) async fn send(&mut self, answer: Answer) -> Result<(), Status> {
        self.flush().await?;
        let framed = answer.framed(true)?;
        self.bounds.metrics.sent_messages.inc();
        self.wants_whole = framed.encoding == Encoding::Json;
        if !framed.lists.is_empty() {
            return self.send_large(framed).await;
        }
        self.send_piece(framed.tail).await
    }

    pub(super) async fn send_large(&mut self, framed: Answer) -> Result<(), Status> {
        let _view = self.holder.keep_view();
        if self.wants_whole {
            let bytes = framed.len().saturating_mul(JSON_FACTOR);
            self.reserve(bytes.min(WHOLE_BYTES)).await?;
        }
        let (mut buffer, mut time_slice) = (Vec::new(), TimeSlice::begin());
        for (before, field, list) in framed.lists {
            buffer.extend_from_slice(&before);
            let target = Target::Send(self);
            let mut out = Out::new(framed.encoding, field, &mut buffer, target, &mut time_slice);
            list.write(&mut out).await?;
        }
        buffer.extend_from_slice(&framed.tail);
        self.send_slice(buffer).await?;
        self.is_torn = false;
        Ok(())
    }

    /// Sends a part of a message.
    pub(super) async fn send_slice(&mut self, mut bytes: Vec<u8>) -> Result<(), Status> {
        self.is_torn = true;
        bytes.shrink_to_fit();
        self.send_piece(bytes).await
    }

    /// Sends a part of a message that is a value of the store.
    pub(super) async fn send_shared(&mut self, value: Bytes) -> Result<(), Status> {
        self.send_charged(self.holder.charge_shared(value)).await
    }

    async fn send_piece(&mut self, piece: impl AsRef<[u8]> + Send + 'static) -> Result<(), Status> {
        let bytes = piece.as_ref().len();
        let charge = self.holder.charge(Kind::Answer, PIECE_BYTES + bytes);
        self.send_charged(charge.attach(piece)).await
    }

    async fn send_charged(&mut self, piece: Bytes) -> Result<(), Status> {
        self.reserved = None;
        if piece.is_empty() {
            return Ok(());
        }
        self.bounds.metrics.sent_bytes.inc_by(piece.len() as u64);
        let sent = self.pieces.send(Piece::Data(piece).into()).await;
        sent.map_err(|_| gone())
    }

    /// Ends the call. After a torn message the stream is reset.
    pub(crate) async fn end(mut self, ended: Result<(), Status>) {
        self.reserved = None;
        self.batch.resize(0);
        if !self.is_torn && self.flush().await.is_ok() {
            // The send fails if the client has left.
            let _ = self.pieces.send(Piece::End(ended).into()).await;
        }
    }
}

/// Runs the work of a call until the node needs its memory. Clients repeat a read, and resume a
/// watch, after this status.
pub(crate) async fn unless_ended<T>(
    holder: &Holder,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    tokio::select! {
        biased;
        done = work => done,
        () = holder.ended() => Err(Status::unavailable(
            "kvd: memory is short, and the answer to this call took too long to build or to read",
        )),
    }
}

fn gone() -> Status {
    Status::cancelled("context canceled")
}
