//! Reads the store for all APIs of a node. See `docs/dev/design/038`.
//!
//! - A [`Selection`] is a span at one moment. A [`List`] filters, sorts and cuts it.
//! - The [`WatchIndex`] finds the watchers that new revisions wake. [`Proofs`] take a watcher past
//!   revisions that were dropped, and [`Events`] are what it then receives.
//! - [`pages`] are the answers of a limited size, for kvd's own protocol and the HTTP API. Their requests
//!   wait in a [`Backlog`]. The pages of [`undo`] tell what keys held before some revisions.
//!
//! Long work is an `async` function that waits for nothing but its [`Pace`]. So the caller decides
//! whether it pauses, or gives up after some [`Steps`].

#![forbid(unsafe_code)]

mod backlog;
mod counts;
mod events;
mod index;
mod list;
mod pace;
pub mod pages;
mod proofs;
mod selection;
mod size;
#[cfg(test)]
mod tests;
pub mod undo;

use bytes::Bytes;
use kvd_api::span::Span;

pub use self::backlog::{Backlog, Counted};
pub use self::counts::Counts;
pub use self::events::{Events, Filter, first_change};
pub use self::index::WatchIndex;
pub use self::list::{InOrder, List, Order, SortBy, Sorted};
pub use self::pace::{Pace, Steps};
pub use self::proofs::{Proofs, Puts, Resumed};
pub use self::selection::{Selection, Written};
pub use self::size::{answer_bytes, changes_bytes};

/// A result with longer bounds is not remembered, because no client is charged with it.
const BOUNDS_BYTES_MAX: usize = 4 << 10;

/// The span for a result that is remembered. A clone would keep the whole request.
fn to_remember(span: &Span) -> Option<Span> {
    let copy =
        |key: &Bytes| (key.len() <= BOUNDS_BYTES_MAX / 2).then(|| Bytes::copy_from_slice(key));
    match span {
        Span::Between { start, end } => Some(Span::Between {
            start: copy(start)?,
            end: copy(end)?,
        }),
        Span::From(start) => copy(start).map(Span::From),
        // Its result takes only a search.
        Span::Key(_) => None,
    }
}
