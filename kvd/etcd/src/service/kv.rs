//! The service `KV`.
//!
//! Every write but a [`plain`] put is a nested transaction. Its result says only which branches ran
//! and how many keys were deleted. Reads and previous values come from a view afterwards, see
//! [`report`].

mod plain;
mod range;
mod report;
mod translate;

use std::pin::pin;
use std::sync::Arc;

use kvd_account::TimeSlice;
use kvd_api::command::{Command, CommandResult, OpResult};
use kvd_api::etcd::EtcdChange;
use kvd_api::nested::{Action, NestedTxn};
use kvd_api::span::Span;
use kvd_etcd_proto::{
    CompactionRequest, DeleteRangeRequest, Error, PutRequest, RangeRequest, TxnRequest,
};
use kvd_store::view::View;
use prost::Message;
use tonic::Status;

use self::report::{Outcome, Report};
use crate::call::Call;
use crate::refusals;
use crate::to_the_end::ToTheEnd;
use crate::wire::{Answer, take_slot};

pub(crate) use range::range_stream;

/// Up to this many comparisons of single keys take no time to speak of.
const FEW_COMPARISONS: usize = 128;

pub(crate) async fn range(call: &Call, request: RangeRequest) -> Result<Answer, Status> {
    let view = range::select(call, &request).await?.view;
    let mut report = Report::new(call, Outcome::of_view(view, Vec::new()));
    call.walk(pin!(report.range(&request, true))).await
}

pub(crate) async fn put(call: &Call, request: PutRequest) -> Result<Answer, Status> {
    if request.encoded_len() <= call.shared.node.request_bytes_max()
        && let Some(revision) = plain::put(call, &request).await?
    {
        return Ok(call.done(revision));
    }
    // Boxed, so that its state does not make that of a plain put large.
    Box::pin(nested_put(call, request)).await
}

async fn nested_put(call: &Call, request: PutRequest) -> Result<Answer, Status> {
    let txn = NestedTxn::of(vec![translate::put(&request)?]);
    let outcome = write(call, txn, request.encoded_len()).await?;
    Report::new(call, outcome).put(&request, true).await
}

pub(crate) async fn delete(call: &Call, request: DeleteRangeRequest) -> Result<Answer, Status> {
    let txn = NestedTxn::of(vec![translate::delete(&request)?]);
    let outcome = write(call, txn, request.encoded_len()).await?;
    let mut report = Report::new(call, outcome);
    call.walk(pin!(report.delete(&request, true))).await
}

pub(crate) async fn txn(call: &Call, request: TxnRequest) -> Result<Answer, Status> {
    let txn = translate::txn(&request, call.shared.node.txn_ops_max())?;
    let outcome = if txn.writes() {
        write(call, txn, request.encoded_len()).await?
    } else {
        read(call, txn, translate::is_serializable(&request)).await?
    };
    let mut report = Report::new(call, outcome);
    call.walk(pin!(report.txn(&request, true))).await
}

/// Memory is freed in the background, so `physical` changes nothing.
pub(crate) async fn compact(call: &Call, request: CompactionRequest) -> Result<Answer, Status> {
    call.check_alarms(false)?;
    let revision = request.revision.try_into().map_err(|_| Error::Compacted)?;
    let result = call.change(EtcdChange::Compact { revision }.into()).await?;
    Ok(call.done(result.revision))
}

/// Runs a transaction that changes nothing on a view.
async fn read(call: &Call, txn: NestedTxn, is_local: bool) -> Result<Outcome, Status> {
    call.check_alarms(false)?;
    let view = call.view(is_local).await?;
    let command = Command::Nested(txn);
    call.authorize(&view, command.access())?;
    let Command::Nested(txn) = command else {
        unreachable!("it was made from a transaction")
    };
    if is_wide(&txn) {
        TimeSlice::wait().await;
    }
    let branches = view.store.choose_branches(&txn);
    let branches = branches.map_err(|undone| refusals::of_result(&undone))?;
    Ok(Outcome::of_view(view, branches))
}

/// `bytes`: the size of the request.
async fn write(call: &Call, txn: NestedTxn, bytes: usize) -> Result<Outcome, Status> {
    if bytes > call.shared.node.request_bytes_max() {
        return Err(Error::RequestTooLarge.into());
    }
    call.check_alarms(txn.actions().any(|it| matches!(it, Action::Put { .. })))?;
    let needs_view = txn.actions().any(reveals_keys);
    let result = if is_wide(&txn) {
        Box::pin(propose_wide(call, txn)).await?
    } else {
        call.propose(&txn.into()).await?
    };
    let view = if needs_view {
        Some(call.view_with(result.revision).await?)
    } else {
        call.catch_up(result.revision).await;
        None
    };
    outcome(result, view)
}

/// The write keeps its slot even if its client leaves.
async fn propose_wide(call: &Call, txn: NestedTxn) -> Result<CommandResult, Status> {
    let (slot, call) = (take_slot(&call.shared.wide_writes).await?, call.clone());
    let running = ToTheEnd::new(async move {
        let _slot = slot;
        call.propose(&txn.into()).await
    });
    running.await
}

/// Whether the comparisons may take milliseconds.
fn is_wide(txn: &NestedTxn) -> bool {
    let mut comparisons = txn.comparisons().enumerate();
    comparisons.any(|(count, it)| count == FEW_COMPARISONS || !matches!(it.span, Span::Key(_)))
}

fn reveals_keys(action: &Action) -> bool {
    match action {
        Action::Put { want_previous, .. } | Action::Delete { want_previous, .. } => *want_previous,
        Action::Read { .. } => true,
        Action::Txn(_) => false,
    }
}

fn outcome(mut result: CommandResult, view: Option<Arc<View>>) -> Result<Outcome, Status> {
    let Some(OpResult::Ran {
        branches,
        deleted,
        changed,
    }) = result.results.pop()
    else {
        return Err(refusals::unexpected());
    };
    Ok(Outcome {
        view,
        before: result.revision - u64::from(changed),
        after: result.revision,
        branches: branches.into_iter(),
        deleted: deleted.into_iter(),
    })
}
