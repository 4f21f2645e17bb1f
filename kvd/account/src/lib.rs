//! The memory that the clients of a node hold, through all its APIs.
//!
//! Each connection is a [`Holder`], and so is each stream of answers within one. A holder takes a
//! [`Charge`] for what it keeps in memory. The node sets the limit for their sum, and ends holders
//! if waiting does not help. See `docs/dev/design/026`.

#![forbid(unsafe_code)]

mod charge;
mod door;
mod ending;
mod holder;
mod metered;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;

use self::charge::Sums;
pub use self::charge::{Charge, Kind};
pub use self::door::Door;
use self::door::Surplus;
pub use self::holder::{Building, Holder, ViewGuard};
pub use self::metered::Metered;

/// What a holder may always take of each kind. So probes, renewals and
/// small reads never wait for other clients.
pub const ALLOWANCE_BYTES: usize = 64 << 10;

/// The account of one node.
#[derive(Debug)]
pub struct Account {
    limit: AtomicUsize,
    sums: Sums,
    /// The time of the node, which stands still while the node is paused.
    now_ms: AtomicU64,
    turnover: AtomicU64,
    views: AtomicUsize,
    ended: AtomicU64,
    last_id: AtomicU64,
    /// The holders that can be ended, oldest first.
    holders: Mutex<BTreeMap<u64, Weak<Holder>>>,
    surplus: Mutex<BTreeMap<Door, Surplus>>,
    /// Those who wait for room to answer. The lock is fair.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
}

impl Account {
    /// Sets the limit for all charges together, and the time.
    pub fn tick(&self, limit: usize, now_ms: u64) {
        self.limit.store(limit, Relaxed);
        self.now_ms.store(now_ms, Relaxed);
        self.freed.notify_one();
    }

    /// Sets how many bytes of the state have been replaced so far. This number dates the views.
    pub fn set_turnover(&self, bytes: u64) {
        self.turnover.store(bytes, Relaxed);
    }

    /// The sum of all charges.
    pub fn charged(&self) -> usize {
        self.sums.total()
    }

    /// The bytes that are left for one kind.
    ///
    /// Each kind can count on a quarter. Otherwise connections and watchers could keep requests from
    /// being read, and requests could keep themselves from being answered.
    pub fn room(&self, kind: Kind) -> usize {
        self.limit_of(kind).saturating_sub(self.sums.of(kind))
    }

    fn limit_of(&self, kind: Kind) -> usize {
        let quarter = self.limit.load(Relaxed) / 4;
        let [connections, watchers, requests] =
            [Kind::Connection, Kind::Watcher, Kind::Request].map(|it| self.sums.of(it));
        let left = match kind {
            Kind::Connection => (2 * quarter).saturating_sub(watchers),
            Kind::Watcher => (2 * quarter).saturating_sub(connections),
            Kind::Request => (3 * quarter).saturating_sub(connections + watchers),
            Kind::Answer => (4 * quarter).saturating_sub(connections + watchers + requests),
        };
        left.max(quarter)
    }

    fn has_spare(&self, kind: Kind) -> bool {
        self.sums.of(kind) / 3 <= self.limit_of(kind) / 2
    }

    /// Whether an answer waits for room, or small answers have taken far more than there was.
    pub fn needs_room(&self) -> bool {
        self.queue.try_lock().is_err() || !self.has_spare(Kind::Answer)
    }

    /// Whether a holder keeps a view.
    pub fn has_views(&self) -> bool {
        self.views.load(Relaxed) > 0
    }

    /// How many holders have been ended.
    pub fn ended_count(&self) -> u64 {
        self.ended.load(Relaxed)
    }

    /// Opens a holder for a part of the node itself. It is never ended.
    pub fn own(self: &Arc<Account>) -> Arc<Holder> {
        Holder::new(self.clone(), None)
    }

    fn register(&self, holder: Arc<Holder>) -> Arc<Holder> {
        self.holders
            .lock()
            .insert(holder.id, Arc::downgrade(&holder));
        holder
    }
}

impl Default for Account {
    /// Without a limit.
    fn default() -> Account {
        Account {
            limit: AtomicUsize::new(usize::MAX),
            sums: Sums::default(),
            now_ms: AtomicU64::default(),
            turnover: AtomicU64::default(),
            views: AtomicUsize::default(),
            ended: AtomicU64::default(),
            last_id: AtomicU64::default(),
            holders: Mutex::default(),
            surplus: Mutex::default(),
            queue: tokio::sync::Mutex::default(),
            freed: Notify::new(),
        }
    }
}
