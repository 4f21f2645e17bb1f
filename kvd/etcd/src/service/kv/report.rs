//! Builds the answer to a transaction from its outcome and a view.
//!
//! No key is written twice in a transaction. So a step sees the keys that earlier steps have put as
//! they are after the transaction, and all others as they were before it.

use std::sync::{Arc, Weak};
use std::vec::IntoIter;

use futures_util::future::BoxFuture;
use kvd_account::TimeSlice;
use kvd_api::span::Span;
use kvd_etcd_proto::{
    DeleteRangeHead, DeleteRangeRequest, Empty, HeaderResponse, PutRequest, RangeHead,
    RangeRequest, RequestOp, ResponseHeader, TxnHead, TxnRequest,
};
use kvd_read::{Selection, Written};
use kvd_store::view::View;
use tonic::Status;

use super::range::{KeptSort, Selected};
use super::translate::Step;
use crate::call::Call;
use crate::refusals;
use crate::service::keys;
use crate::wire::{Answer, Field, Lister};

const KVS: Field = Field::repeated(2, "kvs");
const PREV_KV: Field = Field::single(2, "prev_kv");
const PREV_KVS: Field = Field::repeated(3, "prev_kvs");
const RESPONSES: Field = Field::repeated(3, "responses");
const RESPONSE_RANGE: Field = Field::single(1, "response_range");
const RESPONSE_PUT: Field = Field::single(2, "response_put");
const RESPONSE_DELETE: Field = Field::single(3, "response_delete_range");
const RESPONSE_TXN: Field = Field::single(4, "response_txn");

/// What a transaction has done.
pub(super) struct Outcome {
    /// A view that has `after`, if the answer contains keys.
    pub(super) view: Option<Arc<View>>,
    /// The revision before the transaction.
    pub(super) before: u64,
    /// The revision after it; the same if it has changed nothing.
    pub(super) after: u64,
    pub(super) branches: IntoIter<bool>,
    pub(super) deleted: IntoIter<u64>,
}

impl Outcome {
    /// The outcome of a read.
    pub(super) fn of_view(view: Arc<View>, branches: Vec<bool>) -> Outcome {
        Outcome {
            before: view.store.revision(),
            after: view.store.revision(),
            view: Some(view),
            branches: branches.into_iter(),
            deleted: IntoIter::default(),
        }
    }
}

/// Goes through the steps in the order in which they ran. `is_whole` says that a request is the
/// whole call: only then its header names the node.
pub(super) struct Report<'a> {
    call: &'a Call,
    outcome: Outcome,
    /// The changes of the steps so far.
    written: Option<Arc<Written>>,
    lister: Lister,
    kept_sort: Weak<KeptSort>,
}

impl<'a> Report<'a> {
    pub(super) fn new(call: &'a Call, outcome: Outcome) -> Report<'a> {
        let mut lister = call.lister();
        lister.time_slice = TimeSlice::begin_walk();
        Report {
            call,
            outcome,
            written: None,
            lister,
            kept_sort: Weak::new(),
        }
    }

    pub(super) async fn range(
        &mut self,
        request: &RangeRequest,
        is_whole: bool,
    ) -> Result<Answer, Status> {
        let mut selection =
            self.select(keys::span(request.key.clone(), request.range_end.clone()))?;
        if request.revision > 0 {
            (selection.revision, selection.written) = (request.revision.cast_unsigned(), None);
        }
        let counts = &self.call.shared.counts;
        let count = selection.count(counts, &mut self.lister.time_slice).await;
        let count = count.map_err(refusals::of_lost_revision)?;
        let mut head = RangeHead {
            header: self.header(is_whole),
            count: count.cast_signed(),
            more: false,
        };
        if request.count_only || count == 0 {
            return Ok(self.call.answer(&head));
        }
        let mut selected = Selected::new(self.call, selection, request, count);
        if !self.lister.has_long_list {
            self.kept_sort = selected.keep_sort();
        } else if selected.has_large_sort()
            && let Some((sorted, _batch)) =
                self.kept_sort.upgrade().and_then(|kept| kept.lock().take())
        {
            sorted.free(&mut self.lister.time_slice).await;
        }
        let listed = self.lister.list(KVS, selected).await?;
        head.more = listed.is_cut;
        Ok(self.call.answer(&head).with_list(listed))
    }

    pub(super) async fn put(
        &mut self,
        request: &PutRequest,
        is_whole: bool,
    ) -> Result<Answer, Status> {
        let span = Span::Key(request.key.clone());
        let previous = request
            .prev_kv
            .then(|| self.select(span.clone()))
            .transpose()?;
        self.note(span, true);
        let answer = self.call.answer(&HeaderResponse {
            header: self.header(is_whole),
        });
        self.with_previous(answer, PREV_KV, previous).await
    }

    pub(super) async fn delete(
        &mut self,
        request: &DeleteRangeRequest,
        is_whole: bool,
    ) -> Result<Answer, Status> {
        let span = keys::span(request.key.clone(), request.range_end.clone());
        let previous = request
            .prev_kv
            .then(|| self.select(span.clone()))
            .transpose()?;
        let deleted = self
            .outcome
            .deleted
            .next()
            .ok_or_else(refusals::unexpected)?;
        if deleted > 0 {
            self.note(span, false);
        }
        let answer = self.call.answer(&DeleteRangeHead {
            header: self.header(is_whole),
            deleted: deleted.cast_signed(),
        });
        self.with_previous(answer, PREV_KVS, previous).await
    }

    pub(super) fn txn<'b>(
        &'b mut self,
        request: &'b TxnRequest,
        is_whole: bool,
    ) -> BoxFuture<'b, Result<Answer, Status>> {
        Box::pin(async move {
            let succeeded = self
                .outcome
                .branches
                .next()
                .ok_or_else(refusals::unexpected)?;
            let ops = if succeeded {
                &request.success
            } else {
                &request.failure
            };
            let mut responses = Vec::with_capacity(ops.len());
            for op in ops {
                responses.push(self.step(op).await?);
            }
            let header = if is_whole {
                self.header(true)
            } else {
                Some(ResponseHeader::default())
            };
            let head = TxnHead { header, succeeded };
            Ok(self.call.answer(&head).with(RESPONSES, responses))
        })
    }

    async fn step(&mut self, op: &RequestOp) -> Result<Answer, Status> {
        let (field, answer) = match Step::of(op)? {
            Step::Range(request) => (RESPONSE_RANGE, self.range(request, false).await?),
            Step::Put(request) => (RESPONSE_PUT, self.put(request, false).await?),
            Step::Delete(request) => (RESPONSE_DELETE, self.delete(request, false).await?),
            Step::Txn(request) => (RESPONSE_TXN, self.txn(request, false).await?),
        };
        Ok(self.call.answer(&Empty {}).with(field, vec![answer]))
    }

    async fn with_previous(
        &mut self,
        answer: Answer,
        field: Field,
        previous: Option<Selection>,
    ) -> Result<Answer, Status> {
        match previous {
            Some(keys) => Ok(answer.with_list(
                self.lister
                    .list(field, Selected::all(self.call, keys))
                    .await?,
            )),
            None => Ok(answer),
        }
    }

    /// The keys as the next step finds them.
    fn select(&self, span: Span) -> Result<Selection, Status> {
        Ok(Selection {
            view: self.outcome.view.clone().ok_or_else(refusals::unexpected)?,
            span,
            revision: self.outcome.before,
            written: self.written.clone(),
        })
    }

    fn note(&mut self, span: Span, is_put: bool) {
        let earlier = self.written.take();
        self.written = Some(Arc::new(Written::new(span, is_put, earlier)));
    }

    /// The revision rises with the first step that changes something.
    fn header(&self, is_whole: bool) -> Option<ResponseHeader> {
        if is_whole {
            return self.call.header(self.outcome.after);
        }
        let revision = self.outcome.before + u64::from(self.written.is_some());
        Some(ResponseHeader {
            revision: revision.cast_signed(),
            ..ResponseHeader::default()
        })
    }
}
