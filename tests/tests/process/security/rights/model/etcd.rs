//! The acts as calls of the etcd API, over gRPC and the JSON gateway.

use std::collections::BTreeMap;
use std::fmt::Debug;

use futures_util::{StreamExt as _, stream};
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::{Code, Status};
use kvd_etcd_proto::json::{self, Json};
use kvd_etcd_proto::{
    CompactionRequest, Compare, DeleteRangeRequest, DeleteRangeResponse, Empty, Error,
    HeaderResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseKeepAliveResponse,
    LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Method, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
    WatchCreateRequest, WatchRequest, WatchResponse,
};
use kvd_tests::{etcd_client, http_request};
use prost::Message;

use super::Answer;
use super::acts::{Act, Key, Range, value_of};
use super::rules::Caller;
use super::world::{Way, World};

/// They stay open, so a change of the rights must reach connections that were made before it.
pub(super) type Clients = BTreeMap<(Caller, usize), Client>;

/// One caller at one node.
struct Door<'a> {
    world: &'a World,
    client: Client,
    way: Way,
    caller: Caller,
    node: usize,
}

pub(super) async fn ask(
    world: &mut World,
    (way, caller): (Way, Caller),
    node: usize,
    act: &Act,
    (lease, revision): (u64, u64),
) -> Option<Answer> {
    let client = connect(world, caller, node);
    let door = Door {
        world,
        client,
        way,
        caller,
        node,
    };
    let (id, revision) = (lease.cast_signed(), revision.cast_signed());
    Some(match *act {
        Act::Get(keys) => {
            door.range(RangeRequest {
                serializable: true,
                ..range(keys)
            })
            .await
        }
        Act::Count(keys) => {
            door.range(RangeRequest {
                count_only: true,
                ..range(keys)
            })
            .await
        }
        Act::Past(keys) => {
            door.range(RangeRequest {
                revision,
                ..range(keys)
            })
            .await
        }
        Act::Watch(keys) if way == Way::Grpc => answer(door.watch(keys, revision).await),
        Act::Put { key, previous } => {
            door.put(PutRequest {
                prev_kv: previous,
                ..put(key)
            })
            .await
        }
        Act::Attach(key) => {
            door.put(PutRequest {
                lease: id,
                ..put(key)
            })
            .await
        }
        Act::Delete { range, previous } => {
            let (key, range_end) = range.ends();
            let request = DeleteRangeRequest {
                key,
                range_end,
                prev_kv: previous,
            };
            door.call::<DeleteRangeResponse>(Method::DeleteRange, "kv/deleterange", request)
                .await
        }
        Act::Txn {
            compared,
            put,
            read,
        } => {
            door.call::<TxnResponse>(Method::Txn, "kv/txn", nested(compared, put, read))
                .await
        }
        Act::Grant => {
            let request = LeaseGrantRequest { ttl: 2, id: 0 };
            door.call::<LeaseGrantResponse>(Method::LeaseGrant, "lease/grant", request)
                .await
        }
        Act::Renew if way == Way::Grpc => answer(door.renew(id).await),
        Act::Revoke => {
            door.call::<HeaderResponse>(Method::LeaseRevoke, "lease/revoke", LeaseId { id })
                .await
        }
        Act::SeeLease => {
            let request = LeaseTimeToLiveRequest { id, keys: true };
            door.call::<LeaseTimeToLiveResponse>(
                Method::LeaseTimeToLive,
                "lease/timetolive",
                request,
            )
            .await
        }
        Act::ListLeases => {
            door.call::<LeaseLeasesResponse>(Method::LeaseLeases, "lease/leases", Empty {})
                .await
        }
        Act::Compact => {
            let request = CompactionRequest {
                revision: i64::MAX,
                physical: false,
            };
            door.call::<HeaderResponse>(Method::Compact, "kv/compaction", request)
                .await
        }
        _ => return None,
    })
}

fn connect(world: &mut World, caller: Caller, node: usize) -> Client {
    let (files, address) = (world.files_of(caller), world.cluster.nodes[node].etcd());
    let scheme = if files.is_some() { "https" } else { "http" };
    let new = || etcd_client(&format!("{scheme}://{address}"), files.as_ref());
    let client = world
        .etcd_clients
        .entry((caller, node))
        .or_insert_with(new)
        .clone();
    match caller {
        Caller::Tom => client.with("token", world.token.parse().expect("ASCII")),
        _ => client,
    }
}

impl Door<'_> {
    async fn range(&self, request: RangeRequest) -> Answer {
        self.call::<RangeResponse>(Method::Range, "kv/range", request)
            .await
    }

    async fn put(&self, request: PutRequest) -> Answer {
        self.call::<PutResponse>(Method::Put, "kv/put", request)
            .await
    }

    async fn call<A>(
        &self,
        method: Method,
        route: &str,
        request: impl Message + Json + 'static,
    ) -> Answer
    where
        A: Message + Json + Default + Debug + 'static,
    {
        if self.way == Way::Grpc {
            return answer(self.client.call::<A>(method, request).await);
        }
        let token = (self.caller == Caller::Tom).then_some(("Authorization", &*self.world.token));
        let (to, path) = (
            self.world.cluster.nodes[self.node].etcd(),
            format!("/v3/{route}"),
        );
        let sent = http_request(to, "POST", &path, token.as_slice(), &json::encode(&request));
        let sent = sent.expect("an answer");
        answer(match sent.code {
            200 => Ok(json::decode::<A>(&sent.body).expect("the message")),
            _ => {
                let error = sent.json();
                let code = error["code"]
                    .as_i64()
                    .and_then(|code| i32::try_from(code).ok());
                Err(Status::new(
                    code.expect("a code").into(),
                    error["message"].as_str().unwrap_or_default(),
                ))
            }
        })
    }

    /// The first events. The last revision has written every key.
    async fn watch(&self, keys: Range, start_revision: i64) -> Result<WatchResponse, Status> {
        let (key, range_end) = keys.ends();
        let watcher = WatchCreateRequest {
            key,
            range_end,
            start_revision,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest {
            create_request: Some(watcher),
            ..WatchRequest::default()
        };
        let requests = stream::iter([request]).chain(stream::pending());
        let mut answers = self.client.stream(Method::Watch, requests).await?;
        loop {
            let answer: WatchResponse = answers.message().await?.expect("an answer");
            if answer.canceled {
                return Err(Status::permission_denied(answer.cancel_reason));
            } else if !answer.events.is_empty() {
                return Ok(answer);
            }
        }
    }

    async fn renew(&self, id: i64) -> Result<Option<LeaseKeepAliveResponse>, Status> {
        let answers = self
            .client
            .stream(Method::LeaseKeepAlive, stream::iter([LeaseId { id }]));
        answers.await?.message().await
    }
}

/// Only a compaction may fail for another reason than rights. A revoked client may lose its
/// connection.
fn answer(outcome: Result<impl Debug, Status>) -> Answer {
    let is_other = |status: &Status| {
        status.code() == Code::OutOfRange && status.message() == Error::FutureRevision.text()
    };
    Answer {
        is_refused: outcome.as_ref().is_err_and(|status| !is_other(status)),
        text: format!("{outcome:?}"),
    }
}

fn range(keys: Range) -> RangeRequest {
    let (key, range_end) = keys.ends();
    RangeRequest {
        key,
        range_end,
        ..RangeRequest::default()
    }
}

fn put(key: Key) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value_of(key).into(),
        ..PutRequest::default()
    }
}

/// A transaction inside another one. It compares whether the version of a key is 0.
fn nested(compared: Key, key: Key, read: Range) -> TxnRequest {
    let inner = TxnRequest {
        compare: vec![Compare {
            key: compared.into(),
            ..Compare::default()
        }],
        success: vec![RequestOp {
            request_range: Some(range(read).into()),
            ..RequestOp::default()
        }],
        failure: vec![RequestOp {
            request_put: Some(put(key).into()),
            ..RequestOp::default()
        }],
    };
    TxnRequest {
        success: vec![RequestOp {
            request_txn: Some(inner.into()),
            ..RequestOp::default()
        }],
        ..TxnRequest::default()
    }
}
