//! Heavy entries: those that change or compare more keys than a turn may.
//!
//! ```text
//!   loop     store --clone--> Output::Apply   heartbeats, local reads ...   Input::Applied --> swap
//!   helper                      +---- Store::apply on the clone ----------------+      drops the old store
//! ```
//!
//! The store of the driver stays at the entry before, so nobody sees half of a heavy entry. One is
//! applied at a time, and later entries wait. See `docs/dev/design/020`.

use bytes::Bytes;
use kvd_store::store::{Applied, Store};
use raft_core::{Entry, LogIndex};

use crate::driver::Output;
use crate::driver::replica::Replica;
use crate::driver::time::Uptime;

/// Keys that the entries of one turn may change or compare: about 10 ms of work.
pub const TURN_APPLY_KEYS: u64 = 4096;

/// Time after which the entries behind a heavy one count as held up.
const SLOW_MS: u64 = 100;

/// An entry that is to be applied outside the event loop.
#[derive(Debug)]
pub struct ApplyOrder {
    store: Store,
    index: LogIndex,
    payload: Bytes,
}

/// What has become of an [`ApplyOrder`].
#[derive(Debug)]
pub struct ApplyOutcome {
    pub(crate) store: Store,
    pub(crate) applied: Applied,
}

/// The driver's knowledge of the thread that applies heavy entries and drops stores.
#[derive(Debug, Default)]
pub(crate) struct Helper {
    /// The keys of one turn; `None` if the caller has no such thread.
    pub(crate) turn_keys: Option<u64>,
    job: Option<Job>,
    backlog: Backlog,
    /// Stores that the caller is to drop.
    discarded: Vec<Store>,
}

#[derive(Debug)]
struct Job {
    /// The store was changed since it was cloned.
    is_stale: bool,
}

/// The entries that were committed when a heavy one began. Further heavy ones may be among them.
#[derive(Debug, Default)]
struct Backlog {
    /// The uptime of the order.
    since: Uptime,
    last: LogIndex,
}

impl ApplyOrder {
    /// Applies the entry. This may take seconds.
    pub fn carry_out(self) -> ApplyOutcome {
        let mut store = self.store;
        let applied = store.apply(self.index.0, &self.payload);
        // The next call frees as much as the entry has added, so it must not be one of the loop.
        store.free_unspared_history(0);
        ApplyOutcome { store, applied }
    }
}

impl Helper {
    /// Whether a heavy entry is being applied.
    pub(crate) fn is_busy(&self) -> bool {
        self.job.is_some()
    }

    /// Must be called when the state changes other than by an entry.
    pub(crate) fn note_other_store(&mut self) {
        if let Some(job) = &mut self.job {
            job.is_stale = true;
        }
    }

    /// The outcome has arrived. Returns whether it follows from the present store.
    pub(crate) fn end_job(&mut self) -> bool {
        self.job.take().is_some_and(|job| !job.is_stale)
    }

    /// Drops a store outside the loop. It may be the last owner of any number of records.
    pub(crate) fn discard(&mut self, store: Store) {
        if self.turn_keys.is_some() {
            self.discarded.push(store);
        }
    }

    pub(crate) fn take_discarded(&mut self) -> Option<Output> {
        let stores = std::mem::take(&mut self.discarded);
        (!stores.is_empty()).then_some(Output::Discard(stores))
    }
}

impl Replica {
    /// Whether heavy entries have been holding up the others for a noticeable time.
    pub(crate) fn is_held_up(&self) -> bool {
        let Backlog { since, last } = self.helper.backlog;
        self.store.applied_index() < last.0 && since + SLOW_MS <= self.uptime()
    }

    /// Hands the next entry to the helper thread.
    pub(crate) fn order_apply(&mut self, entry: &Entry) {
        self.helper.job = Some(Job { is_stale: false });
        if self.helper.backlog.last < entry.index {
            self.helper.backlog = Backlog {
                since: self.uptime(),
                last: self.node.commit_index(),
            };
        }
        self.effects.push(Output::Apply(Box::new(ApplyOrder {
            store: self.store.clone(),
            index: entry.index,
            payload: entry.payload.clone(),
        })));
    }
}
