//! Filters, sorts and cuts the keys of a range.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvd_account::{Charge, Holder, Kind, TimeSlice};
use kvd_etcd_proto::{
    Error, KeyValue, RangeRequest, RangeResponse, RangeStreamResponse, SortOrder, SortTarget,
};
use kvd_store::history::Item;
use prost::Message;
use tokio::sync::Semaphore;
use tonic::Status;

use super::selection::Selection;
use super::translate;
use crate::call::Call;
use crate::service::keys::{self, key_value};
use crate::wire::{List, Out, SHORT_BYTES, Sink, take_slot};

/// A sort of more keys than this needs one of the slots for large sorts.
const SMALL_SORT_MAX: u64 = 4_096;

/// The most keys that a sort holds at a time.
const BATCH_KEYS: u64 = 32_768;

/// The memory of a key in a sort.
const SORTED_KEY_BYTES: usize = 256;

/// A part of `RangeStream` ends with the key that reaches this size.
const PART_BYTES: usize = 256 << 10;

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
    let (options, present) = (Options::of(&request), selection.view.store.revision());
    if options.is_sorted() && options.order != SortOrder::None || options.is_filtered() {
        return Err(Status::unimplemented(
            "RangeStream does not support custom sort orders or revision filters",
        ));
    }
    let _view = sink.holder.keep_view();
    let mut time_slice = TimeSlice::begin();
    let count = selection
        .count(&call.shared.counts, &mut time_slice)
        .await?;
    let wanted = if request.count_only {
        0
    } else {
        count.min(options.limit)
    };
    let selected = Selected::new(call, selection, &request, count);
    let (mut sorted, mut last, mut _sorted_bytes) = (Vec::new().into_iter(), None, None);
    let (mut cursor, mut part, mut bytes) = (
        selected.selection.cursor(&mut time_slice).await?,
        RangeResponse::default(),
        0,
    );
    for left in (1..=wanted).rev() {
        if bytes >= PART_BYTES {
            send_part(call, std::mem::take(&mut part), sink).await?;
            bytes = 0;
        }
        if options.is_sorted() && sorted.len() == 0 {
            let (batch, ..) = selected
                .next_batch(last, left.min(SMALL_SORT_MAX), &mut time_slice)
                .await?;
            _sorted_bytes = Some(sink.holder.charge(Kind::Request, size_of_val(&batch[..])));
            sorted = batch.into_iter();
        }
        last = if options.is_sorted() {
            sorted.next()
        } else {
            cursor.next(&mut time_slice).await
        };
        let shown = options.show(last.ok_or(Error::Corrupt)?);
        bytes += shown.encoded_len().max(size_of::<KeyValue>());
        if bytes > SHORT_BYTES {
            sink.reserve(bytes.max(PART_BYTES)).await?;
        }
        part.kvs.push(shown);
    }
    part.header = call.header(present);
    part.more = !request.count_only && wanted < count;
    part.count = count.cast_signed();
    send_part(call, part, sink).await
}

async fn send_part(call: &Call, part: RangeResponse, sink: &mut Sink) -> Result<(), Status> {
    let range_response = Some(part);
    let answer = call.answer(&RangeStreamResponse { range_response });
    sink.send(answer).await
}

/// The keys that a range answers with.
pub(super) struct Selected {
    selection: Selection,
    options: Options,
    /// The slots for large sorts, if this is one.
    slots: Option<Arc<Semaphore>>,
    /// Who holds how much memory while a batch is sorted. It is not the client, which would count as a
    /// slow reader.
    sorter: Option<(Arc<Holder>, usize)>,
}

struct Options {
    limit: u64,
    order: SortOrder,
    target: SortTarget,
    keys_only: bool,
    modified: RangeInclusive<i64>,
    created: RangeInclusive<i64>,
}

/// The position of a key in a sorted range. Equal ranks are ordered by key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank<'a> {
    Up((u64, &'a [u8])),
    Down(Reverse<(u64, &'a [u8])>),
}

const UNFILTERED: RangeInclusive<i64> = i64::MIN..=i64::MAX;

impl Options {
    fn of(request: &RangeRequest) -> Options {
        let or = |given, unset| if given == 0 { unset } else { given };
        let between = |min, max| or(min, i64::MIN)..=or(max, i64::MAX);
        let limit = u64::try_from(request.limit).ok().filter(|limit| *limit > 0);
        Options {
            limit: limit.unwrap_or(u64::MAX),
            order: SortOrder::of(request.sort_order).unwrap_or(SortOrder::None),
            target: SortTarget::of(request.sort_target).unwrap_or(SortTarget::Key),
            keys_only: request.keys_only,
            modified: between(request.min_mod_revision, request.max_mod_revision),
            created: between(request.min_create_revision, request.max_create_revision),
        }
    }

    /// Whether the order is another than that of the store.
    fn is_sorted(&self) -> bool {
        self.order == SortOrder::Descend || self.target != SortTarget::Key
    }

    fn is_filtered(&self) -> bool {
        self.modified != UNFILTERED || self.created != UNFILTERED
    }

    fn passes(&self, item: &Item<'_>) -> bool {
        self.modified.contains(&item.mod_revision.cast_signed())
            && self.created.contains(&item.create_revision.cast_signed())
    }

    /// The most keys that a sort looks at. With a target but no order, etcd cuts the range to one
    /// key more than the limit before it sorts.
    fn sorted_max(&self) -> u64 {
        if self.order == SortOrder::None && !self.is_filtered() {
            self.limit.saturating_add(1)
        } else {
            u64::MAX
        }
    }

    fn rank<'a>(&self, item: &Item<'a>) -> Rank<'a> {
        let field = match self.target {
            SortTarget::Key => (0, item.key),
            SortTarget::Version => (item.version, &[][..]),
            SortTarget::Create => (item.create_revision, &[][..]),
            SortTarget::Mod => (item.mod_revision, &[][..]),
            SortTarget::Value => (0, item.value),
        };
        match self.order {
            SortOrder::None | SortOrder::Ascend => Rank::Up(field),
            SortOrder::Descend => Rank::Down(Reverse(field)),
        }
    }

    fn show(&self, item: Item<'_>) -> KeyValue {
        let mut shown = key_value(item);
        if self.keys_only {
            shown.value = Bytes::new();
        }
        shown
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
        let options = Options::of(request);
        let is_large = options.is_sorted() && count.min(options.limit) > SMALL_SORT_MAX;
        let batch_bytes = count.min(options.limit).min(BATCH_KEYS) as usize * SORTED_KEY_BYTES;
        Selected {
            sorter: (options.is_sorted() && batch_bytes > SHORT_BYTES)
                .then(|| (call.shared.node.account().own(), batch_bytes)),
            selection,
            options,
            slots: is_large.then(|| call.shared.large_sorts.clone()),
        }
    }

    async fn write_in_order(&self, out: &mut Out<'_>) -> Result<bool, Status> {
        let mut cursor = self.selection.cursor(out.time_slice).await?;
        let mut left = self.options.limit;
        while let Some(item) = cursor.next(out.time_slice).await {
            if !self.options.passes(&item) {
                continue;
            }
            if left == 0 {
                return Ok(true);
            }
            left -= 1;
            out.push(&self.options.show(item)).await?;
        }
        Ok(false)
    }

    /// Sends the keys in batches, each of which takes a walk through the range. So a slow client
    /// holds one batch, and no place for a sort.
    async fn write_sorted(&self, out: &mut Out<'_>) -> Result<bool, Status> {
        let (mut left, mut last) = (self.options.limit, None);
        loop {
            let (batch, has_more, sorting) = self
                .next_batch(last, left.min(BATCH_KEYS), out.time_slice)
                .await?;
            let _sorting = sorting.filter(|_| !out.charge_batch(size_of_val(&batch[..])));
            left -= batch.len() as u64;
            last = batch.last().copied();
            for item in batch {
                out.push(&self.options.show(item)).await?;
                out.time_slice.step().await;
            }
            out.charge_batch(0);
            if !has_more || left == 0 {
                return Ok(has_more);
            }
        }
    }

    /// The first keys after `last` in the wanted order, whether more follow, and their memory. A tree
    /// sorts them in small steps.
    async fn next_batch<'a>(
        &'a self,
        last: Option<Item<'a>>,
        count: u64,
        time_slice: &mut TimeSlice,
    ) -> Result<(Vec<Item<'a>>, bool, Option<Charge>), Status> {
        let _slot = match &self.slots {
            Some(slots) => Some(take_slot(slots).await?),
            None => None,
        };
        let charge = match &self.sorter {
            Some((holder, bytes)) => Some(holder.reserve(*bytes).await),
            None => None,
        };
        let (options, mut cursor) = (&self.options, self.selection.cursor(time_slice).await?);
        let position = |item: &Item<'a>| (options.rank(item), item.key);
        let after = last.as_ref().map(position);
        let (mut sorted, mut has_more) = (BTreeMap::new(), false);
        for _ in 0..options.sorted_max() {
            let Some(item) = cursor.next(time_slice).await else {
                break;
            };
            if options.passes(&item) && Some(position(&item)) > after {
                sorted.insert(position(&item), item);
            }
            has_more |= sorted.len() as u64 > count && sorted.pop_last().is_some();
        }
        Ok((sorted.into_values().collect(), has_more, charge))
    }
}

impl List for Selected {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        if self.options.is_sorted() {
            Box::pin(self.write_sorted(out))
        } else {
            Box::pin(self.write_in_order(out))
        }
    }
}
