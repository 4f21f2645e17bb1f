//! The HTTP endpoint, for browsers, `curl`, load balancers and Prometheus.
//!
//! On a loopback address it is plain HTTP and gives everybody who can connect the rights of the
//! client `http`, which has only the status if the cluster has closed plain HTTP.
//! On any other address it requires TLS and a client certificate, which has the same
//! rights as over QUIC; only the probes need none. While auth is enabled, a token from
//! `/login` takes the place of both. Web pages of others must not use the endpoint through a
//! browser: a request with an `Origin` or from another site is refused, and on loopback one with a
//! foreign `Host`.

mod authorization;
mod authors;
mod body;
mod caller;
mod charged;
mod cluster;
mod conditions;
mod connections;
mod delete;
mod health;
mod history;
mod idempotency;
mod lease;
mod list;
mod live;
mod login;
pub(super) mod monitoring;
mod openapi;
mod page;
mod probe;
mod secure;
mod set;
mod target;
mod txn;
mod value;
mod watch;
mod whoami;
mod write_headers;
mod writer;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use kvd_account::{Holder, Slots, TimeSlice};
use kvd_api::audit::Trail;
use kvd_api::auth::{Operation, Principal};
use kvd_api::command::RangeQuery;
use kvd_api::health::{Health, assess};
use kvd_api::protocol::{Consistency, ReadSource, Refusal, Request, Response};
use kvd_api::rights::Denials;
use kvd_api::status::NodeStatus;
use kvd_etcd::Phase;
use kvd_read::answer_bytes;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::caller::{Caller, admit, shield};
use self::conditions::{etag, instead_of_value, number, unknown};
pub(super) use self::connections::divide_descriptors;
use self::connections::{Bounded, Queue};
pub(super) use self::live::LiveCache;
use self::secure::Secured;
use self::target::Target;
use super::asker::Asker;
use super::clients::connection::Connection;
use super::entrance::{Entrance, bind};
use super::farewell::Farewell;
use super::gate::Gate;
use super::logins::Logins;
use super::observe::metrics::{Format, Metrics};
use super::observe::recent::Recent;
use crate::config::ClusterConfig;
use crate::exit::Failure;

/// Connections that may wait to be accepted. A request waits for all idle ones ahead of it.
pub(super) const BACKLOG: u32 = 128;

/// How long a request may wait for a quorum.
const TIMEOUT_MS: u32 = 5_000;

/// Pause between two attempts while there is no leader.
const PAUSE: Duration = Duration::from_millis(50);

/// Seconds that a client should wait before it tries again.
const RETRY_AFTER_S: &str = "1";

/// The header with the lease of the key that was read; 0 for none.
const LEASE: HeaderName = HeaderName::from_static("kvd-lease");

/// A control character takes six bytes in JSON.
const JSON_GROWTH: usize = 6;

/// An answer up to this size becomes JSON without waiting for its turn.
const SHORT_BYTES: usize = 2 << 10;

/// What the endpoint serves.
pub(super) struct Site {
    pub(super) asker: Asker,
    pub(super) gate: Arc<Gate>,
    pub(super) logins: Logins,
    pub(super) metrics: Arc<Metrics>,
    /// The etcd API, for its metrics.
    pub(super) etcd: Option<kvd_etcd::Server>,
    pub(super) recent: Arc<Recent>,
    pub(super) live: LiveCache,
    /// Held while a long page of a list becomes JSON.
    pub(super) long_page: Arc<tokio::sync::Mutex<()>>,
    pub(super) cluster: ClusterConfig,
    /// Name of this node.
    pub(super) node: String,
    /// Knows the certificates.
    pub(super) endpoint: Arc<raft_net::Endpoint>,
    pub(super) watchers: Arc<Slots>,
    pub(super) connections: Arc<Slots>,
    pub(super) farewell: Farewell,
    /// `limits.request_bytes`.
    pub(super) request_bytes: u64,
}

/// The node, as the client of one request may use it.
struct Endpoint {
    site: Arc<Site>,
    holder: Arc<Holder>,
    trail: Arc<dyn Trail>,
    /// The client gets only the status, because plain HTTP is closed.
    is_closed: bool,
    /// Ends with the request, so the node releases what a client that has left waited for.
    connection: tokio::sync::Mutex<Connection>,
}

/// Starts the endpoint, and returns the address where it listens. `open` is that port, if the
/// process has opened it already.
///
/// # Errors
/// The address is taken, or not one of this machine.
pub(super) async fn serve(
    listen: SocketAddr,
    open: Option<std::net::TcpListener>,
    site: Arc<Site>,
) -> Result<SocketAddr, Failure> {
    let account = site.asker.connector.account().clone();
    let entrance = open
        .map_or_else(|| bind(listen, BACKLOG), tokio::net::TcpListener::from_std)
        .and_then(|listener| Entrance::new(listener, account, site.farewell.clone()))
        .map_err(|error| not_opened(listen, &error))?;
    let address = entrance.address;
    let farewell = site.farewell.clone();
    let stopping = async move { farewell.reached(Phase::Closing).await };
    // The connection of a watch keeps its slot among the watchers until it is closed.
    let closing = axum::middleware::map_response(|response| async { close(response) });
    let watch = get(watch::watch).layer(closing);
    let router = Router::new()
        .route("/", get(page::page))
        .route("/cluster", get(cluster::cluster))
        .route("/events", get(page::events))
        .route("/page.json", get(live::live))
        .route("/get/", get(get_key))
        .route("/get/{*key}", get(get_key))
        .route("/history/", get(history::history))
        .route("/history/{*key}", get(history::history))
        .route("/set/", post(set::set).put(set::set))
        .route("/set/{*key}", post(set::set).put(set::set))
        .route("/del/", delete(delete::delete))
        .route("/del/{*key}", delete(delete::delete))
        .route("/lease", get(lease::list).post(lease::grant))
        .route("/lease/{id}", get(lease::show).delete(lease::revoke))
        .route("/lease/{id}/renew", post(lease::renew))
        .route("/txn", post(txn::run))
        .route("/watch/", watch.clone())
        .route("/watch/{*key}", watch)
        .route("/login", post(login::log_in))
        .route("/whoami", get(whoami::whoami))
        .route("/status", get(status))
        .route(
            "/version",
            get(|| async { Json(json!({ "version": env!("KVD_VERSION") })) }),
        )
        .route("/openapi.json", get(openapi::describe))
        .route("/metrics", get(metrics_text))
        .route("/livez", get(health::alive))
        .route("/health", get(health::health))
        .route("/readyz", get(health::ready))
        .fallback(no_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(axum::middleware::from_fn(write_headers::check))
        .layer(axum::middleware::from_fn_with_state(site.clone(), admit))
        .layer(axum::middleware::map_response(shield))
        .with_state(site.clone());
    let queue = Queue::new(&entrance.account, site.connections.clone());
    if address.ip().is_loopback() {
        let router = router.into_make_service_with_connect_info::<Caller>();
        let server = axum::serve(Bounded { entrance, queue }, router);
        tokio::spawn(report(server.with_graceful_shutdown(stopping)));
    } else {
        let listener = Secured::new(entrance, queue, &site);
        let router = probe::in_front_of(router, site);
        let router = router.into_make_service_with_connect_info::<Caller>();
        let server = axum::serve(listener, router);
        tokio::spawn(report(server.with_graceful_shutdown(stopping)));
    }
    Ok(address)
}

/// The failure of a start whose port cannot be opened.
pub(super) fn not_opened(listen: SocketAddr, error: &io::Error) -> Failure {
    Failure {
        is_of_http_port: true,
        ..Failure::start(&format!("http listener {listen}"), error)
    }
}

async fn report(server: impl IntoFuture<Output = io::Result<()>>) {
    if let Err(error) = server.await {
        tracing::error!(%error, "the HTTP endpoint closed");
    }
}

async fn no_path(uri: Uri) -> HttpResponse {
    let text = format!("no such path: {}\n", uri.path());
    (StatusCode::NOT_FOUND, text).into_response()
}

async fn wrong_method(method: Method, uri: Uri) -> HttpResponse {
    let text = format!("{method} is not supported at {}\n", uri.path());
    (StatusCode::METHOD_NOT_ALLOWED, text).into_response()
}

fn bad_request(why: &str) -> HttpResponse {
    (StatusCode::BAD_REQUEST, format!("{why}\n")).into_response()
}

/// The read of a key, now or at a past revision.
fn read_request(target: Target) -> Result<Request, String> {
    if target.key.is_empty() {
        return Err("the path lacks a key; ?prefix lists all keys".to_owned());
    }
    if target.after.is_some() {
        return Err("after needs ?prefix".to_owned());
    }
    let mut consistency = Consistency::Linearizable;
    let mut source = ReadSource::Present;
    for (name, value) in target.parameters {
        match name.as_str() {
            "consistency" => consistency = conditions::consistency(&value)?,
            "rev" => source = ReadSource::Past(number("rev", &value)?),
            _ => return Err(unknown(&name, "consistency, rev=N, prefix, key=KEY")),
        }
    }
    Ok(Request::ReadWithLeases {
        source,
        consistency,
        query: RangeQuery::key(target.key),
        timeout_ms: TIMEOUT_MS,
    })
}

async fn get_key(endpoint: Endpoint, uri: Uri, headers: HeaderMap) -> HttpResponse {
    let request = match Target::parse(&uri) {
        Ok(target) if target.has("prefix") => return list::list(endpoint, target).await,
        target => target.and_then(read_request),
    };
    let request = match request {
        Ok(request) => request,
        Err(why) => return bad_request(&why),
    };
    let response = if let Request::ReadWithLeases {
        source: ReadSource::Past(_),
        ..
    } = request
    {
        endpoint.ask_with_history(request).await
    } else {
        endpoint.ask(request).await
    };
    let (items, leases) = match response {
        Response::PastWithLeases { items, leases, .. } => (items, leases),
        Response::RangeWithLeases { result, leases, .. } => (result.items, leases),
        _ => return refused(response),
    };
    let Some((found, lease)) = items.into_iter().zip(leases).next() else {
        return absent();
    };
    let tag = etag(found.mod_revision);
    let instead = instead_of_value(&headers, &tag);
    let tag = [(header::ETAG, tag)];
    match instead {
        None => (tag, [(LEASE, lease)], found.value).into_response(),
        Some(code @ StatusCode::NOT_MODIFIED) => (code, tag).into_response(),
        Some(code) => (code, tag, "the key has another ETag\n").into_response(),
    }
}

async fn status(endpoint: Endpoint) -> HttpResponse {
    let Some(overview) = endpoint.site.asker.survey().await else {
        return refused(Response::Refused(Refusal::Stopping));
    };
    match status_json(overview.own_status(), &assess(&overview.survey())) {
        Ok(json) => Json(json).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// The node's part of `kvctl status -o json`, and the health of the cluster.
fn status_json(status: &NodeStatus, health: &Health) -> Result<Value, serde_json::Error> {
    let mut json = serde_json::to_value(status)?;
    json["health"] = serde_json::to_value(health)?;
    Ok(json)
}

/// For Prometheus.
async fn metrics_text(endpoint: Endpoint, headers: HeaderMap) -> HttpResponse {
    let site = &endpoint.site;
    let Some(mut registry) = site
        .asker
        .scrape(&site.metrics, &site.endpoint, site.etcd.is_some())
        .await
    else {
        return refused(Response::Refused(Refusal::Stopping));
    };
    if let Some(etcd) = &site.etcd {
        etcd.register_metrics(&mut registry);
    }
    let accept = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    let format = Format::accepted(accept.unwrap_or_default());
    match format.encode(&registry) {
        Ok(text) => ([(header::CONTENT_TYPE, format.content_type())], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

impl Endpoint {
    fn new(site: Arc<Site>, principal: Principal, caller: Caller) -> Endpoint {
        let trail = caller.trail(&site);
        let is_closed = site.gate.is_closed_to(principal.borrowed());
        let connection =
            site.asker
                .connector
                .open_for(principal, caller.holder.clone(), JSON_GROWTH);
        Endpoint {
            site,
            holder: caller.holder,
            connection: connection.audited(trail.clone()).into(),
            trail,
            is_closed,
        }
    }

    async fn ask(&self, request: Request) -> Response {
        if self.is_closed && request.row().access.operation != Operation::Status {
            self.trail.refused(None, Denials::HTTP_REFUSAL);
            return Response::Refused(Refusal::NotAuthorised {
                why: Denials::HTTP_REFUSAL.to_owned(),
            });
        }
        let response = self.connection.lock().await.ask_or_refuse(request).await;
        let bytes = answer_bytes(&response);
        if bytes > SHORT_BYTES {
            let _waiting = self.holder.build(bytes * JSON_GROWTH);
            TimeSlice::wait().await;
        }
        response
    }

    /// As [`ask`](Endpoint::ask), for a request that needs past revisions. A new cluster keeps them
    /// from the moment on in which its members have met.
    async fn ask_with_history(&self, mut request: Request) -> Response {
        let deadline = Instant::now() + Duration::from_millis(TIMEOUT_MS.into());
        loop {
            let response = self.ask(request.clone()).await;
            let is_early = matches!(response, Response::Refused(Refusal::NoLeader { .. }));
            if !is_early || Instant::now() >= deadline {
                return response;
            }
            sleep(PAUSE).await;
            if let Request::Write { timeout_ms, .. }
            | Request::ReadWithLeases { timeout_ms, .. }
            | Request::Leases { timeout_ms, .. }
            | Request::Watch { timeout_ms, .. }
            | Request::WatchAuthors { timeout_ms, .. } = &mut request
            {
                *timeout_ms = ms_until(deadline).min(*timeout_ms);
            }
        }
    }
}

/// The time for a further attempt. It is never too short for an answer.
fn ms_until(deadline: Instant) -> u32 {
    let left = deadline.saturating_duration_since(Instant::now());
    u32::try_from(left.max(PAUSE).as_millis()).unwrap_or(TIMEOUT_MS)
}

/// Closes the connection after this answer.
fn close(response: HttpResponse) -> HttpResponse {
    ([(header::CONNECTION, "close")], response).into_response()
}

fn absent() -> HttpResponse {
    (StatusCode::NOT_FOUND, "no such key\n").into_response()
}

fn unexpected() -> HttpResponse {
    let text = "unexpected answer of the node\n";
    (StatusCode::INTERNAL_SERVER_ERROR, text).into_response()
}

fn refused(response: Response) -> HttpResponse {
    let Response::Refused(refusal) = response else {
        return unexpected();
    };
    explained(&refusal, format!("{refusal}\n"))
}

/// The answer to a refusal, with this text.
fn explained(refusal: &Refusal, text: String) -> HttpResponse {
    let code = status_code(refusal);
    match code {
        StatusCode::SERVICE_UNAVAILABLE => {
            (code, [(header::RETRY_AFTER, RETRY_AFTER_S)], text).into_response()
        }
        _ => (code, text).into_response(),
    }
}

fn status_code(refusal: &Refusal) -> StatusCode {
    match refusal {
        Refusal::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        Refusal::NotAuthorised { .. } => StatusCode::FORBIDDEN,
        Refusal::BadRequest { .. } | Refusal::CommandCorrupt => StatusCode::BAD_REQUEST,
        Refusal::MembersRefused { .. } | Refusal::QuorumAtRisk { .. } => StatusCode::CONFLICT,
        Refusal::Unsupported | Refusal::NoMachine { .. } | Refusal::OlderMembers { .. } => {
            StatusCode::NOT_IMPLEMENTED
        }
        // Either in the past or in the future.
        Refusal::NoSuchRevision { asked, newest, .. } if asked > newest => StatusCode::BAD_REQUEST,
        Refusal::NoSuchRevision { .. } => StatusCode::GONE,
        Refusal::NoSuchLease { .. } => StatusCode::CONFLICT,
        Refusal::NoSpace => StatusCode::INSUFFICIENT_STORAGE,
        _ if refusal.is_store_full() => StatusCode::INSUFFICIENT_STORAGE,
        Refusal::OutcomeUnknown { .. }
        | Refusal::SessionExpired
        | Refusal::SequenceDone
        | Refusal::SequenceGap
        | Refusal::SequenceReused => StatusCode::GATEWAY_TIMEOUT,
        Refusal::NotLeader { .. }
        | Refusal::NoLeader { .. }
        | Refusal::NoQuorum { .. }
        | Refusal::Overloaded { .. }
        | Refusal::MembersBusy { .. }
        | Refusal::Stopping => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_is_distinguished_from_a_refusal() {
        let unknown = Refusal::OutcomeUnknown { why: "lost".into() };
        assert_eq!(status_code(&unknown), StatusCode::GATEWAY_TIMEOUT);
        let no_leader = Refusal::NoLeader {
            detail: String::new(),
        };
        assert_eq!(status_code(&no_leader), StatusCode::SERVICE_UNAVAILABLE);
        let large = Refusal::TooLarge {
            what: "value".into(),
            bytes: 2,
            limit: 1,
        };
        assert_eq!(status_code(&large), StatusCode::PAYLOAD_TOO_LARGE);
    }
}
