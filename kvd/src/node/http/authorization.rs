//! The header `Authorization`, and the answers that ask for a better one.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::protocol::Response;

use super::refused;
use crate::node::logins::LoginError;

const CHALLENGE: &str = "Bearer realm=\"kvd\"";
const CHALLENGE_OF_BAD_TOKEN: &str = "Bearer realm=\"kvd\", error=\"invalid_token\"";

/// Whether a request is `POST /login`.
pub(super) fn is_login(request: &Request) -> bool {
    request.method() == Method::POST && request.uri().path() == "/login"
}

/// The token in `Authorization`. Other schemes may be meant for a proxy. A login has none,
/// because a client may go on sending a token that has ended.
pub(super) fn token(request: &Request) -> Option<Arc<str>> {
    let token = credentials(request.headers(), "Bearer").filter(|_| !is_login(request))?;
    Some(String::from_utf8_lossy(token).into())
}

/// What follows this scheme in `Authorization`.
pub(super) fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a [u8]> {
    let value = headers.get(header::AUTHORIZATION)?.as_bytes();
    let mut parts = value.splitn(2, |byte| *byte == b' ');
    let is_wanted = parts.next()?.eq_ignore_ascii_case(scheme.as_bytes());
    is_wanted.then(|| parts.next().unwrap_or_default().trim_ascii())
}

/// The answer to a password or a token that is refused.
pub(super) fn not_logged_in(error: LoginError) -> HttpResponse {
    let text = format!("{error}\n");
    match error {
        LoginError::AuthOff => (StatusCode::CONFLICT, text).into_response(),
        LoginError::WrongPassword | LoginError::NoPassword => challenge(CHALLENGE, text),
        LoginError::BadToken => challenge(CHALLENGE_OF_BAD_TOKEN, text),
        LoginError::TooMany { retry_after_s } => {
            let retry = [(header::RETRY_AFTER, retry_after_s.to_string())];
            (StatusCode::TOO_MANY_REQUESTS, retry, text).into_response()
        }
        LoginError::Refused(refusal) => refused(Response::Refused(refusal)),
        LoginError::System(_) => (StatusCode::INTERNAL_SERVER_ERROR, text).into_response(),
    }
}

/// The answer to a caller that has not said who it is, and must.
pub(super) fn login_required() -> HttpResponse {
    let text = "auth is enabled, so this request needs a token; POST /login gives one for a user \
                and its password\n";
    challenge(CHALLENGE, text.to_owned())
}

fn challenge(challenge: &'static str, text: String) -> HttpResponse {
    let headers = [(header::WWW_AUTHENTICATE, challenge)];
    (StatusCode::UNAUTHORIZED, headers, text).into_response()
}
