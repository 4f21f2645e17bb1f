//! Who makes a request, and whether it is served.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Extension, FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use axum::serve::IncomingStream;
use kvd_account::{Holder, Kind};
use kvd_api::audit::Trail;
use kvd_api::auth::Principal;
use kvd_api::protocol::{Refusal, Response};
use raft_net::CertificateDer;

use super::authorization::{is_login, login_required, not_logged_in, token};
use super::charged::charged;
use super::connections::{Bounded, Connection, Standing};
use super::secure::Secured;
use super::{Endpoint, Site, close, refused};
use crate::node::gate::{Invalid, Proof, Visitor};
use crate::node::logins::LoginError;

/// The refusal of a caller without a certificate.
pub(super) const NO_CERTIFICATE: &str = "a client certificate is required\n";

/// What a connection tells about its client.
#[derive(Clone)]
pub(super) struct Caller {
    /// The client owns the first certificate in this chain, which a handshake has verified. It is
    /// empty if the client has shown none, and `None` for somebody on this machine.
    chain: Option<Arc<[CertificateDer<'static>]>>,
    /// Whom that stands for. The first request finds out.
    visitor: Arc<OnceLock<Result<Arc<Visitor>, Invalid>>>,
    pub(super) address: SocketAddr,
    pub(super) standing: Standing,
    pub(super) holder: Arc<Holder>,
}

/// What a request tells about its client.
#[derive(Clone)]
pub(super) struct Proofs {
    pub(super) caller: Caller,
    token: Option<Arc<str>>,
}

/// Why a client is not served.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unserved {
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    Login(LoginError),
}

impl Connected<IncomingStream<'_, Bounded>> for Caller {
    fn connect_info(stream: IncomingStream<'_, Bounded>) -> Caller {
        Caller::new(None, *stream.remote_addr(), stream.io())
    }
}

impl Connected<IncomingStream<'_, Secured>> for Caller {
    fn connect_info(stream: IncomingStream<'_, Secured>) -> Caller {
        let chain = stream.io().chain().into();
        Caller::new(Some(chain), *stream.remote_addr(), stream.io().get_ref())
    }
}

impl Caller {
    pub(super) fn new(
        chain: Option<Arc<[CertificateDer<'static>]>>,
        address: SocketAddr,
        connection: &Connection,
    ) -> Caller {
        Caller {
            chain,
            visitor: Arc::default(),
            address,
            standing: connection.standing.clone(),
            holder: connection.stream.holder().clone(),
        }
    }

    /// The rights of the client at this moment: a certificate may have been denied since the
    /// connection was made.
    fn principal(&self, site: &Site) -> Result<Principal, String> {
        if self.is_anonymous() {
            return Err(NO_CERTIFICATE.to_owned());
        }
        let checked = self
            .visitor(site)
            .clone()
            .and_then(|it| site.gate.check(&it).map(|()| it.principal.clone()));
        checked.map_err(|why| format!("{why}\n"))
    }

    fn visitor(&self, site: &Site) -> &Result<Arc<Visitor>, Invalid> {
        self.visitor.get_or_init(|| {
            site.gate.identify(
                self.chain
                    .as_deref()
                    .map_or(Proof::PlainHttp, Proof::Certificate),
            )
        })
    }

    pub(super) fn trail(&self, site: &Site) -> Arc<dyn Trail> {
        site.asker.connector.audit.trail(
            "http",
            Some(self.address),
            self.visitor(site).as_ref().ok(),
        )
    }

    /// Writes a refusal into the trail, and returns its answer.
    pub(super) fn refuse(&self, site: &Site, why: Unserved) -> HttpResponse {
        self.trail(site).refused(None, why.to_string().trim_end());
        match why {
            Unserved::Forbidden(why) => (StatusCode::FORBIDDEN, why).into_response(),
            Unserved::Login(error) => not_logged_in(error),
        }
    }

    /// Whether the client has connected with TLS and shown no certificate.
    pub(super) fn is_anonymous(&self) -> bool {
        self.chain.as_ref().is_some_and(|chain| chain.is_empty())
    }
}

impl Proofs {
    /// The client at this moment. A token wins over a certificate, but does not make up for one that
    /// is refused. While auth is off, tokens are ignored.
    pub(super) async fn principal(&self, site: &Site) -> Result<Principal, Unserved> {
        let certified = self.caller.principal(site).map_err(Unserved::Forbidden);
        let is_refused = certified.is_err() && !self.caller.is_anonymous();
        if let Some(token) = self.token.as_ref().filter(|_| !is_refused) {
            match site.logins.bearer(token).await {
                Err(LoginError::AuthOff) => {}
                owner => return owner.map_err(Unserved::Login),
            }
        }
        certified
    }
}

/// Passes requests of known clients on, with their principal.
pub(super) async fn admit(
    State(site): State<Arc<Site>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    mut request: Request,
    next: Next,
) -> HttpResponse {
    if let Err(why) = check_headers(&request, caller.chain.is_none()) {
        return caller.refuse(&site, Unserved::Forbidden(why));
    }
    caller.standing.note_request();
    let token = token(&request);
    let proofs = Proofs { caller, token };
    let principal = match proofs.principal(&site).await {
        Ok(principal) => principal,
        Err(why) => return proofs.caller.refuse(&site, why),
    };
    let who = principal.borrowed();
    let may_log_in = who.is_anonymous()
        && !is_login(&request)
        && (!site.gate.is_closed_to(who) || site.logins.rights().table().is_enabled);
    let Caller {
        standing, holder, ..
    } = proofs.caller.clone();
    let beyond_limit = standing.refusal(who, &site.connections);
    let is_last = holder.is_dismissed();
    request.extensions_mut().insert(principal);
    request.extensions_mut().insert(proofs);
    // A client with pipelined requests may not have read the last answer.
    if !holder.may_take(Kind::Answer, 0) {
        drop(holder.reserve(0).await);
    }
    let response = serve(beyond_limit, request, next)
        .await
        .map(|body| charged(body, holder));
    let response = if is_last || site.farewell.has_begun() {
        close(response)
    } else {
        response
    };

    if may_log_in && response.status() == StatusCode::FORBIDDEN {
        in_place_of(&response, login_required())
    } else {
        response
    }
}

async fn serve(beyond_limit: Option<Refusal>, request: Request, next: Next) -> HttpResponse {
    let Some(refusal) = beyond_limit else {
        return next.run(request).await;
    };
    close(if is_served_beyond_the_limit(request.uri().path()) {
        next.run(request).await
    } else {
        refused(Response::Refused(refusal))
    })
}

/// `new`, which closes the connection if `old` would have.
fn in_place_of(old: &HttpResponse, new: HttpResponse) -> HttpResponse {
    if old.headers().contains_key(header::CONNECTION) {
        close(new)
    } else {
        new
    }
}

/// Probes must not take a busy node for dead, and watches have a limit of their own.
fn is_served_beyond_the_limit(path: &str) -> bool {
    matches!(
        path,
        "/health" | "/livez" | "/readyz" | "/metrics" | "/status"
    ) || path.starts_with("/watch/")
}

impl FromRequestParts<Arc<Site>> for Endpoint {
    type Rejection = HttpResponse;

    async fn from_request_parts(parts: &mut Parts, site: &Arc<Site>) -> Result<Self, HttpResponse> {
        let principal = Extension::<Principal>::from_request_parts(parts, site).await;
        let Extension(principal) = principal.map_err(|error| error.into_response())?;
        let caller = ConnectInfo::<Caller>::from_request_parts(parts, site).await;
        let ConnectInfo(caller) = caller.map_err(|error| error.into_response())?;
        Ok(Endpoint::new(site.clone(), principal, caller))
    }
}

/// Refuses web pages. A browser would send their requests with the rights of its user.
pub(super) fn check_headers(request: &Request, is_local: bool) -> Result<(), String> {
    let headers = request.headers();
    // Elements such as `<script>` and `<img>` send no `Origin`. The site `none` is the address bar.
    let mut sites = headers.get_all("sec-fetch-site").iter();
    let is_foreign = sites.any(|site| site != "same-origin" && site != "none");
    // Browsers send `Origin` with every POST, also with that of the form on the live page.
    let site = headers.get("sec-fetch-site");
    let is_own_form = is_login(request) && site.is_some_and(|site| site == "same-origin");
    if is_foreign || headers.contains_key(header::ORIGIN) && !is_own_form {
        return Err("requests from web pages are refused\n".to_owned());
    }
    // With TLS the browser has compared the certificate of the node with the name in the address.
    let Some(host) = headers.get(header::HOST).filter(|_| is_local) else {
        return Ok(());
    };
    match host.to_str() {
        Ok(host) if is_local_host(host) => Ok(()),
        _ => Err("the Host header names another machine\n".to_owned()),
    }
}

/// Keeps every answer from pages of other origins, also in browsers that do not say who asks.
pub(super) async fn shield(mut response: HttpResponse) -> HttpResponse {
    for (name, value) in [
        ("x-content-type-options", "nosniff"),
        ("x-frame-options", "DENY"),
        ("cross-origin-resource-policy", "same-origin"),
    ] {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    // A proxy could otherwise keep an answer by a guess, and serve an old value.
    response
        .headers_mut()
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-cache"));
    response
}

fn is_local_host(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        Some(_) | None => host,
    };
    let inner = name.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let address = inner.unwrap_or(name).parse::<IpAddr>();
    name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|it| it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hosts_of_this_machine_are_served() {
        for host in [
            "localhost",
            "localhost:7480",
            "127.0.0.1:7480",
            "127.0.0.1",
            "[::1]:7480",
            "[::1]",
            "LOCALHOST:7480",
        ] {
            assert!(is_local_host(host), "{host}");
        }
        for host in [
            "example.org",
            "example.org:7480",
            "10.0.0.1:7480",
            "localhost.example.org",
            "",
        ] {
            assert!(!is_local_host(host), "{host}");
        }
    }
}
