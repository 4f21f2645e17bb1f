//! Sorts the requests of a connection into gRPC, the JSON gateway and probes.

mod charges;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::uri::Authority;
use http::{HeaderMap, HeaderName, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use hyper::body::Incoming as RequestBody;
use kvd_account::{Charge, Door, Holder, Kind};
use kvd_etcd_proto::{Error, Method};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::call::{Call, User};
use crate::caller::{Caller, Peer};
use crate::service::{auth, watch};
use crate::shared::Shared;
use crate::wire::{self, Answer, Body, Bounds, Encoding, Incoming, Windows};
use crate::{dispatch, probes};

/// The refused calls of one connection whose requests are still read.
const SLOW_REFUSALS_MAX: usize = 16;

// A lookup by text would parse the name in each call.
const TOKEN: HeaderName = HeaderName::from_static("token");
const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");
const JSON_HAS_LEADER: HeaderName = HeaderName::from_static("grpc-metadata-hasleader");

/// What the requests of one connection share.
pub(crate) struct Routes {
    shared: Arc<Shared>,
    pub(crate) peer: Arc<Peer>,
    pub(crate) windows: Windows,
    bounds: Arc<Bounds>,
    before_login: Arc<Bounds>,
    slow_refusals: Arc<Semaphore>,
}

impl Routes {
    pub(crate) fn new(shared: Arc<Shared>, caller: Caller) -> Routes {
        let peer = Arc::new(Peer::new(shared.clone(), caller));
        let door = if peer.is_known() {
            Door::Etcd
        } else {
            Door::Lobby
        };
        let holder = &shared.node.account().connect(door);
        let windows = Windows::new(&*shared.node, peer.is_known());
        Routes {
            peer,
            windows,
            bounds: Arc::new(Bounds::new(&shared, windows, holder)),
            before_login: Arc::new(Bounds::before_login(&shared, windows, holder)),
            slow_refusals: Arc::new(Semaphore::new(SLOW_REFUSALS_MAX)),
            shared,
        }
    }

    pub(crate) async fn respond(
        &self,
        request: Request<RequestBody>,
        charge: Charge,
    ) -> Response<Body> {
        let (head, body) = request.into_parts();
        let (path, headers) = (head.uri.path(), &head.headers);
        // Any web page can make a browser send requests to loopback, or with its certificate.
        if headers.contains_key(header::ORIGIN) {
            return wire::text(StatusCode::FORBIDDEN, "requests of web pages are refused\n");
        }
        let (encoding, method) = method_of(path, headers);
        let Some(method) = method else {
            return match encoding {
                Encoding::Protobuf => wire::refusal(encoding, &unknown_call(path)),
                Encoding::Json => {
                    Box::pin(probes::respond(&self.shared, &head, self.is_known(headers))).await
                }
            };
        };
        if head.method != http::Method::POST {
            return wire::wrong_method("POST");
        }
        if method == Method::Authenticate {
            return Box::pin(self.authenticate(encoding, body)).await;
        }
        let user = match token(encoding, headers) {
            Some(token) => Box::pin(self.peer.bearer(token)).await,
            None => self.peer.user(),
        };
        match user {
            Ok(user) => {
                let Some(charge) = charges::of_method(method, charge, self.holder()) else {
                    return self.without_memory(&Request::from_parts(head, body));
                };
                let charge = Arc::new(Mutex::new(charge));
                let incoming =
                    Incoming::new(body, encoding, self.bounds.clone()).charged_to(charge.clone());
                let call = self.call(user, encoding, headers, charge);
                // The next call can use its memory while that is in the processor's cache.
                drop(head);
                self.run(method, call, incoming).await
            }
            Err(status) => Box::pin(self.refuse(method, encoding, body, status)).await,
        }
    }

    pub(crate) fn holder(&self) -> &Arc<Holder> {
        &self.bounds.holder
    }

    pub(crate) fn charge(&self, request: &Request<RequestBody>) -> Option<Charge> {
        charges::of_new_call(self.holder(), || {
            method_of(request.uri().path(), request.headers()).1
        })
    }

    /// Refuses a call for which the node has no memory.
    pub(crate) fn without_memory(&self, request: &Request<RequestBody>) -> Response<Body> {
        let (encoding, method) = method_of(request.uri().path(), request.headers());
        let status = Status::from(Error::TooManyRequests);
        if let Some(method) = method {
            self.shared.metrics.count(method, status.code());
        }
        wire::refusal(encoding, &status)
    }

    async fn authenticate(&self, encoding: Encoding, body: RequestBody) -> Response<Body> {
        let mut counted = Counted::new(&self.shared, Method::Authenticate);
        let response = async {
            let request = Incoming::new(body, encoding, self.before_login.clone());
            let answer = auth::authenticate(&self.shared, &self.peer, request).await?;
            wire::unary(Answer::new(encoding, &answer), &self.bounds)
        };
        let response = response.await;
        counted.note(&response);
        response.unwrap_or_else(|status| wire::refusal(encoding, &status))
    }

    /// Answers a call that has no user.
    async fn refuse(
        &self,
        method: Method,
        encoding: Encoding,
        body: RequestBody,
        status: Status,
    ) -> Response<Body> {
        self.shared.metrics.count(method, status.code());
        // Further calls are answered at once, so that a stranger cannot make many wait.
        let Ok(place) = self.slow_refusals.clone().try_acquire_owned() else {
            return wire::refusal(encoding, &status);
        };
        let is_for_login = matches!(
            Error::of(&status),
            Some(Error::InvalidAuthToken | Error::UserEmpty)
        );
        if method != Method::Watch || !is_for_login {
            skip(body).await;
            return wire::refusal(encoding, &status);
        }
        let requests = Incoming::new(body, encoding, self.before_login.clone());
        let (mut sink, response) = wire::stream(encoding, self.before_login.clone(), Kind::Request);
        response.filled_by(async move {
            let _place = place;
            let ended = watch::refuse_all(encoding, requests, &mut sink, &status).await;
            sink.end(ended).await;
        })
    }

    /// Whether the caller has rights. A web page can point its own name at loopback, and then read
    /// without an `Origin`.
    fn is_known(&self, headers: &HeaderMap) -> bool {
        let host = text_of(headers, header::HOST).parse::<Authority>();
        let is_local = |host: &str| {
            host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        };
        self.peer.is_known() && (self.peer.is_tls || host.ok().is_none_or(|it| is_local(it.host())))
    }

    fn call(
        &self,
        user: Arc<User>,
        encoding: Encoding,
        headers: &HeaderMap,
        charge: Arc<Mutex<Charge>>,
    ) -> Call {
        let leader = match encoding {
            Encoding::Protobuf => HAS_LEADER,
            Encoding::Json => JSON_HAS_LEADER,
        };
        let timeout = parse_timeout(text_of(headers, TIMEOUT));
        Call {
            shared: self.shared.clone(),
            holder: self.bounds.holder.clone(),
            charge,
            user,
            encoding,
            deadline: timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
            needs_leader: text_of(headers, leader) == "true",
        }
    }

    async fn run(&self, method: Method, call: Call, incoming: Incoming) -> Response<Body> {
        let encoding = call.encoding;
        let mut counted = Counted::new(&self.shared, method);
        if method.answers_with_stream() {
            let kind = call.charge.lock().kind();
            let (mut sink, response) = wire::stream(encoding, self.bounds.clone(), kind);
            return response.filled_by(async move {
                let holder = sink.holder.clone();
                let ended = {
                    let streamed = pin!(dispatch::stream(method, &call, incoming, &mut sink));
                    call.until_stopped(call.guard(wire::unless_ended(&holder, streamed)))
                        .await
                };
                counted.note(&ended);
                sink.end(ended).await;
            });
        }
        let response = async {
            // Passed by value, the work would be twice in the state of the call.
            let work = pin!(dispatch::unary(method, &call, incoming));
            let answer = call.guard(work).await?;
            wire::unary(answer, &self.bounds)
        };
        let response = response.await;
        counted.note(&response);
        response.unwrap_or_else(|status| wire::refusal(encoding, &status))
    }
}

/// Counts a call when it ends, also if its client cancels it.
struct Counted {
    shared: Arc<Shared>,
    method: Method,
    code: Code,
}

impl Counted {
    fn new(shared: &Arc<Shared>, method: Method) -> Counted {
        Counted {
            shared: shared.clone(),
            method,
            code: Code::Cancelled,
        }
    }

    fn note<T>(&mut self, ended: &Result<T, Status>) {
        self.code = ended.as_ref().map_or_else(Status::code, |_| Code::Ok);
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.shared.metrics.count(self.method, self.code);
    }
}

/// Reads the body of a refused request for a moment. An answer that comes before its end resets the
/// stream, and curl then shows that instead of the refusal.
async fn skip(mut body: RequestBody) {
    let all = async { while let Some(Ok(_)) = body.frame().await {} };
    // The body of a stream has no end.
    let _ = tokio::time::timeout(Duration::from_millis(100), all).await;
}

/// The token of a call. The gateway of etcd passes headers on as metadata.
fn token(encoding: Encoding, headers: &HeaderMap) -> Option<&str> {
    let given = match encoding {
        Encoding::Protobuf => headers.get(TOKEN),
        Encoding::Json => [
            "grpc-metadata-token",
            "token",
            "grpc-metadata-authorization",
        ]
        .into_iter()
        .find_map(|name| headers.get(name)),
    };
    let given = given.or_else(|| headers.get(header::AUTHORIZATION))?;
    // What is no text is a wrong token, not a missing one.
    let text = given.to_str().unwrap_or("?");
    let token = match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
        // It is meant for a proxy.
        Some((scheme, _)) if scheme.eq_ignore_ascii_case("basic") => return None,
        _ => text,
    };
    Some(token).filter(|token| !token.is_empty())
}

fn method_of(path: &str, headers: &HeaderMap) -> (Encoding, Option<Method>) {
    if text_of(headers, header::CONTENT_TYPE).starts_with("application/grpc") {
        (Encoding::Protobuf, Method::of_path(path))
    } else {
        (Encoding::Json, Method::of_route(path))
    }
}

fn text_of(headers: &HeaderMap, name: HeaderName) -> &str {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

fn unknown_call(path: &str) -> Status {
    let (service, name) = path.rsplit_once('/').unwrap_or_default();
    let service = service.trim_start_matches('/');
    let is_its = |method: &Method| method.path()[1..].split('/').next() == Some(service);
    Status::unimplemented(match Method::ALL.iter().any(is_its) {
        true => format!("unknown method {name} for service {service}"),
        false => format!("unknown service {service}"),
    })
}

/// Reads the header `grpc-timeout`: up to eight digits and a unit.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let amount = u64::from(digits.parse::<u32>().ok()?);
    match unit {
        "H" => Some(Duration::from_secs(amount * 3_600)),
        "M" => Some(Duration::from_secs(amount * 60)),
        "S" => Some(Duration::from_secs(amount)),
        "m" => Some(Duration::from_millis(amount)),
        "u" => Some(Duration::from_micros(amount)),
        "n" => Some(Duration::from_nanos(amount)),
        _ => None,
    }
}
