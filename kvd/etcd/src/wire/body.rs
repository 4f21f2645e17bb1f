//! The bodies of responses.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::Reason;
use http::{HeaderMap, HeaderValue};
use http_body::{Frame, SizeHint};
use kvd_account::{Charge, Holder};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tonic::Status;

use super::Encoding;

const PART_BYTES: usize = 128 << 10;

/// What a task sends to its body.
pub(super) enum Piece {
    Data(Bytes),
    End(Result<(), Status>),
}

#[derive(Default)]
pub(crate) struct Body {
    data: Option<Bytes>,
    source: Option<(Source, Task)>,
    trailers: Option<HeaderMap>,
}

/// The pieces of a body that a task makes.
pub(crate) struct Source {
    pub(super) encoding: Encoding,
    /// Boxed, because even an idle channel has room for 32.
    pub(super) pieces: mpsc::Receiver<Box<Piece>>,
    /// That of the stream.
    pub(super) holder: Arc<Holder>,
    /// How the stream is reset if the node ends it within a message.
    pub(super) reset: Reason,
    pub(super) _charge: Charge,
}

/// It ends when the client leaves.
struct Task(AbortHandle);

impl Body {
    pub(super) fn of(data: Bytes) -> Body {
        Body {
            data: Some(data),
            ..Body::default()
        }
    }

    /// A whole answer.
    pub(super) fn of_answer(encoding: Encoding, data: Bytes) -> Body {
        let mut body = Body::of(data);
        body.end(encoding, Ok(()));
        body
    }

    pub(super) fn of_task(source: Source, task: AbortHandle) -> Body {
        Body {
            source: Some((source, Task(task))),
            ..Body::default()
        }
    }

    /// A large value leaves in parts, so that its reader shows progress. JSON must stay in one chunk.
    fn take_data(&mut self) -> Option<Bytes> {
        let mut data = self.data.take()?;
        if let Some((source, _)) = &self.source {
            if source.encoding == Encoding::Protobuf && data.len() > PART_BYTES {
                self.data = Some(data.split_off(PART_BYTES));
            }
            source.holder.note_sent(data.len());
        }
        Some(data)
    }

    fn end(&mut self, encoding: Encoding, ended: Result<(), Status>) {
        self.source = None;
        match (encoding, ended) {
            (Encoding::Protobuf, ended) => self.trailers = Some(trailers(ended)),
            (Encoding::Json, Ok(())) => {}
            (Encoding::Json, Err(status)) => {
                let (code, message) = (status.code() as i32, status.message());
                let error = json!({ "code": code, "grpc_code": code, "message": message });
                self.data = Some(format!("{}\n", json!({ "error": error })).into());
            }
        }
    }
}

fn trailers(ended: Result<(), Status>) -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    match ended {
        Ok(()) => drop(trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"))),
        Err(status) => status
            .add_header(&mut trailers)
            .expect("any text is escaped"),
    }
    trailers
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        if self.data.is_none()
            && let Some((source, _)) = &mut self.source
        {
            let encoding = source.encoding;
            match ready!(source.pieces.poll_recv(context)).map(|piece| *piece) {
                Some(Piece::Data(data)) => self.data = Some(data),
                Some(Piece::End(ended)) => self.end(encoding, ended),
                None => return Poll::Ready(Some(Err(source.reset.into()))),
            }
        }
        let data = self.take_data().map(Frame::data);
        let frame = data.or_else(|| self.trailers.take().map(Frame::trailers));
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.data.is_none() && self.source.is_none() && self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        if self.source.is_none() && self.trailers.is_none() {
            SizeHint::with_exact(self.data.as_ref().map_or(0, Bytes::len) as u64)
        } else {
            SizeHint::new()
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}
