//! Reads the body of a request, up to a limit that follows from `limits.request_bytes`.

use std::sync::Arc;

use axum::body::{Bytes, HttpBody as _};
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use tokio::time::timeout;

use super::Site;
use crate::node::intake::ARRIVAL_MAX;

/// Form encoding makes a value up to three times as long.
const BODY_FACTOR: u64 = 3;

/// The longest body.
pub(super) fn limit(request_bytes: u64) -> usize {
    usize::try_from(request_bytes.saturating_mul(BODY_FACTOR)).unwrap_or(usize::MAX)
}

/// A body. The refusal of a longer one names the limit.
pub(super) struct WholeBody(pub(super) Bytes);

impl FromRequest<Arc<Site>> for WholeBody {
    type Rejection = HttpResponse;

    async fn from_request(request: Request, site: &Arc<Site>) -> Result<Self, HttpResponse> {
        let announced = request.body().size_hint().exact();
        let bytes = announced.unwrap_or(site.request_bytes);
        let share = site.asker.connector.intake().take(bytes, None).await;
        let Ok(body) = timeout(ARRIVAL_MAX, Bytes::from_request(request, site)).await else {
            let text = "the body did not arrive in time\n";
            return Err((StatusCode::REQUEST_TIMEOUT, text).into_response());
        };
        match body {
            Ok(body) => Ok(WholeBody(share.attach(body))),
            Err(rejection) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
                let limit = site.request_bytes;
                let text = format!(
                    "request is beyond the limit of {limit} bytes (limits.request_bytes)\n"
                );
                Err((rejection.status(), text).into_response())
            }
            Err(rejection) => Err(rejection.into_response()),
        }
    }
}
