//! Sends the answers of a call at the pace of its client.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tonic::Status;

use super::body::Piece;
use super::list::{Out, Target};
use super::{Answer, Bounds, STALL_MAX, take_place};
use crate::pace::Pace;

/// The way to the body of a response.
pub(crate) struct Sink {
    pieces: mpsc::Sender<Piece>,
    bounds: Arc<Bounds>,
    /// Only a part of a message was sent, so nothing can follow.
    is_torn: bool,
}

impl Sink {
    pub(super) fn new(pieces: mpsc::Sender<Piece>, bounds: Arc<Bounds>) -> Sink {
        Sink {
            pieces,
            bounds,
            is_torn: false,
        }
    }

    /// Waits until the next short message can be sent at once. Call it before taking a view.
    pub(crate) async fn ready(&self) -> Result<(), Status> {
        self.pieces.reserve().await.map(drop).map_err(|_| gone())
    }

    /// Sends a message of a stream. The client may take any time for a short one.
    pub(crate) async fn send(&mut self, answer: Answer) -> Result<(), Status> {
        let framed = answer.framed(true)?;
        if !framed.lists.is_empty() {
            let place = take_place(&self.bounds.large_answers).await?;
            return self.send_large(framed, place).await;
        }
        self.send_piece(framed.tail.into()).await
    }

    /// As [`Sink::send`], for a caller that holds a view or much memory meanwhile.
    pub(crate) async fn send_soon(&mut self, answer: Answer) -> Result<(), Status> {
        let ready = tokio::time::timeout(STALL_MAX, self.ready()).await;
        ready.map_err(|_| stalled())??;
        let place = take_place(&self.bounds.large_answers).await?;
        self.send_large(answer.framed(true)?, place).await
    }

    pub(super) async fn send_large(
        &mut self,
        framed: Answer,
        place: OwnedSemaphorePermit,
    ) -> Result<(), Status> {
        self.is_torn = true;
        let place = Arc::new(place);
        let slices = Slices { sink: self, place };
        let (mut buffer, mut pace) = (Vec::new(), Pace::new());
        for (before, field, list) in framed.lists {
            buffer.extend_from_slice(&before);
            let target = Target::Send(&slices);
            let mut out = Out::new(framed.encoding, field, &mut buffer, target, &mut pace);
            list.write(&mut out).await?;
        }
        buffer.extend_from_slice(&framed.tail);
        slices.send(buffer).await?;
        self.is_torn = false;
        Ok(())
    }

    async fn send_piece(&self, bytes: Bytes) -> Result<(), Status> {
        self.bounds.metrics.sent_bytes.inc_by(bytes.len() as u64);
        let sent = self.pieces.send(Piece::Data(bytes)).await;
        sent.map_err(|_| gone())
    }

    /// Ends the call. After a torn message the stream is reset.
    pub(crate) async fn end(self, ended: Result<(), Status>) {
        if !self.is_torn {
            // The send fails if the client has left.
            let _ = self.pieces.send(Piece::End(ended)).await;
        }
    }
}

/// Sends the slices of one large message.
pub(super) struct Slices<'a> {
    sink: &'a Sink,
    place: Arc<OwnedSemaphorePermit>,
}

/// A slice keeps the place of its message until the connection has written it. So a client that
/// never reads runs out of places, however often its calls are ended.
struct Slice<B> {
    bytes: B,
    _place: Arc<OwnedSemaphorePermit>,
}

impl<B: AsRef<[u8]>> AsRef<[u8]> for Slice<B> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

impl Slices<'_> {
    pub(super) async fn send(
        &self,
        bytes: impl AsRef<[u8]> + Send + 'static,
    ) -> Result<(), Status> {
        if bytes.as_ref().is_empty() {
            return Ok(());
        }
        let _place = self.place.clone();
        let sending = self
            .sink
            .send_piece(Bytes::from_owner(Slice { bytes, _place }));
        let sent = tokio::time::timeout(STALL_MAX, sending).await;
        sent.map_err(|_| stalled())?
    }
}

fn gone() -> Status {
    Status::cancelled("context canceled")
}

fn stalled() -> Status {
    Status::unavailable("kvd: the client does not read a large answer")
}
