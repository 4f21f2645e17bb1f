//! The keys of a span at one moment, which may lie between two steps of a transaction.

use std::iter::Peekable;
use std::sync::Arc;
use std::vec::IntoIter;

use futures_util::future::BoxFuture;
use kvd_account::TimeSlice;
use kvd_api::span::Span;
use kvd_store::history::{Item, Visits};
use kvd_store::view::View;
use tonic::Status;

use crate::counts::Counts;
use crate::refusals::of_lost_revision;
use crate::service::keys::key_value;
use crate::wire::{List, Out};

pub(super) struct Selection {
    pub(super) view: Arc<View>,
    pub(super) span: Span,
    pub(super) revision: u64,
    /// The changes of the next revision that have happened already.
    pub(super) written: Option<Arc<Written>>,
}

/// The change of one step, and those of the steps before it. Selections share this list.
pub(super) struct Written {
    span: Span,
    is_put: bool,
    earlier: Option<Arc<Written>>,
}

impl Written {
    pub(super) fn new(span: Span, is_put: bool, earlier: Option<Arc<Written>>) -> Written {
        Written {
            span,
            is_put,
            earlier,
        }
    }
}

impl Drop for Written {
    /// A recursive drop of thousands of steps would overflow the stack.
    fn drop(&mut self) {
        let mut earlier = self.earlier.take();
        while let Some(mut last_use) = earlier.and_then(Arc::into_inner) {
            earlier = last_use.earlier.take();
        }
    }
}

/// Goes through the keys of a selection, in order.
pub(super) struct Cursor<'a> {
    before: Peekable<Visits<'a, Option<Item<'a>>>>,
    put: Peekable<IntoIter<Item<'a>>>,
    deleted: Vec<&'a Span>,
}

impl Selection {
    pub(super) async fn count(
        &self,
        counts: &Counts,
        time_slice: &mut TimeSlice,
    ) -> Result<u64, Status> {
        if self.written.is_none() {
            let store = &self.view.store;
            return counts
                .count(store, &self.span, self.revision, time_slice)
                .await;
        }
        let (mut cursor, mut count) = (self.cursor(time_slice).await?, 0);
        while cursor.next(time_slice).await.is_some() {
            count += 1;
        }
        Ok(count)
    }

    pub(super) async fn cursor(&self, time_slice: &mut TimeSlice) -> Result<Cursor<'_>, Status> {
        let store = &self.view.store;
        let (mut put, mut deleted) = (Vec::new(), Vec::new());
        let mut written = self.written.as_deref();
        while let Some(step) = written {
            if !step.is_put {
                deleted.push(&step.span);
            } else if self.span.contains(step.span.start()) {
                let after = store.visit_items(&step.span, self.revision + 1);
                put.extend(after.map_err(of_lost_revision)?.flatten());
            }
            written = step.earlier.as_deref();
            time_slice.step().await;
        }
        put.sort_unstable_by_key(|item: &Item<'_>| item.key);
        let before = store.visit_items(&self.span, self.revision);
        Ok(Cursor {
            before: before.map_err(of_lost_revision)?.peekable(),
            put: put.into_iter().peekable(),
            deleted,
        })
    }
}

impl<'a> Cursor<'a> {
    pub(super) async fn next(&mut self, time_slice: &mut TimeSlice) -> Option<Item<'a>> {
        loop {
            time_slice.step().await;
            let Some(visit) = self.before.peek().copied() else {
                return self.put.next();
            };
            let put = visit.and_then(|old| self.put.next_if(|put| put.key <= old.key));
            if put.is_none_or(|put| Some(put.key) == visit.map(|old| old.key)) {
                self.before.next();
            }
            let is_left = |old: &Item<'_>| !self.deleted.iter().any(|span| span.contains(old.key));
            if let Some(item) = put.or(visit.filter(is_left)) {
                return Some(item);
            }
        }
    }
}

impl List for Selection {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        Box::pin(async move {
            let mut cursor = self.cursor(out.time_slice).await?;
            while let Some(item) = cursor.next(out.time_slice).await {
                out.push(&key_value(item)).await?;
            }
            Ok(false)
        })
    }
}
