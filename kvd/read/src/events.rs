//! The changes that a watcher receives, in whole revisions.

use std::ops::RangeInclusive;
use std::sync::Arc;

use kvd_api::history::Position;
use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::history::{Event, NotKept, Visits};
use kvd_store::view::View;

use crate::Pace;

/// The events of some revisions.
#[derive(Debug)]
pub struct Events {
    /// The state, which has the revisions.
    pub view: Arc<View>,
    /// The keys.
    pub span: Span,
    /// The revisions.
    pub revisions: RangeInclusive<u64>,
    /// Which events are wanted.
    pub filter: Filter,
}

/// The events that a watcher wants, and their form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filter {
    /// Writes are wanted.
    pub puts: bool,
    /// Deletions are wanted.
    pub deletes: bool,
    /// An event has what its key held before.
    pub previous: bool,
}

impl Filter {
    fn pass(self, mut event: Event<'_>) -> Option<Event<'_>> {
        event.previous = event.previous.filter(|_| self.previous);
        let is_wanted = if event.now.is_some() {
            self.puts
        } else {
            self.deletes
        };
        is_wanted.then_some(event)
    }
}

impl Events {
    /// The steps of a walk through the revisions.
    ///
    /// # Errors
    /// The view does not hold the first revision.
    pub fn steps(&self) -> Result<Visits<'_, (u64, Option<Event<'_>>)>, NotKept> {
        let from = Position::at(*self.revisions.start());
        let steps = self.view.store.visit_held_events(&self.span, from)?;
        let inside = steps.take_while(|(at, _)| at.revision <= *self.revisions.end());
        Ok(Box::new(inside.map(|(at, event)| {
            (at.revision, event.and_then(|event| self.filter.pass(event)))
        })))
    }

    /// Keeps the first revisions with events, as far as they fit into `bytes_max`, and returns their
    /// size; `None` if there is no event. A larger revision stays alone.
    ///
    /// # Errors
    /// The view does not hold the first revision.
    pub async fn shorten(
        &mut self,
        bytes_max: usize,
        size_of: fn(u64, Event<'_>) -> usize,
        pace: &mut impl Pace,
    ) -> Result<Option<usize>, NotKept> {
        let mut first = None;
        let mut last = *self.revisions.end();
        let mut bytes = 0;
        for (revision, event) in self.steps()? {
            pace.step().await;
            let Some(event) = event else { continue };
            let size = size_of(revision, event);
            if revision > *first.get_or_insert(revision) && bytes + size > bytes_max {
                last = revision - 1;
                break;
            }
            bytes += size;
        }
        self.revisions = first.unwrap_or(last)..=last;
        Ok(first.map(|_| bytes))
    }
}

/// The first revision from `from` on that has changed a key of the span.
///
/// # Errors
/// The changes of that revision are not kept.
pub async fn first_change(
    store: &Store,
    span: &Span,
    from: u64,
    pace: &mut impl Pace,
) -> Result<Option<u64>, NotKept> {
    for (revision, event) in store.visit_events(span, from)? {
        if event.is_some() {
            return Ok(Some(revision));
        }
        pace.step().await;
    }
    Ok(None)
}
