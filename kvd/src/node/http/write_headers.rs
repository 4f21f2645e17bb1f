//! Refuses headers that would change the meaning of a write, and that the endpoint cannot obey.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response as HttpResponse};

use super::bad_request;

const WHOLE: &str = "send the whole value";
const BY_REVISION: &str = "use If-Match with the ETag of the key";
const BY_METHOD: &str = "use the method itself";

/// Each with what to do instead.
const UNSUPPORTED: [(&str, &str); 8] = [
    ("Content-Range", WHOLE),
    ("Range", WHOLE),
    ("If-Range", WHOLE),
    ("If-Unmodified-Since", BY_REVISION),
    ("If", BY_REVISION),
    ("X-HTTP-Method-Override", BY_METHOD),
    ("X-HTTP-Method", BY_METHOD),
    ("X-Method-Override", BY_METHOD),
];

/// Passes a write on, unless it has such a header.
pub(super) async fn check(request: Request, next: Next) -> HttpResponse {
    let refusal = if request.method().is_safe() {
        None
    } else {
        refusal(request.headers())
    };
    match refusal {
        Some(refusal) => refusal,
        None => next.run(request).await,
    }
}

fn refusal(headers: &HeaderMap) -> Option<HttpResponse> {
    let mut unsupported = UNSUPPORTED.into_iter();
    if let Some((name, instead)) = unsupported.find(|(name, _)| headers.contains_key(*name)) {
        return Some(bad_request(&format!("{name} is not supported: {instead}")));
    }
    if has_other_than(headers, header::CONTENT_ENCODING, "identity") {
        let text = "Content-Encoding is not supported: the body is stored as it is sent\n";
        let accepted = [(header::ACCEPT_ENCODING, "identity")];
        return Some((StatusCode::UNSUPPORTED_MEDIA_TYPE, accepted, text).into_response());
    }
    if has_other_than(headers, header::TRANSFER_ENCODING, "chunked") {
        let text = "the only supported Transfer-Encoding is chunked\n";
        return Some((StatusCode::NOT_IMPLEMENTED, text).into_response());
    }
    None
}

fn has_other_than(headers: &HeaderMap, name: HeaderName, known: &str) -> bool {
    let mut values = headers.get_all(name).iter();
    values.any(|it| !it.is_empty() && !it.as_bytes().eq_ignore_ascii_case(known.as_bytes()))
}
