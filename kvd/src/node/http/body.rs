//! Reads the body of a request, up to a limit that follows from `limits.request_bytes`.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;

use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response as HttpResponse};
use kvd_account::{Upload, attach};

use super::Site;

/// Form encoding makes a value up to three times as long.
const BODY_FACTOR: u64 = 3;

/// The longest body.
fn limit(request_bytes: u64) -> usize {
    usize::try_from(request_bytes.saturating_mul(BODY_FACTOR)).unwrap_or(usize::MAX)
}

/// A body. The refusal of a longer one names the limit.
pub(super) struct WholeBody(pub(super) Bytes);

/// Why a body was not read to its end.
pub(super) enum Unread {
    Late,
    TooLarge { request_bytes: u64 },
    Broken(axum::Error),
}

impl FromRequest<Arc<Site>> for WholeBody {
    type Rejection = Unread;

    async fn from_request(request: Request, site: &Arc<Site>) -> Result<Self, Unread> {
        let (mut body, request_bytes) = (request.into_body(), site.request_bytes);
        let announced = body.size_hint().exact();
        let cut = |bytes: u64| bytes.min(limit(request_bytes) as u64) as usize;
        let account = site.asker.connector.account();
        let mut upload = account.upload(cut(announced.unwrap_or(request_bytes)));
        upload.take().await;
        let mut bytes = Vec::with_capacity(announced.map_or(0, cut));
        while let Some(piece) = next_piece(&mut body, &mut upload, bytes.len()).await? {
            if bytes.len() + piece.len() > limit(request_bytes) {
                return Err(Unread::TooLarge { request_bytes });
            }
            bytes.extend_from_slice(&piece);
        }
        Ok(WholeBody(attach(bytes, upload)))
    }
}

/// The bytes that follow the `received` ones; `None` at the end.
async fn next_piece(
    body: &mut Body,
    upload: &mut Upload,
    received: usize,
) -> Result<Option<Bytes>, Unread> {
    let frame = poll_fn(|context| Pin::new(&mut *body).poll_frame(context));
    let frame = upload.receive(received, frame).await;
    let frame = frame.ok_or(Unread::Late)?;
    let frame = frame.transpose().map_err(Unread::Broken)?;
    upload.take().await;
    // Trailers add nothing.
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

impl IntoResponse for Unread {
    fn into_response(self) -> HttpResponse {
        let answer = match self {
            Unread::Late => (
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time\n".to_owned(),
            ),
            Unread::TooLarge { request_bytes } => (
                StatusCode::PAYLOAD_TOO_LARGE,
                format!(
                    "request is beyond the limit of {request_bytes} bytes (limits.request_bytes)\n"
                ),
            ),
            Unread::Broken(error) => (
                StatusCode::BAD_REQUEST,
                format!("the body cannot be read: {error}\n"),
            ),
        };
        answer.into_response()
    }
}
