//! States that a node hands out, so that another thread can read them for as long as it takes.

use crate::store::Store;

/// The state of a node at one moment. It shares its memory with the store until that is written.
///
/// A view has all keys. Whoever answers from it must ask [`Store::authorize`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct View {
    /// The state.
    pub store: Store,
    /// The node's estimate of the log time, from which follows what is left of a lease.
    pub log_time_ms: u64,
    /// The node is catching up after its start, and its rights may be those of long ago. Only
    /// administrators may read keys from this view.
    pub has_old_rights: bool,
    /// The node is replaying its log, so the keys may be stale and must not be served.
    pub has_old_keys: bool,
}

impl View {
    /// A view of this state at this log time.
    pub fn new(store: Store, log_time_ms: u64) -> View {
        View {
            store,
            log_time_ms,
            has_old_rights: false,
            has_old_keys: false,
        }
    }
}

/// How recent a view must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Freshness {
    /// It includes every write that was acknowledged before it was asked for.
    Linearizable,
    /// It is the present state of the node, which may be stale.
    Local,
    /// It is handed out as soon as the node has this revision. When the time is over, the node
    /// hands out the state that it has.
    Revision(u64),
    /// As [`Freshness::Revision`], but it is also handed out as soon as the rights have changed.
    Change {
        /// The revision.
        revision: u64,
        /// [`Rights::changed_at`](crate::rights::Rights::changed_at) of the last view.
        rights_changed_at: u64,
    },
}
