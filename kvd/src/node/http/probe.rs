//! Answers callers without a certificate, such as load balancers. They learn whether the node is
//! alive and ready, and nothing else.

use std::sync::Arc;

use axum::Router;
use axum::extract::{ConnectInfo, RawQuery, Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response as HttpResponse};

use super::caller::{Caller, check_headers, http_principal, shield};
use super::{Endpoint, Site, alive, close, ready};
use crate::node::tls::certified::NO_CERTIFICATE;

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
    close(shield(answer(site, request).await).await)
}

async fn answer(site: Arc<Site>, request: Request) -> HttpResponse {
    if let Err(why) = check_headers(request.headers(), false) {
        return (StatusCode::FORBIDDEN, why).into_response();
    }
    let endpoint = Endpoint::new(site, http_principal());
    let (head, _) = request.into_parts();
    let whole = match (head.method, head.uri.path()) {
        (Method::GET | Method::HEAD, "/livez") => alive(endpoint).await,
        (Method::GET | Method::HEAD, "/readyz") => ready(endpoint, RawQuery(None)).await,
        _ => return (StatusCode::FORBIDDEN, NO_CERTIFICATE).into_response(),
    };
    match whole.status().is_success() {
        true => "ok\n".into_response(),
        false => (StatusCode::SERVICE_UNAVAILABLE, "unavailable\n").into_response(),
    }
}
