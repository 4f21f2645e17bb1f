//! Backpressure for large requests, from their first bytes to their answers.
//!
//! A connection waits for room before it reads such a request. Meanwhile the window of its transport
//! holds the client up, so nothing has to be refused.
//!
//! A sender that falls silent must not block the others. Its request is set aside with the bytes
//! that have arrived, and waits again when the sender goes on.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until};

use crate::Account;

/// The room is divided into this many parts, so that the budget can change while parts are taken.
const PARTS: usize = 1 << 16;

/// How long a request may take to arrive, apart from the time that it waits for room.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);

/// A request whose sender is silent for this long makes way. It is short, because the requests of a
/// dead client get their room one after the other.
const SILENCE_SHORT: Duration = Duration::from_millis(100);

/// The same for a sender that has gone on before, so that a distant one need not queue after each
/// round trip. Also the silence after which a request ends that cannot be set aside.
const SILENCE_LONG: Duration = Duration::from_secs(1);

/// What any connection may hold in its buffers. It does not count when a request is set aside.
const CONNECTION_BYTES: usize = 128 << 10;

/// The free parts for requests that are read, and for those that are set aside.
#[derive(Debug)]
pub(crate) struct Uploads {
    read: Arc<Semaphore>,
    aside: Arc<Semaphore>,
}

/// The room for one request. It is returned when this is dropped.
#[derive(Debug)]
pub struct Upload {
    account: Arc<Account>,
    parts: u32,
    /// For the whole request if it has room, and otherwise for the bytes that are set aside.
    permit: Option<OwnedSemaphorePermit>,
    has_room: bool,
    /// The silence after which the request makes way.
    patience: Duration,
    complete_by: Instant,
}

impl Default for Uploads {
    fn default() -> Uploads {
        let [read, aside] = [PARTS, 2 * PARTS].map(|parts| Semaphore::new(parts).into());
        Uploads { read, aside }
    }
}

impl Account {
    /// Begins a request of this length. Its room is not taken yet.
    pub fn upload(self: &Arc<Account>, bytes: usize) -> Upload {
        Upload {
            account: self.clone(),
            parts: self.parts_for(bytes),
            permit: None,
            has_room: bytes < Upload::LARGE_BYTES,
            patience: SILENCE_SHORT,
            complete_by: Instant::now() + ARRIVAL_MAX,
        }
    }

    /// Uploads share a 32nd of the budget. A longer one gets all of that.
    fn parts_for(&self, bytes: usize) -> u32 {
        let part_bytes = self.budget.0.load(Relaxed).div_ceil(32 * PARTS).max(1);
        bytes.div_ceil(part_bytes).min(PARTS) as u32
    }
}

impl Upload {
    /// Shorter requests never wait here.
    pub const LARGE_BYTES: usize = 8 << 10;

    /// Takes the room if that needs no waiting. Returns whether the request has it.
    pub fn try_take(&mut self) -> bool {
        let free = &self.account.uploads.read;
        if !self.has_room
            && let Ok(permit) = free.clone().try_acquire_many_owned(self.parts)
        {
            self.permit = Some(permit);
            self.has_room = true;
        }
        self.has_room
    }

    /// Waits until the request has room. Call it before each [`Upload::receive`], and after the last.
    pub async fn take(&mut self) {
        if !self.has_room {
            let (begun, free) = (Instant::now(), self.account.uploads.read.clone());
            let permit = free.acquire_many_owned(self.parts).await;
            self.permit = Some(permit.expect("nobody closes the semaphore"));
            self.has_room = true;
            self.complete_by += begun.elapsed();
        }
    }

    /// Waits for `more` after `received` bytes. `None` if the sender has taken too long.
    pub async fn receive<F: Future>(&mut self, received: usize, more: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            more = more => Some(more),
            () = self.bear_silence(received) => None,
        }
    }

    /// Runs while the sender is silent, and returns when the request must end.
    pub async fn bear_silence(&mut self, received: usize) {
        let begun = Instant::now();
        sleep_until(self.complete_by.min(begun + self.patience)).await;
        while self.has_room && self.permit.is_some() && Instant::now() < self.complete_by {
            // A request that waits takes all parts that are free.
            let is_in_the_way = self.account.uploads.read.available_permits() == 0;
            if is_in_the_way && !self.set_aside(received) && begun.elapsed() >= SILENCE_LONG {
                return;
            }
            sleep(SILENCE_SHORT).await;
        }
        sleep_until(self.complete_by).await;
    }

    /// Returns whether that was possible.
    fn set_aside(&mut self, received: usize) -> bool {
        let account = &self.account;
        let parts = account.parts_for(received.saturating_sub(CONNECTION_BYTES));
        if let Ok(permit) = account.uploads.aside.clone().try_acquire_many_owned(parts) {
            self.permit = Some(permit);
            self.has_room = false;
            self.patience = SILENCE_LONG;
        }
        !self.has_room
    }
}
