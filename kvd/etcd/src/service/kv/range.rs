//! Translates the options of a range, and encodes its keys.

use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};

use futures_util::future::{BoxFuture, Either};
use kvd_account::{Batch, Holder, Kind, TimeSlice};
use kvd_etcd_proto::{
    Error, KeyValue, RangeRequest, RangeResponse, RangeStreamResponse, SortOrder, SortTarget,
};
use kvd_read::{Order, Selection, SortBy, Sorted};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::Status;

use super::translate;
use crate::call::Call;
use crate::refusals::of_lost_revision;
use crate::service::keys;
use crate::wire::{Element as _, List, Out, SHORT_BYTES, Shown, Sink};

/// A part of `RangeStream` ends with the key that reaches this size.
const PART_BYTES: usize = 256 << 10;

/// A sort above this size is a [`Batch`]. A page of a thousand keys is smaller, so it never waits for a batch.
const BATCH_BYTES_MIN: usize = 256 << 10;

/// The keys that a range answers with.
pub(super) struct Selected {
    list: kvd_read::List,
    shows_values: bool,
    /// The holder of the connection.
    holder: Arc<Holder>,
    large_sorts: Arc<[Semaphore; 2]>,
    /// Keeps the sorted keys from their measurement until they are sent.
    kept: Option<Arc<KeptSort>>,
}

/// Sorted keys, if there are any.
pub(super) type KeptSort = Mutex<Option<(Sorted, Option<Batch>)>>;

/// Checks a range, and gets a view that has its revision.
pub(super) async fn select(call: &Call, request: &RangeRequest) -> Result<Selection, Status> {
    let span = translate::range(request)?;
    call.check_alarms(false)?;
    let view = call.view(request.serializable).await?;
    call.may_read(&view, &span)?;
    Ok(Selection {
        revision: keys::check_kept(&view, request.revision)?,
        view,
        span,
        written: None,
    })
}

/// Sends the keys in parts. Only the last part has the header and the count.
pub(crate) async fn range_stream(
    call: &Call,
    request: RangeRequest,
    sink: &mut Sink,
) -> Result<(), Status> {
    let selection = select(call, &request).await?;
    let present = selection.view.store.revision();
    let is_ordered =
        SortOrder::of(request.sort_order).is_some_and(|order| order != SortOrder::None);
    if is_ordered && order(&request) != Order::default() || is_filtered(&request) {
        return Err(Status::unimplemented(
            "RangeStream does not support custom sort orders or revision filters",
        ));
    }
    let _view = sink.holder.keep_view();
    let count = selection
        .count(&call.shared.counts, &mut TimeSlice::begin_walk())
        .await;
    let count = count.map_err(of_lost_revision)?;
    let selected = Selected::new(call, selection, &request, count);
    let wanted = if request.count_only {
        0
    } else {
        count.min(selected.list.limit)
    };
    let (mut sorted, mut batch) = (None, None);
    if let Some(bytes) = selected.list.sort_bytes().filter(|_| wanted > 0) {
        let (mut keys, counted, _slot) = selected.sort(bytes, &mut TimeSlice::begin()).await?;
        sink.batch.resize(keys.charge.take().bytes());
        (sorted, batch) = (Some(keys), counted);
    }
    let mut time_slice = TimeSlice::begin();
    let mut items = match &sorted {
        Some(sorted) => Either::Left(sorted.items()),
        None => Either::Right(
            selected
                .list
                .in_order(&mut time_slice)
                .await
                .map_err(of_lost_revision)?,
        ),
    };
    let mut part = RangeResponse::default();
    let mut bytes = 0;
    for _ in 0..wanted {
        if bytes >= PART_BYTES {
            send_part(call, std::mem::take(&mut part), sink).await?;
            bytes = 0;
        }
        let item = match &mut items {
            Either::Left(sorted) => {
                time_slice.step().await;
                sorted.next()
            }
            Either::Right(cursor) => cursor.next(&mut time_slice).await,
        };
        let shown = Shown::new(item.ok_or(Error::Corrupt)?, selected.shows_values);
        bytes += shown.size().max(size_of::<KeyValue>());
        if bytes > SHORT_BYTES {
            sink.reserve(bytes.max(PART_BYTES)).await?;
        }
        part.kvs.push(shown.to_message());
    }
    drop(items);
    if let Some(sorted) = sorted {
        sorted.free(&mut time_slice).await;
    }
    sink.batch.resize(0);
    drop(batch);
    part.header = call.header(present);
    part.more = !request.count_only && wanted < count;
    part.count = count.cast_signed();
    send_part(call, part, sink).await
}

async fn send_part(call: &Call, part: RangeResponse, sink: &mut Sink) -> Result<(), Status> {
    let range_response = Some(part);
    sink.send_long(call.encoding, RangeStreamResponse { range_response })
        .await
}

fn order(request: &RangeRequest) -> Order {
    Order {
        by: match SortTarget::of(request.sort_target).unwrap_or(SortTarget::Key) {
            SortTarget::Key => SortBy::Key,
            SortTarget::Version => SortBy::Version,
            SortTarget::Create => SortBy::Created,
            SortTarget::Mod => SortBy::Modified,
            SortTarget::Value => SortBy::Value,
        },
        is_descending: SortOrder::of(request.sort_order) == Some(SortOrder::Descend),
    }
}

fn is_filtered(request: &RangeRequest) -> bool {
    let modified = [request.min_mod_revision, request.max_mod_revision];
    modified != [0; 2] || [request.min_create_revision, request.max_create_revision] != [0; 2]
}

/// The revisions that pass a filter. 0 is not set, and no revision is below 1.
fn between(min: i64, max: i64) -> RangeInclusive<u64> {
    keys::revision(min)..=if max == 0 {
        u64::MAX
    } else {
        keys::revision(max)
    }
}

impl Selected {
    /// `count`: the number of keys in the selection.
    pub(super) fn new(
        call: &Call,
        selection: Selection,
        request: &RangeRequest,
        count: u64,
    ) -> Selected {
        let limit = u64::try_from(request.limit)
            .ok()
            .filter(|limit| *limit > 0)
            .unwrap_or(u64::MAX);
        // With a target but no order, etcd cuts the range to one key more than the limit before it sorts.
        let is_unordered =
            SortOrder::of(request.sort_order).is_none_or(|order| order == SortOrder::None);
        let is_cut_first = is_unordered && !is_filtered(request);
        Selected {
            list: kvd_read::List {
                selection,
                count,
                limit,
                modified: between(request.min_mod_revision, request.max_mod_revision),
                created: between(request.min_create_revision, request.max_create_revision),
                order: order(request),
                sorted_max: if is_cut_first {
                    limit.saturating_add(1)
                } else {
                    u64::MAX
                },
            },
            shows_values: !request.keys_only,
            holder: call.holder.clone(),
            large_sorts: call.shared.large_sorts.clone(),
            kept: None,
        }
    }

    /// All keys of a selection, with their values.
    pub(super) fn all(call: &Call, selection: Selection) -> Selected {
        Selected::new(call, selection, &RangeRequest::default(), u64::MAX)
    }

    /// Whether it is sorted in memory for which it may have to wait.
    pub(super) fn has_large_sort(&self) -> bool {
        self.list
            .sort_bytes()
            .is_some_and(|bytes| bytes > SHORT_BYTES)
    }

    /// Lets it sort only once. Only the first long list of an answer may: an earlier one might wait for
    /// this memory. For the same reason the keys must be taken away before another large sort.
    pub(super) fn keep_sort(&mut self) -> Weak<KeptSort> {
        Arc::downgrade(self.kept.insert(Arc::default()))
    }

    /// A large sort is not charged to its client, which would count as a slow reader meanwhile. The node
    /// cannot take that memory back, so the sort needs one of a few slots until it is sent.
    async fn sort(
        &self,
        bytes: usize,
        time_slice: &mut TimeSlice,
    ) -> Result<(Sorted, Option<Batch>, Option<SemaphorePermit<'_>>), Status> {
        if !self.has_large_sort() {
            let sorted = self
                .list
                .sort(self.holder.charge(Kind::Request, bytes), time_slice)
                .await;
            return Ok((sorted.map_err(of_lost_revision)?, None, None));
        }
        time_slice.leave_queue();
        let is_batch = bytes > BATCH_BYTES_MIN;
        let slot = self.large_sorts[usize::from(is_batch)].acquire().await;
        let account = self.holder.account();
        let (charge, batch) = if is_batch {
            let (charge, batch) = account.reserve_batch(bytes).await;
            (charge, Some(batch))
        } else {
            (account.own().reserve(bytes).await, None)
        };
        let sorted = self.list.sort(charge, &mut TimeSlice::begin_walk()).await;
        Ok((sorted.map_err(of_lost_revision)?, batch, slot.ok()))
    }

    async fn write_in_order(&self, out: &mut Out<'_>) -> Result<bool, Status> {
        let mut cursor = self
            .list
            .in_order(out.time_slice)
            .await
            .map_err(of_lost_revision)?;
        while let Some(item) = cursor.next(out.time_slice).await {
            out.push(&Shown::new(item, self.shows_values)).await?;
        }
        Ok(cursor.is_cut())
    }

    async fn write_sorted(&self, bytes: usize, out: &mut Out<'_>) -> Result<bool, Status> {
        let kept = self.kept.as_ref().and_then(|kept| kept.lock().take());
        let (mut sorted, batch, mut slot) = match kept {
            Some((sorted, batch)) => (sorted, batch, None),
            None => self.sort(bytes, out.time_slice).await?,
        };
        let is_sent = out.charge_batch(sorted.charge.bytes());
        if is_sent {
            sorted.charge.resize(0);
            drop(slot.take());
        }
        for item in sorted.items() {
            out.push(&Shown::new(item, self.shows_values)).await?;
            out.time_slice.step().await;
        }
        out.charge_batch(0);
        let is_cut = sorted.is_cut;
        if let Some(kept) = self.kept.as_ref().filter(|_| !is_sent) {
            *kept.lock() = Some((sorted, batch));
        } else {
            sorted.free(out.time_slice).await;
        }
        Ok(is_cut)
    }
}

impl List for Selected {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        match self.list.sort_bytes() {
            Some(bytes) => Box::pin(self.write_sorted(bytes, out)),
            None => Box::pin(self.write_in_order(out)),
        }
    }
}
