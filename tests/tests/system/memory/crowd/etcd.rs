//! The requests of crowds that use the etcd API, over gRPC or the JSON gateway.

use bytes::{BufMut as _, Bytes};
use kvd_etcd_proto::json::{self, Json};
use kvd_etcd_proto::{
    Empty, LeaseGrantRequest, Method, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest, WatchRequest,
};
use prost::Message;

use super::stream::Pieces;
use super::{ALL, Api, Job, LEASE_SECONDS, Shared, web};

/// The first key behind those that begin with `ALL`.
const END: &str = "k0";

pub(super) fn gateway_request(shared: &Shared) -> Pieces {
    let route = match shared.crowd.job {
        Job::Idle | Job::Get | Job::List | Job::Export => "kv/range",
        Job::Watch => "watch",
        Job::Overwrite | Job::Add => return gateway_put(shared),
        Job::Txn => "kv/txn",
        Job::Lease => "lease/grant",
        Job::Backup => "maintenance/snapshot",
    };
    web::framed(&format!("POST /v3/{route}"), "", vec![call(shared).1])
}

/// The value is valid Base64 as it is, which saves encoding it.
fn gateway_put(shared: &Shared) -> Pieces {
    let mut opening = json::encode(&put(shared.key(), Bytes::new()));
    opening.pop();
    opening.extend(br#","value":""#);
    let body = vec![opening.into(), shared.value.clone(), r#""}"#.into()];
    web::framed("POST /v3/kv/put", "", body)
}

/// The method and the body of a call.
pub(super) fn call(shared: &Shared) -> (Method, Bytes) {
    let (api, key) = (shared.crowd.api, shared.key());
    match shared.crowd.job {
        Job::Idle | Job::Get => (Method::Range, encode(api, &range(&key, ""))),
        Job::List => (Method::Range, encode(api, &range(ALL, END))),
        Job::Export => (Method::RangeStream, encode(api, &range(ALL, END))),
        Job::Watch => (Method::Watch, encode(api, &watch())),
        Job::Overwrite | Job::Add => (Method::Put, encode(api, &put(key, shared.value.clone()))),
        Job::Txn => (Method::Txn, encode(api, &transaction(&key))),
        Job::Backup => (Method::Snapshot, encode(api, &Empty::default())),
        Job::Lease => {
            let grant = LeaseGrantRequest {
                ttl: LEASE_SECONDS.into(),
                id: 0,
            };
            (Method::LeaseGrant, encode(api, &grant))
        }
    }
}

fn encode(api: Api, message: &(impl Message + Json)) -> Bytes {
    if api == Api::Gateway {
        return json::encode(message).into();
    }
    let mut frame = vec![0];
    frame.put_u32(message.encoded_len() as u32);
    message.encode(&mut frame).expect("a vector grows");
    frame.into()
}

fn range(key: &str, end: &'static str) -> RangeRequest {
    RangeRequest {
        key: key.to_owned().into(),
        range_end: end.into(),
        ..RangeRequest::default()
    }
}

fn put(key: String, value: Bytes) -> PutRequest {
    PutRequest {
        key: key.into(),
        value,
        prev_kv: true,
        ..PutRequest::default()
    }
}

fn watch() -> WatchRequest {
    let create = WatchCreateRequest {
        key: ALL.into(),
        range_end: END.into(),
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    WatchRequest {
        create_request: Some(create),
        ..WatchRequest::default()
    }
}

fn transaction(key: &str) -> TxnRequest {
    let read = RequestOp {
        request_range: Some(range(key, "").into()),
        ..RequestOp::default()
    };
    let write = RequestOp {
        request_put: Some(put(format!("{ALL}job"), "1".into()).into()),
        ..RequestOp::default()
    };
    TxnRequest {
        success: vec![read, write],
        ..TxnRequest::default()
    }
}
