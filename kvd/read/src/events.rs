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
