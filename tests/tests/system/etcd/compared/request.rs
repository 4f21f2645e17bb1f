//! The requests that have one answer.

use kvd_etcd_proto::json::{Json, encode};
use kvd_etcd_proto::{
    CompactionRequest, DeleteRangeRequest, Empty, LeaseGrantRequest, LeaseId,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use serde_json::Value;

#[derive(Clone, Debug)]
pub(super) enum Request {
    Range(RangeRequest),
    Put(PutRequest),
    Delete(DeleteRangeRequest),
    Txn(TxnRequest),
    Compact(CompactionRequest),
    Grant(LeaseGrantRequest),
    Revoke(LeaseId),
    KeepAlive(LeaseId),
    TimeToLive(LeaseTimeToLiveRequest),
    Leases,
}

impl Request {
    /// The path in the JSON gateway, after `/v3/`.
    pub(super) fn route(&self) -> &'static str {
        match self {
            Request::Range(_) => "kv/range",
            Request::Put(_) => "kv/put",
            Request::Delete(_) => "kv/deleterange",
            Request::Txn(_) => "kv/txn",
            Request::Compact(_) => "kv/compaction",
            Request::Grant(_) => "lease/grant",
            Request::Revoke(_) => "lease/revoke",
            Request::KeepAlive(_) => "lease/keepalive",
            Request::TimeToLive(_) => "lease/timetolive",
            Request::Leases => "lease/leases",
        }
    }

    pub(super) fn json(&self) -> Vec<u8> {
        match self {
            Request::Range(it) => encode(it),
            Request::Put(it) => encode(it),
            Request::Delete(it) => encode(it),
            Request::Txn(it) => encode(it),
            Request::Compact(it) => encode(it),
            Request::Grant(it) => encode(it),
            Request::Revoke(it) | Request::KeepAlive(it) => encode(it),
            Request::TimeToLive(it) => encode(it),
            Request::Leases => encode(&Empty {}),
        }
    }

    pub(super) fn may_write(&self) -> bool {
        match self {
            Request::Txn(txn) => all_steps(txn)
                .iter()
                .any(|step| step.request_put.is_some() || step.request_delete_range.is_some()),
            Request::Range(_) | Request::KeepAlive(_) => false,
            Request::TimeToLive(_) | Request::Leases => false,
            _ => true,
        }
    }

    /// Whether a member of an etcd cluster answers from its own state, which may lag.
    pub(super) fn may_lag(&self) -> bool {
        let is_serializable = |step: &RequestOp| {
            let range = step.request_range.as_ref();
            range.is_some_and(|range| range.serializable)
        };
        match self {
            Request::Range(range) => range.serializable,
            Request::Txn(txn) => txn.success.iter().chain(&txn.failure).all(is_serializable),
            _ => !self.may_write(),
        }
    }
}

/// The steps of both branches, with those of nested transactions.
pub(super) fn all_steps(txn: &TxnRequest) -> Vec<&RequestOp> {
    let mut steps = Vec::new();
    for step in txn.success.iter().chain(&txn.failure) {
        steps.push(step);
        steps.extend(step.request_txn.iter().flat_map(|inner| all_steps(inner)));
    }
    steps
}

/// A message in the form that the gateway gives it.
pub(super) fn to_value(message: &impl Json) -> Value {
    serde_json::from_slice(&encode(message)).expect("messages are written as JSON")
}

/// A 64-bit number of such a message.
pub(super) fn number(field: &Value) -> i64 {
    let text = field.as_str();
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// A list of such a message.
pub(super) fn list(field: &Value) -> &[Value] {
    field.as_array().map_or(&[], Vec::as_slice)
}
