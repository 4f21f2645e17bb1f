//! Sorts the requests of a connection into gRPC, the JSON gateway and probes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::uri::Authority;
use http::{HeaderMap, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use kvd_etcd_proto::Method;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::call::{Call, User};
use crate::shared::Shared;
use crate::wire::{self, Body, Bounds, Encoding, Incoming};
use crate::{dispatch, probes};

/// What the requests of one connection share.
pub(crate) struct Routes {
    pub(crate) shared: Arc<Shared>,
    pub(crate) bounds: Arc<Bounds>,
    /// The user, or why there is none.
    pub(crate) user: Result<Arc<User>, Status>,
    pub(crate) is_tls: bool,
}

impl Routes {
    pub(crate) async fn respond(&self, request: Request<hyper::body::Incoming>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let (path, headers) = (head.uri.path(), &head.headers);
        // Any web page can make a browser send requests to loopback, or with its certificate.
        if headers.contains_key(header::ORIGIN) {
            return wire::text(StatusCode::FORBIDDEN, "requests of web pages are refused\n");
        }
        let is_grpc = text_of(headers, "content-type").starts_with("application/grpc");
        let (encoding, method) = match is_grpc {
            true => (Encoding::Protobuf, Method::of_path(path)),
            false => (Encoding::Json, Method::of_route(path)),
        };
        let Some(method) = method else {
            return match is_grpc {
                true => wire::refusal(encoding, &unknown_call(path)),
                false => probes::respond(&self.shared, &head, self.is_known(headers)).await,
            };
        };
        if head.method != http::Method::POST {
            return wire::wrong_method("POST");
        }
        match self.call(encoding, headers) {
            Ok(call) => {
                let incoming = Incoming::new(body, encoding, self.bounds.clone());
                self.run(method, call, incoming).await
            }
            Err(status) => {
                skip(body).await;
                wire::refusal(encoding, &status)
            }
        }
    }

    /// Whether the caller has rights. A web page can point its own name at loopback, and then read
    /// without an `Origin`.
    fn is_known(&self, headers: &HeaderMap) -> bool {
        let host = text_of(headers, "host").parse::<Authority>();
        let is_local = |host: &str| {
            host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        };
        self.user.is_ok() && (self.is_tls || host.ok().is_none_or(|it| is_local(it.host())))
    }

    fn call(&self, encoding: Encoding, headers: &HeaderMap) -> Result<Call, Status> {
        let leader = match encoding {
            Encoding::Protobuf => "hasleader",
            Encoding::Json => "grpc-metadata-hasleader",
        };
        let timeout = parse_timeout(text_of(headers, "grpc-timeout"));
        Ok(Call {
            shared: self.shared.clone(),
            user: self.user.clone()?,
            encoding,
            deadline: timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
            needs_leader: text_of(headers, leader) == "true",
        })
    }

    async fn run(&self, method: Method, call: Call, incoming: Incoming) -> Response<Body> {
        let encoding = call.encoding;
        let mut counted = Counted::new(&call, method);
        if method.answers_with_stream() {
            let (mut sink, response) = wire::stream(encoding, self.bounds.clone());
            return response.filled_by(async move {
                let streamed = dispatch::stream(method, &call, incoming, &mut sink);
                let ended = call.until_stopped(call.guard(streamed)).await;
                counted.note(&ended);
                sink.end(ended).await;
            });
        }
        let response = async {
            let answer = call.guard(dispatch::unary(method, &call, incoming)).await?;
            wire::unary(answer, &self.bounds).await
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
    fn new(call: &Call, method: Method) -> Counted {
        Counted {
            shared: call.shared.clone(),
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
async fn skip(mut body: hyper::body::Incoming) {
    let all = async { while let Some(Ok(_)) = body.frame().await {} };
    // The body of a stream has no end.
    let _ = tokio::time::timeout(Duration::from_millis(100), all).await;
}

fn text_of<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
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
