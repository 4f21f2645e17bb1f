//! Answers callers without a certificate, such as load balancers. They learn whether the node is
//! alive and ready, and nothing else. While auth is enabled they may also log in, and a valid token
//! makes them clients.

use std::sync::Arc;

use axum::Router;
use axum::extract::{ConnectInfo, RawQuery, Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response as HttpResponse};

use super::authorization::{is_login, login_required, token};
use super::caller::{Caller, NO_CERTIFICATE, Unserved, check_headers, shield};
use super::health::{alive, health, ready};
use super::login::log_in;
use super::{Endpoint, Site, close};
use crate::node::gate::nobody;
use crate::node::logins::LoginError;

/// Keeps callers without a certificate from the routes. A layer of the routes themselves would run
/// after the routing, whose header `Allow` tells which paths exist.
pub(super) fn in_front_of(routes: Router, site: Arc<Site>) -> Router {
    let gate = from_fn_with_state(site, gate);
    Router::new().fallback_service(routes).layer(gate)
}

async fn gate(
    State(site): State<Arc<Site>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
    next: Next,
) -> HttpResponse {
    if !caller.is_anonymous() {
        return next.run(request).await;
    }
    let owner = match token(&request) {
        Some(token) => Some(site.logins.bearer(&token).await),
        None => None,
    };
    let response = match owner {
        Some(Ok(_)) => {
            caller.standing.leave_lobby(&site.connections).await;
            return next.run(request).await;
        }
        None | Some(Err(LoginError::AuthOff)) => answer(site, caller, request).await,
        Some(Err(error)) => caller.refuse(&site, Unserved::Login(error)),
    };
    close(shield(response).await)
}

async fn answer(site: Arc<Site>, caller: Caller, request: Request) -> HttpResponse {
    if let Err(why) = check_headers(&request, false) {
        return caller.refuse(&site, Unserved::Forbidden(why));
    }
    let takes_tokens = site.logins.rights().table().is_enabled;
    if takes_tokens && is_login(&request) {
        caller.standing.stay_in_lobby();
        return log_in(State(site), ConnectInfo(caller), request).await;
    }
    let endpoint = Endpoint::new(site, nobody(), caller);
    let trail = endpoint.trail.clone();
    probe(endpoint, request).await.unwrap_or_else(|| {
        trail.refused(None, "neither a certificate nor a token was shown");
        if takes_tokens {
            login_required()
        } else {
            (StatusCode::FORBIDDEN, NO_CERTIFICATE).into_response()
        }
    })
}

/// The answer that anybody may have, if the request is a probe.
pub(super) async fn probe(endpoint: Endpoint, request: Request) -> Option<HttpResponse> {
    let (head, _) = request.into_parts();
    let query = RawQuery(head.uri.query().map(str::to_owned));
    let whole = match (head.method, head.uri.path()) {
        (Method::GET | Method::HEAD, "/livez") => alive(endpoint).await,
        (Method::GET | Method::HEAD, "/readyz") => ready(endpoint, query).await,
        (Method::GET | Method::HEAD, "/health") => return Some(health(endpoint, query).await),
        _ => return None,
    };
    Some(if whole.status().is_success() {
        "ok\n".into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "unavailable\n").into_response()
    })
}
