//! `POST /login`: gives a token for a user and its password.

use std::sync::Arc;

use axum::Json;
use axum::body::to_bytes;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Deserialize;
use serde_json::json;

use super::authorization::{credentials, not_logged_in};
use super::caller::Caller;
use super::conditions::Parsed;
use super::{Site, bad_request};

/// The longest body. It has room for the longest name and password with every byte escaped.
const BODY_BYTES_MAX: usize = 8_192;

const USAGE: &str = "send the user and the password as curl --user NAME does, or as the body \
                     {\"user\": \"NAME\", \"password\": \"...\"}; never in the address";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Form {
    user: String,
    password: String,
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
    let token = site
        .logins
        .log_in(&user, &password, caller.address.ip())
        .await;
    let refusal = token.as_ref().err().map(ToString::to_string);
    caller
        .trail(&site)
        .logged_in(&user, site.logins.rights().table(), refusal.as_deref());
    match token {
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
    let found = if body.is_empty() {
        credentials(&head.headers, "Basic").and_then(of_basic)
    } else {
        of_json(&body)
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
