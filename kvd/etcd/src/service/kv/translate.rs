//! Checks requests as etcd does, and turns them into nested transactions.

use bytes::Bytes;
use kvd_api::command::CmpOp;
use kvd_api::nested::{Action, Comparison, Field, LONG_PARTS_MAX, NestedTxn};
use kvd_api::span::Span;
use kvd_etcd_proto::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Error, PutRequest, RangeRequest,
    RequestOp, SortOrder, SortTarget, TxnRequest,
};
use tonic::Status;

use crate::service::keys;

/// A step of a transaction.
pub(super) enum Step<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    Delete(&'a DeleteRangeRequest),
    Txn(&'a TxnRequest),
}

impl Step<'_> {
    pub(super) fn of(op: &RequestOp) -> Result<Step<'_>, Error> {
        let range = op.request_range.as_deref().map(Step::Range);
        let put = op.request_put.as_deref().map(Step::Put);
        let delete = op.request_delete_range.as_deref().map(Step::Delete);
        let txn = op.request_txn.as_deref().map(Step::Txn);
        // That is etcd's answer to an empty step.
        txn.or(delete).or(put).or(range).ok_or(Error::KeyNotFound)
    }
}

/// `ops_max`: the longest list. A nested transaction gets what the lists around it have left.
pub(super) fn txn(request: &TxnRequest, ops_max: usize) -> Result<NestedTxn, Status> {
    let mut parts = 0;
    let txn = level(request, ops_max, &mut parts)?;
    match txn.written_twice() {
        Some(_) => Err(Error::DuplicateKey.into()),
        None => Ok(txn),
    }
}

fn level(request: &TxnRequest, ops_max: usize, parts: &mut usize) -> Result<NestedTxn, Status> {
    let lengths = [
        request.compare.len(),
        request.success.len(),
        request.failure.len(),
    ];
    let longest = lengths.into_iter().max().unwrap_or(0);
    *parts += lengths.into_iter().sum::<usize>();
    if longest > ops_max || *parts > LONG_PARTS_MAX {
        return Err(Error::TooManyOps.into());
    }
    let when = request.compare.iter().map(comparison);
    let when = when.collect::<Result<_, _>>()?;
    let mut branch = |ops: &[RequestOp]| -> Result<Vec<Action>, Status> {
        let action = |op| match Step::of(op)? {
            Step::Range(request) => Ok(read(request)?),
            Step::Put(request) => Ok(put(request)?),
            Step::Delete(request) => Ok(delete(request)?),
            Step::Txn(request) => level(request, ops_max - longest, parts).map(Action::Txn),
        };
        ops.iter().map(action).collect()
    };
    Ok(NestedTxn::new(
        when,
        branch(&request.success)?,
        branch(&request.failure)?,
    ))
}

fn comparison(compare: &Compare) -> Result<Comparison, Status> {
    let span = span(&compare.key, &compare.range_end)?;
    let unknown = |what| Status::invalid_argument(format!("kvd: unknown {what} of a comparison"));
    let op = match CompareResult::of(compare.result).ok_or_else(|| unknown("result"))? {
        CompareResult::Equal => CmpOp::Equal,
        CompareResult::Greater => CmpOp::Greater,
        CompareResult::Less => CmpOp::Less,
        CompareResult::NotEqual => CmpOp::NotEqual,
    };
    let field = match CompareTarget::of(compare.target).ok_or_else(|| unknown("target"))? {
        CompareTarget::Version => Field::Version(compare.version),
        CompareTarget::Create => Field::CreateRevision(compare.create_revision),
        CompareTarget::Mod => Field::ModRevision(compare.mod_revision),
        CompareTarget::Value => Field::Value(compare.value.clone()),
        CompareTarget::Lease => Field::Lease(compare.lease),
    };
    Ok(Comparison { span, op, field })
}

pub(super) fn put(request: &PutRequest) -> Result<Action, Error> {
    if request.key.is_empty() {
        return Err(Error::EmptyKey);
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(Error::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(Error::LeaseProvided);
    }
    Ok(Action::Put {
        key: request.key.clone(),
        value: (!request.ignore_value).then(|| request.value.clone()),
        lease: (!request.ignore_lease).then_some(request.lease.cast_unsigned()),
        want_previous: request.prev_kv,
    })
}

pub(super) fn delete(request: &DeleteRangeRequest) -> Result<Action, Error> {
    Ok(Action::Delete {
        span: span(&request.key, &request.range_end)?,
        want_previous: request.prev_kv,
    })
}

fn read(request: &RangeRequest) -> Result<Action, Error> {
    Ok(Action::Read {
        span: range(request)?,
        revision: keys::revision(request.revision),
    })
}

/// Checks a range, and returns its keys.
pub(super) fn range(request: &RangeRequest) -> Result<Span, Error> {
    let span = span(&request.key, &request.range_end)?;
    let order = SortOrder::of(request.sort_order).zip(SortTarget::of(request.sort_target));
    order.map(|_| span).ok_or(Error::InvalidSortOption)
}

fn span(key: &Bytes, range_end: &Bytes) -> Result<Span, Error> {
    if key.is_empty() {
        Err(Error::EmptyKey)
    } else {
        Ok(keys::span(key.clone(), range_end.clone()))
    }
}

/// Whether a transaction may be answered from the node's own state: it has steps, and all of them
/// are ranges that allow it.
pub(super) fn is_serializable(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure).peekable();
    let allows = |op| matches!(Step::of(op), Ok(Step::Range(range)) if range.serializable);
    ops.peek().is_some() && ops.all(allows)
}
