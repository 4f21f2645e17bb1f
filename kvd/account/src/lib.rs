//! What the clients of a node may take, through all its APIs. See `docs/dev/design/026`.
//!
//! - Connections pass a [`Lobby`], and then need one of the [`Slots`] of their listener.
//! - Each connection is a [`Holder`], and so is each stream of answers within one. A holder takes a
//!   [`Charge`] for what it keeps in memory. The node sets the limit for their sum.
//! - A large request is an [`Upload`], which waits before it is read.
//! - Long work shares a [`TimeSlice`].

#![forbid(unsafe_code)]

mod charge;
mod ending;
mod holder;
mod listener;
mod lobby;
mod metered;
mod slots;
#[cfg(test)]
mod tests;
mod time_slice;
mod upload;
mod watchers;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;
use kvd_api::quota::Quotas;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub use self::charge::{Charge, Kind, attach};
use self::charge::{SharedValue, Sums};
pub use self::holder::{Building, Holder, ViewGuard, WriteGuard};
pub use self::listener::Listener;
use self::listener::Surplus;
pub use self::lobby::{Lobby, Seat};
pub use self::metered::Metered;
pub use self::slots::{Slot, Slots};
pub use self::time_slice::TimeSlice;
pub use self::upload::Upload;
use self::upload::Uploads;
pub use self::watchers::WatcherSlot;

/// What a connection may take of each kind without room. So probes, renewals and small reads do
/// not wait for other clients.
pub const ALLOWANCE_BYTES: usize = 64 << 10;

/// An answer up to this size may use the allowance of its connection, and then passes the queue.
pub const SMALL_ANSWER_BYTES: usize = 16 << 10;

/// The account of one node. By default it has no limit.
#[derive(Debug, Default)]
pub struct Account {
    budget: Bound,
    limit: Bound,
    answer_limit: Bound,
    is_critical: AtomicBool,
    sums: Sums,
    /// The number of readers of each value of the store.
    shared_values: Mutex<BTreeMap<SharedValue, usize>>,
    building_bytes: AtomicUsize,
    uploads: Uploads,
    /// The time of the node, which stands still while the node is paused.
    now_ms: AtomicU64,
    turnover: AtomicU64,
    views: AtomicUsize,
    ended: AtomicU64,
    turned_away: AtomicU64,
    last_id: AtomicU64,
    /// The holders that can be ended, oldest first.
    holders: Mutex<BTreeMap<u64, Weak<Holder>>>,
    surplus: Mutex<BTreeMap<Listener, Surplus>>,
    /// Those who wait for room to answer. The lock is fair.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
    /// The streams that wait to send a short message. Only the first one looks, at each tick.
    short_queue: tokio::sync::Mutex<()>,
    ticked: Notify,
    /// Those who wait for a [`Batch`]. Only the first one looks, at each tick.
    batch_queue: tokio::sync::Mutex<()>,
    /// Each batch has a clone.
    batches: Arc<()>,
    /// Each watcher of the node has a clone.
    watchers: Arc<()>,
    watcher_quotas: Mutex<Quotas>,
}

/// Counts as [memory that stays](Account::reserve_batch) until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Batch {
    _counted: Arc<()>,
}

/// A number of bytes.
#[derive(Debug)]
struct Bound(AtomicUsize);

impl Default for Bound {
    fn default() -> Bound {
        Bound(usize::MAX.into())
    }
}

impl Account {
    /// Sets the memory of the whole node. Reserves, allowances and the room for uploads follow it.
    pub fn set_budget(&self, bytes: usize) {
        self.budget.0.store(bytes, Relaxed);
    }

    /// The memory of the whole node.
    pub fn budget(&self) -> usize {
        self.budget.0.load(Relaxed)
    }

    /// The refusal of an answer that has waited for room in vain.
    pub fn no_room_to_answer(&self) -> Refusal {
        Limit::AnswerMemory.overloaded(self.budget() as u64)
    }

    /// Sets the limit for all charges together, and the time.
    pub fn tick(&self, limit: usize, now_ms: u64) {
        self.limit.0.store(limit, Relaxed);
        self.now_ms.store(now_ms, Relaxed);
        self.freed.notify_one();
        self.ticked.notify_waiters();
    }

    /// Sets a lower limit for all charges together, which holds back only answers.
    pub fn set_answer_limit(&self, limit: usize) {
        self.answer_limit.0.store(limit, Relaxed);
    }

    /// Sets whether memory is needed at once, even from connections with unanswered writes.
    pub fn set_critical(&self, is_critical: bool) {
        self.is_critical.store(is_critical, Relaxed);
    }

    /// Sets how many bytes of the state have been replaced so far. This number dates the views.
    pub fn set_turnover(&self, bytes: u64) {
        self.turnover.store(bytes, Relaxed);
    }

    /// The sum of all charges.
    pub fn charged(&self) -> usize {
        self.sums.total()
    }

    /// The charges of one kind.
    pub fn held(&self, kind: Kind) -> usize {
        self.sums.of(kind)
    }

    /// The charges of answers that are not [built](Holder::build) yet. No measurement sees them.
    pub fn building_bytes(&self) -> usize {
        self.building_bytes.load(Relaxed)
    }

    /// The bytes that are left for one kind.
    pub fn room(&self, kind: Kind) -> usize {
        self.limit_of(kind).saturating_sub(self.held(kind))
    }

    /// The room for a new answer. It is 0 while other answers wait in the queue.
    fn room_before_queue(&self) -> usize {
        self.queue.try_lock().map_or(0, |_| self.room(Kind::Answer))
    }

    /// Connections and watchers leave a reserve to requests, and all of them one to answers. In
    /// return they may pass the limit by a little, so that unread answers keep nobody out.
    fn limit_of(&self, kind: Kind) -> usize {
        let (limit, reserve) = (self.limit.0.load(Relaxed), self.reserve());
        let (requests, answers) = (self.held(Kind::Request), self.held(Kind::Answer));
        let (left_to_later, held_by_later) = match kind {
            Kind::Connection | Kind::Watcher => (2 * reserve, requests + answers),
            Kind::Request => (reserve, answers),
            Kind::Answer => (limit.saturating_sub(self.answer_limit.0.load(Relaxed)), 0),
        };
        let earlier = self
            .charged()
            .saturating_sub(self.held(kind) + held_by_later);
        let later = left_to_later.max(held_by_later.saturating_sub(left_to_later / 2));
        limit.saturating_sub(earlier + later).max(reserve)
    }

    /// What each kind can count on.
    fn reserve(&self) -> usize {
        (self.budget() / 64).min(self.limit.0.load(Relaxed) / 4)
    }

    /// Whether a kind has passed its limit by no more than this many reserves.
    fn has_spare(&self, kind: Kind, reserves: usize) -> bool {
        self.held(kind).saturating_sub(reserves * self.reserve()) <= self.limit_of(kind)
    }

    /// Short messages need no room. But one write can give a message to each of thousands of streams.
    fn takes_short_messages(&self) -> bool {
        self.has_spare(Kind::Answer, 2)
    }

    /// Waits until a stream may build a short message.
    pub async fn wait_for_short_message(&self) {
        if self.takes_short_messages() {
            return;
        }
        let _first = self.short_queue.lock().await;
        while !self.takes_short_messages() {
            self.ticked.notified().await;
        }
    }

    /// Waits for memory that stays until a whole answer is read, such as sorted keys. Slow readers keep it
    /// for long, so all but the first batch wait until half of the room is free.
    pub async fn reserve_batch(self: &Arc<Account>, bytes: usize) -> (Charge, Batch) {
        let _first = self.batch_queue.lock().await;
        while Arc::strong_count(&self.batches) > 1
            && self.held(Kind::Answer) > self.limit_of(Kind::Answer) / 2
        {
            self.ticked.notified().await;
        }
        let _counted = self.batches.clone();
        (self.own().reserve(bytes).await, Batch { _counted })
    }

    /// Whether an answer waits for room, or small answers have taken far more than there was.
    pub fn needs_room(&self) -> bool {
        let is_awaited = self.queue.try_lock().is_err() || self.batch_queue.try_lock().is_err();
        is_awaited || !self.has_spare(Kind::Answer, 1)
    }

    /// Whether a holder keeps a view.
    pub fn has_views(&self) -> bool {
        self.views.load(Relaxed) > 0
    }

    /// How many holders have been ended.
    pub fn ended_count(&self) -> u64 {
        self.ended.load(Relaxed)
    }

    /// Counts a client that gets no connection, or no memory for a call.
    pub fn note_turned_away(&self) {
        self.turned_away.fetch_add(1, Relaxed);
    }

    /// How many clients have been turned away.
    pub fn turned_away_count(&self) -> u64 {
        self.turned_away.load(Relaxed)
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
