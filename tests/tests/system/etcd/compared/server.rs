//! Calls one server. All answers come back as JSON, and errors as `code` and `message`.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};

use futures_util::stream;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::Status;
use kvd_etcd_proto::json::encode;
use kvd_etcd_proto::{
    DeleteRangeResponse, Empty, HeaderResponse, LeaseGrantResponse, LeaseId,
    LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseTimeToLiveResponse, Method, PutResponse,
    RangeResponse, TxnResponse, WatchRequest,
};
use kvd_tests::{PATIENCE, etcd_client, http_request};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::request::{Request, list, number, to_value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Grpc,
    Gateway,
}

pub(super) struct Server {
    address: SocketAddr,
    pub(super) client: Client,
}

impl Server {
    pub(super) fn new(address: SocketAddr) -> Server {
        let client = etcd_client(&format!("http://{address}"), None);
        Server { address, client }
    }

    pub(super) async fn ask(&self, way: Way, request: &Request) -> Value {
        match way {
            Way::Grpc => match timeout(PATIENCE, self.call(request.clone())).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(status)) => {
                    json!({"code": status.code() as i32, "message": status.message()})
                }
                Err(_) => json!({"message": "no answer"}),
            },
            Way::Gateway => {
                let (address, route, body) = (self.address, request.route(), request.json());
                blocking(move || post(address, route, &body)).await
            }
        }
    }

    /// The gateway's answer to the creation of a watcher, and its events up to a revision.
    pub(super) async fn watch_gateway(&self, request: &WatchRequest, last: i64) -> Value {
        let (address, body) = (self.address, encode(request));
        blocking(move || post_watch(address, &body, last)).await
    }

    async fn call(&self, request: Request) -> Result<Value, Status> {
        macro_rules! call {
            ($method:ident, $request:expr, $answer:ty) => {
                to_value(
                    &self
                        .client
                        .call::<$answer>(Method::$method, $request)
                        .await?,
                )
            };
        }
        Ok(match request {
            Request::Range(it) => call!(Range, it, RangeResponse),
            Request::Put(it) => call!(Put, it, PutResponse),
            Request::Delete(it) => call!(DeleteRange, it, DeleteRangeResponse),
            Request::Txn(it) => call!(Txn, it, TxnResponse),
            Request::Compact(it) => call!(Compact, it, HeaderResponse),
            Request::Grant(it) => call!(LeaseGrant, it, LeaseGrantResponse),
            Request::Revoke(it) => call!(LeaseRevoke, it, HeaderResponse),
            Request::TimeToLive(it) => call!(LeaseTimeToLive, it, LeaseTimeToLiveResponse),
            Request::Leases => call!(LeaseLeases, Empty {}, LeaseLeasesResponse),
            Request::KeepAlive(it) => self.keep_alive(it).await?,
        })
    }

    /// The answer is in `result`, as in the gateway.
    async fn keep_alive(&self, lease: LeaseId) -> Result<Value, Status> {
        let call = self
            .client
            .stream(Method::LeaseKeepAlive, stream::iter([lease]));
        let answer: Option<LeaseKeepAliveResponse> = call.await?.message().await?;
        Ok(json!({"result": to_value(&answer)}))
    }
}

async fn blocking(exchange: impl FnOnce() -> io::Result<Value> + Send + 'static) -> Value {
    let outcome = spawn_blocking(exchange).await.expect("no panic");
    outcome.unwrap_or_else(|error| json!({"message": error.to_string()}))
}

fn post(address: SocketAddr, route: &str, body: &[u8]) -> io::Result<Value> {
    let answer = http_request(address, "POST", &format!("/v3/{route}"), &[], body)?;
    let mut fields: serde_json::Map<String, Value> = serde_json::from_slice(&answer.body)?;
    fields.insert("HTTP status".to_owned(), answer.code.into());
    let content_type = answer.header("content-type");
    fields.insert("HTTP content type".to_owned(), content_type.into());
    Ok(fields.into())
}

fn post_watch(address: SocketAddr, body: &[u8], last: i64) -> io::Result<Value> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    // The body of an answer to HTTP/1.0 comes without chunks.
    let length = body.len();
    let head =
        format!("POST /v3/watch HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all(&[head.as_bytes(), body].concat())?;
    let mut lines = BufReader::new(stream).lines();
    while !lines.next().transpose()?.unwrap_or_default().is_empty() {}
    let mut next = || -> io::Result<Value> {
        let line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        Ok(serde_json::from_str(&line)?)
    };
    let mut answer = next()?;
    let mut events: Vec<Value> = Vec::new();
    let is_last = |event: &Value| number(&event["kv"]["mod_revision"]) >= last;
    while !events.last().is_some_and(is_last) {
        events.extend_from_slice(list(&next()?["result"]["events"]));
    }
    answer["events"] = events.into();
    Ok(answer)
}
