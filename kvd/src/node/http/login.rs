//! `POST /login`, and the tokens that it gives.

use std::sync::Arc;

use axum::Json;
use axum::body::to_bytes;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use kvd_api::protocol::Response;
use serde::Deserialize;
use serde_json::json;

use super::caller::Caller;
use super::conditions::Parsed;
use super::{Site, bad_request, refused};
use crate::node::logins::LoginError;

/// The longest body. It has room for the longest name and password with every byte escaped.
const BODY_BYTES_MAX: usize = 8_192;

const USAGE: &str = "send the user and the password as curl --user NAME does, or as the body \
                     {\"user\": \"NAME\", \"password\": \"...\"}; never in the address";

const CHALLENGE: &str = "Bearer realm=\"kvd\"";
const CHALLENGE_OF_BAD_TOKEN: &str = "Bearer realm=\"kvd\", error=\"invalid_token\"";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Form {
    user: String,
    password: String,
}

/// Whether a request is one for [`log_in`].
pub(super) fn is_login(request: &Request) -> bool {
    request.method() == Method::POST && request.uri().path() == "/login"
}

pub(super) async fn log_in(
    State(site): State<Arc<Site>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
) -> HttpResponse {
    let (user, password) = match user_and_password(request).await {
        Ok(both) => both,
        Err(why) => return bad_request(&why),
    };
    match site.logins.log_in(&user, &password, caller.address).await {
        Ok(token) => {
            let ttl_ms = site.logins.token_lifetime_ms();
            let body = Json(json!({ "token": token, "ttl_ms": ttl_ms }));
            ([(header::CACHE_CONTROL, "no-store")], body).into_response()
        }
        Err(error) => not_logged_in(error),
    }
}

/// The errors quote nothing, because any part of a request may be the password.
async fn user_and_password(request: Request) -> Parsed<(String, Vec<u8>)> {
    let (head, body) = request.into_parts();
    let body = to_bytes(body, BODY_BYTES_MAX).await;
    let body =
        body.map_err(|_| format!("a login takes a body of at most {BODY_BYTES_MAX} bytes"))?;
    let found = match body.is_empty() {
        true => authorization(&head.headers, "Basic").and_then(of_basic),
        false => of_json(&body),
    };
    let found = found.filter(|_| head.uri.query().is_none_or(str::is_empty));
    found.ok_or_else(|| USAGE.to_owned())
}

fn of_basic(encoded: &[u8]) -> Option<(String, Vec<u8>)> {
    let both = BASE64_STANDARD.decode(encoded).ok()?;
    let mut parts = both.splitn(2, |byte| *byte == b':');
    let user = String::from_utf8(parts.next()?.to_vec()).ok()?;
    Some((user, parts.next()?.to_vec()))
}

fn of_json(body: &[u8]) -> Option<(String, Vec<u8>)> {
    let form: Form = serde_json::from_slice(body).ok()?;
    Some((form.user, form.password.into_bytes()))
}

/// The token in `Authorization`. Other schemes may be meant for a proxy.
pub(super) fn token(headers: &HeaderMap) -> Option<Arc<str>> {
    let token = authorization(headers, "Bearer")?;
    Some(String::from_utf8_lossy(token).into())
}

/// What follows this scheme in `Authorization`.
fn authorization<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a [u8]> {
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
