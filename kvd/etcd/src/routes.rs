//! Sorts the requests of a connection into gRPC, the JSON gateway and probes.

mod charges;
mod screen;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use http::uri::Authority;
use http::{HeaderMap, HeaderName, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use hyper::body::Incoming as RequestBody;
use kvd_account::{Charge, Holder, Kind};
use kvd_etcd_proto::{Error, Method};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::call::{Call, User};
use crate::caller::{Caller, Peer, no_room};
use crate::phase::Phase;
use crate::repetition::{Repetition, asks_for_login, passing};
use crate::service::{auth, watch};
use crate::shared::Shared;
use crate::wire::{self, Answer, Body, Bounds, Encoding, Incoming, Windows};
use crate::{dispatch, probes};

// A lookup by text would parse the name in each call.
const TOKEN: HeaderName = HeaderName::from_static("token");
const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");
const JSON_HAS_LEADER: HeaderName = HeaderName::from_static("grpc-metadata-hasleader");

/// What the requests of one connection share.
pub(crate) struct Routes {
    pub(crate) shared: Arc<Shared>,
    pub(crate) peer: Arc<Peer>,
    pub(crate) windows: Windows,
    bounds: Arc<Bounds>,
    before_login: Arc<Bounds>,
}

impl Routes {
    pub(crate) fn new(shared: Arc<Shared>, caller: Caller) -> Routes {
        let peer = Arc::new(Peer::new(shared.clone(), caller));
        let holder = &peer.holder.clone();
        let windows = Windows::new(&*shared.node, peer.is_known());
        Routes {
            peer,
            windows,
            bounds: Arc::new(Bounds::new(&shared, windows, holder)),
            before_login: Arc::new(Bounds::before_login(&shared, windows, holder)),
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
        if let Some(refusal) = self.screen(&head, encoding, method.is_some()) {
            return refusal;
        }
        if method.is_some() && self.shared.node.standing().is_halted {
            let why =
                "this node has halted, because its cluster has two histories; ask another node";
            return wire::refusal(encoding, &Status::unavailable(why));
        }
        let Some(method) = method else {
            return match encoding {
                Encoding::Protobuf => wire::refusal(encoding, &unknown_call(path)),
                Encoding::Json => {
                    Box::pin(probes::respond(
                        &self.shared,
                        &head,
                        self.why_stranger(headers),
                    ))
                    .await
                }
            };
        };
        if head.method != http::Method::POST {
            return wire::wrong_method("POST");
        }
        if method == Method::Authenticate {
            return Box::pin(self.authenticate(encoding, body, waits_for_leader(headers))).await;
        }
        let user = match token(encoding, headers) {
            Some(token) => Box::pin(self.peer.bearer(token)).await,
            None if matches!(method, Method::MemberList | Method::AuthStatus) => {
                self.peer.user_or_stranger()
            }
            None => self.peer.user(),
        };
        match user.and_then(|it| self.peer.by_profile(method, it)) {
            Ok(user) => {
                let Some(charge) = charges::of_method(method, charge, self.holder()) else {
                    return self.without_memory(&Request::from_parts(head, body));
                };
                let charge = Arc::new(Mutex::new(charge));
                let bounds = if user.is_stranger() {
                    &self.before_login
                } else {
                    &self.bounds
                };
                let incoming =
                    Incoming::new(body, encoding, bounds.clone()).charged_to(charge.clone());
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
        self.holder().account().note_turned_away();
        let status = match method {
            Some(Method::Watch | Method::Authenticate) => passing(Error::TooManyRequests.into()),
            _ => Error::TooManyRequests.into(),
        };
        if let Some(method) = method {
            self.shared.metrics.count(method, status.code());
        }
        wire::refusal(encoding, &status)
    }

    async fn authenticate(
        &self,
        encoding: Encoding,
        body: RequestBody,
        waits_for_leader: bool,
    ) -> Response<Body> {
        let mut counted = Counted::new(&self.shared, Method::Authenticate);
        let response = async {
            let request = Incoming::new(body, encoding, self.before_login.clone());
            let answer =
                auth::authenticate(&self.shared, &self.peer, request, waits_for_leader).await?;
            wire::unary(
                Answer::new(encoding, &answer),
                &self.bounds,
                Repetition::Harmless,
            )
        };
        let response = self.shared.until(Phase::Stopped, response).await;
        let response =
            response.map_err(|status| Repetition::Harmless.status(encoding, passing(status)));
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
        if let Some(trail) = self
            .peer
            .trail
            .as_ref()
            .filter(|_| status.code() != Code::Unavailable)
        {
            trail.refused(None, status.message());
        }
        if self.peer.lacks_certificate() {
            let why = "it has no client certificate; etcd.allow_without_cert serves such callers";
            self.shared.node.note_refusal(self.peer.from, why);
        }
        let is_in_stream = method == Method::Watch && asks_for_login(&status);
        let slot = match self.peer.admit_unproven() {
            Ok(place) => place,
            Err(busy) => {
                return wire::refusal(encoding, if is_in_stream { &busy } else { &status });
            }
        };
        if !is_in_stream {
            skip(body).await;
            return wire::refusal(encoding, &status);
        }
        let shared = self.shared.clone();
        let requests = Incoming::new(body, encoding, self.before_login.clone());
        let (mut sink, response) = wire::stream(encoding, self.before_login.clone(), Kind::Request);
        response.filled_by(async move {
            let _slot = slot;
            let refusing = watch::refuse_all(encoding, requests, &mut sink, &status);
            let ended = shared.until(Phase::Closing, refusing).await;
            sink.end(ended).await;
        })
    }

    /// Why the caller has no rights. A web page can point its own name at loopback, and then read
    /// without an `Origin`.
    fn why_stranger(&self, headers: &HeaderMap) -> Option<&'static str> {
        let host = text_of(headers, header::HOST).parse::<Authority>();
        let is_local = |host: &str| {
            host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        };
        if !self.peer.is_known() {
            return Some("a client certificate is needed\n");
        }
        let is_foreign = !self.peer.takes_any_host && host.is_ok_and(|it| !is_local(it.host()));
        is_foreign.then_some("the Host header names another machine; send localhost, or set etcd.allow_without_tls\n")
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
            trail: self.peer.trail.clone(),
            encoding,
            deadline: timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
            needs_leader: text_of(headers, leader) == "true",
            may_have_written: Arc::default(),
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
                let is_endless = last_phase(method) == Phase::Closing;
                let ended = {
                    let streamed = pin!(dispatch::stream(method, &call, incoming, &mut sink));
                    let guarded = call.guard(wire::unless_ended(&holder, streamed));
                    tokio::select! {
                        biased;
                        ended = call.shared.until(last_phase(method), guarded) => ended,
                        status = call.denial_of_token() => Err(status),
                        why = call.holder.dismissed(), if is_endless => Err(no_room(&why.to_string())),
                    }
                };
                // Only a watch with `hasleader` ends with the error `no leader`.
                let is_told = call.needs_leader && *call.shared.is_cut_off.borrow();
                let ended = if method == Method::Watch && !is_told {
                    ended.map_err(passing)
                } else {
                    ended
                };
                counted.note(&ended);
                sink.end(ended).await;
            });
        }
        let response = async {
            // Passed by value, the work would be twice in the state of the call.
            let work = pin!(dispatch::unary(method, &call, incoming));
            let answer = call.guard(work).await;
            let repetition = repetition_of(method, &call);
            let answer = answer.map_err(|status| repetition.status(encoding, status))?;
            wire::unary(answer, &self.bounds, repetition)
        };
        let response = response.await;
        counted.note(&response);
        response.unwrap_or_else(|status| wire::refusal(encoding, &status))
    }
}

/// A participant that comes again keeps its place in the queue.
fn repetition_of(method: Method, call: &Call) -> Repetition {
    if call.may_have_written.load(Relaxed) && !matches!(method, Method::Lock | Method::Campaign) {
        Repetition::Harmful
    } else {
        Repetition::Harmless
    }
}

/// The phase of a stop at which a stream ends.
fn last_phase(method: Method) -> Phase {
    match method {
        Method::RangeStream | Method::Snapshot => Phase::Stopped,
        _ => Phase::Closing,
    }
}

/// jetcd takes every failed login as final. Other clients do better to try another node.
fn waits_for_leader(headers: &HeaderMap) -> bool {
    text_of(headers, header::USER_AGENT).contains("grpc-java")
}

/// Counts a call when it ends, also if its client cancels it.
struct Counted {
    shared: Arc<Shared>,
    method: Method,
    code: Code,
    began: Instant,
}

impl Counted {
    fn new(shared: &Arc<Shared>, method: Method) -> Counted {
        shared.metrics.begin(method);
        Counted {
            began: Instant::now(),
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
        self.shared
            .metrics
            .end(self.method, self.code, self.began.elapsed());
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
    Status::unimplemented(if Method::ALL.iter().any(is_its) {
        format!("unknown method {name} for service {service}")
    } else {
        format!("unknown service {service}")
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
