//! The memory of one connection, or of one stream within it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;
use parking_lot::Mutex;
use tokio::sync::{Notify, SetOnce};

use crate::charge::{SharedValue, Sums};
use crate::ending::SLOW_MS;
use crate::{ALLOWANCE_BYTES, Account, Charge, Kind, Listener};

/// A reader makes progress each time that it has taken this many bytes.
const PROGRESS_BYTES: usize = 64 << 10;

/// The first bytes of a stream do not queue behind longer answers.
const SHORT_STREAM_BYTES: usize = 256 << 10;

/// The part of its allowance that even a late connection always has.
const ASSURED_BYTES: usize = 2 << 10;

/// The unread answers that a client may have, with room and without.
const UNREAD_BYTES_MAX: usize = 4 << 20;
const FEW_UNREAD_BYTES: usize = 8 << 10;

const NO_VIEW: u64 = u64::MAX;

/// Somebody who holds memory. Its owner must drop all charges when it is [ended](Holder::ended).
#[derive(Debug)]
pub struct Holder {
    pub(crate) id: u64,
    pub(crate) account: Arc<Account>,
    /// `None` unless it is a connection.
    pub(crate) listener: Mutex<Option<Listener>>,
    /// It came after many others. Such connections could not all use their allowances at once.
    pub(crate) is_late: AtomicBool,
    /// The connection of a stream.
    pub(crate) parent: Option<Arc<Holder>>,
    pub(crate) sums: Sums,
    /// The values of the store among its unread answers.
    pub(crate) shared_values: Mutex<Vec<SharedValue>>,
    /// When it last made progress, had no unread answer, or was dismissed or ended.
    progress_ms: AtomicU64,
    sent_bytes: AtomicUsize,
    has_read: Notify,
    /// The answers that the node is building for it.
    building: AtomicUsize,
    /// The turnover at which its view was taken.
    pub(crate) view_from: AtomicU64,
    /// Its writes that have no result yet.
    writes: AtomicUsize,
    /// Until then the result of its last write may be on its way to the client.
    answering_until_ms: AtomicU64,
    dismissal: SetOnce<()>,
    ending: SetOnce<()>,
}

/// Its holder keeps a view of the state until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct ViewGuard(Option<Arc<Holder>>);

/// Its holder waits for the result of a write until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct WriteGuard<'a>(&'a Holder);

/// The charge of an answer that cannot be sent yet. Meanwhile its holder is no slow reader.
#[derive(Debug)]
#[must_use]
pub struct Building(Charge);

impl Holder {
    pub(crate) fn new(account: Arc<Account>, parent: Option<Arc<Holder>>) -> Arc<Holder> {
        Arc::new(Holder {
            id: account.last_id.fetch_add(1, Relaxed),
            account,
            listener: Mutex::default(),
            is_late: AtomicBool::default(),
            parent,
            sums: Sums::default(),
            shared_values: Mutex::default(),
            progress_ms: AtomicU64::default(),
            sent_bytes: AtomicUsize::default(),
            has_read: Notify::new(),
            building: AtomicUsize::default(),
            view_from: AtomicU64::new(NO_VIEW),
            writes: AtomicUsize::default(),
            answering_until_ms: AtomicU64::default(),
            dismissal: SetOnce::new(),
            ending: SetOnce::new(),
        })
    }

    /// Opens a holder for a stream of this connection, which can be ended alone.
    pub fn stream(self: &Arc<Holder>) -> Arc<Holder> {
        let stream = Holder::new(self.account.clone(), Some(self.clone()));
        self.account.register(stream)
    }

    /// Its account.
    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Its charges of one kind.
    pub fn held(&self, kind: Kind) -> usize {
        self.sums.of(kind)
    }

    /// Whether it may take this many bytes. Any room is enough, so that nothing is too large ever
    /// to be served.
    pub fn may_take(&self, kind: Kind, bytes: usize) -> bool {
        let wanted = self.held(kind) + bytes;
        let is_assured = wanted <= ASSURED_BYTES || !self.is_late.load(Relaxed);
        // A connection can have thousands of streams, so these have no allowance.
        let is_modest = self.parent.is_none() && wanted <= ALLOWANCE_BYTES;
        is_modest && (is_assured || self.account.has_spare(kind, 2)) || self.account.room(kind) > 0
    }

    /// Charges memory, whether there is room or not.
    pub fn charge(self: &Arc<Holder>, kind: Kind, bytes: usize) -> Charge {
        self.add(kind, bytes);
        Charge {
            holder: self.clone(),
            kind,
            bytes,
        }
    }

    /// Charges an answer for which the client has to wait.
    pub fn build(self: &Arc<Holder>, bytes: usize) -> Building {
        self.building.fetch_add(1, Relaxed);
        self.account.building_bytes.fetch_add(bytes, Relaxed);
        Building(self.charge(Kind::Answer, bytes))
    }

    /// Charges memory if it [may be taken](Holder::may_take).
    pub fn try_charge(self: &Arc<Holder>, kind: Kind, bytes: usize) -> Option<Charge> {
        self.may_take(kind, bytes).then(|| self.charge(kind, bytes))
    }

    /// Charges memory up to a little beyond the limit of its kind.
    pub fn try_charge_spare(self: &Arc<Holder>, kind: Kind, bytes: usize) -> Option<Charge> {
        self.account
            .has_spare(kind, 1)
            .then(|| self.charge(kind, bytes))
    }

    /// Waits for room to build an answer, in the order of arrival.
    pub async fn reserve(self: &Arc<Holder>, bytes: usize) -> Charge {
        let is_short =
            self.parent.is_some() && self.sent_bytes.load(Relaxed) + bytes <= SHORT_STREAM_BYTES;
        if is_short && self.account.has_spare(Kind::Answer, 1) {
            return self.charge(Kind::Answer, bytes);
        }
        let _first = self.account.queue.lock().await;
        while self.account.room(Kind::Answer) == 0 {
            self.account.freed.notified().await;
        }
        self.charge(Kind::Answer, bytes)
    }

    /// Whether its client must read its answers before it gets more. Without room, a few are too many.
    pub fn is_behind(&self) -> bool {
        let unread = self.held(Kind::Answer);
        unread > UNREAD_BYTES_MAX
            || unread > FEW_UNREAD_BYTES && self.account.room(Kind::Answer) == 0
    }

    /// Waits until it [is not behind](Holder::is_behind).
    pub async fn caught_up(&self) {
        loop {
            let (has_read, ticked) = (self.has_read.notified(), self.account.ticked.notified());
            if !self.is_behind() {
                return;
            }
            tokio::select! {
                biased;
                () = has_read => {}
                () = ticked => {}
            }
        }
    }

    /// Notes that it keeps a view of the present state. Of nested guards, the outer one counts.
    pub fn keep_view(self: &Arc<Holder>) -> ViewGuard {
        let turnover = self.account.turnover.load(Relaxed);
        if self.view_from.fetch_min(turnover, Relaxed) != NO_VIEW {
            return ViewGuard(None);
        }
        self.account.views.fetch_add(1, Relaxed);
        ViewGuard(Some(self.clone()))
    }

    /// Notes a write whose outcome the client would never learn if this connection were closed.
    pub fn begin_write(&self) -> WriteGuard<'_> {
        self.writes.fetch_add(1, Relaxed);
        WriteGuard(self)
    }

    /// Whether it must not be closed before it has answered a write.
    pub(crate) fn is_spared(&self) -> bool {
        let owes_answer = self.writes.load(Relaxed) > 0
            || self.account.now_ms.load(Relaxed) < self.answering_until_ms.load(Relaxed);
        owes_answer && !self.account.is_critical.load(Relaxed)
    }

    /// Notes that its client has taken this many bytes.
    pub fn note_sent(&self, bytes: usize) {
        if self.sent_bytes.fetch_add(bytes, Relaxed) % PROGRESS_BYTES + bytes >= PROGRESS_BYTES {
            self.note_progress();
        }
    }

    /// Whether the node needs its memory back.
    pub fn is_ended(&self) -> bool {
        self.ending.initialized()
    }

    /// Waits until the node needs its memory back.
    pub async fn ended(&self) {
        self.ending.wait().await;
    }

    /// Whether this connection is to tell its client that there is no room for it, and to close.
    pub fn is_dismissed(&self) -> bool {
        self.dismissal.initialized()
    }

    /// Waits until this connection [is dismissed](Holder::is_dismissed), and returns the reason.
    pub async fn dismissed(&self) -> Refusal {
        self.dismissal.wait().await;
        Limit::ConnectionMemory.overloaded(self.account.budget() as u64)
    }

    /// The second call ends the connection.
    pub(crate) fn dismiss(&self) {
        match self.dismissal.set(()) {
            Ok(()) => {
                self.account.note_turned_away();
                self.note_progress();
            }
            Err(_) => self.end(),
        }
    }

    /// A connection that is spared is only dismissed.
    pub(crate) fn end(&self) {
        if self.is_spared() {
            // It may have been dismissed before.
            let _ = self.dismissal.set(());
        } else if self.ending.set(()).is_ok() {
            self.account.ended.fetch_add(1, Relaxed);
            self.note_progress();
        }
    }

    /// The time since its last progress.
    pub(crate) fn stalled_ms(&self) -> u64 {
        if self.building.load(Relaxed) > 0 {
            return 0;
        }
        let now_ms = self.account.now_ms.load(Relaxed);
        now_ms.saturating_sub(self.progress_ms.load(Relaxed))
    }

    fn note_progress(&self) {
        self.progress_ms
            .store(self.account.now_ms.load(Relaxed), Relaxed);
    }

    pub(crate) fn add(&self, kind: Kind, bytes: usize) {
        self.account.sums.add(kind, bytes);
        if self.sums.add(kind, bytes) == 0 && kind == Kind::Answer {
            self.note_progress();
        }
    }

    pub(crate) fn subtract(&self, kind: Kind, bytes: usize) {
        let before = self.sums.subtract(kind, bytes);
        self.account.sums.subtract(kind, bytes);
        if kind == Kind::Answer && before > FEW_UNREAD_BYTES {
            self.has_read.notify_waiters();
        }
        // After small amounts, the next tick wakes those who wait.
        if bytes >= ALLOWANCE_BYTES / 2 {
            self.account.freed.notify_one();
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.subtract(Kind::Connection, self.held(Kind::Connection));
        self.account.holders.lock().remove(&self.id);
    }
}

impl Drop for Building {
    fn drop(&mut self) {
        let Charge { holder, bytes, .. } = &self.0;
        holder.building.fetch_sub(1, Relaxed);
        holder.account.building_bytes.fetch_sub(*bytes, Relaxed);
    }
}

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        let until_ms = self.0.account.now_ms.load(Relaxed) + SLOW_MS;
        self.0.answering_until_ms.store(until_ms, Relaxed);
        self.0.writes.fetch_sub(1, Relaxed);
    }
}

impl Drop for ViewGuard {
    fn drop(&mut self) {
        if let Some(holder) = &self.0 {
            holder.view_from.store(NO_VIEW, Relaxed);
            holder.account.views.fetch_sub(1, Relaxed);
        }
    }
}
