//! Seats for the connections that have no place among the clients: those in their handshake,
//! and those without a valid certificate.
//!
//! Anybody can open such a connection, so a seat is never kept for long. If all are taken, a new
//! connection gets the seat of the oldest one from the address that has the most.

mod guests;

use std::future::{Future as _, poll_fn};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, Sleep, sleep, timeout_at};

pub(super) use self::guests::Guests;
use self::guests::SEATS;

/// How long a connection keeps its seat, however much it sends.
const STAY_MAX: Duration = Duration::from_secs(5);

/// How long a login may keep its seat in the lobby. It may have to wait for others.
pub(super) const LOGIN_STAY: Duration = Duration::from_secs(45);

/// Dropping a sender ends its connection.
type SharedGuests = Arc<Mutex<Guests<oneshot::Sender<()>>>>;

pub(super) struct Lobby {
    seats: Arc<Semaphore>,
    guests: SharedGuests,
}

/// The seat of one connection.
pub(super) struct Seat {
    _permit: OwnedSemaphorePermit,
    guests: SharedGuests,
    number: u64,
    is_client: bool,
    displaced: oneshot::Receiver<()>,
    deadline: Pin<Box<Sleep>>,
    is_lost: bool,
}

impl Lobby {
    pub(super) fn new() -> Lobby {
        Lobby {
            seats: Arc::new(Semaphore::new(SEATS)),
            guests: SharedGuests::default(),
        }
    }

    /// Finds a seat for a connection from this address.
    pub(super) async fn enter(&self, from: IpAddr) -> Seat {
        let permit = self.free_seat().await;
        let (sender, displaced) = oneshot::channel();
        let number = self.guests.lock().add(from, Instant::now(), sender);
        Seat {
            _permit: permit,
            guests: self.guests.clone(),
            number,
            is_client: false,
            displaced,
            deadline: Box::pin(sleep(STAY_MAX)),
            is_lost: false,
        }
    }

    /// A displaced connection frees its seat only when it is closed, so the seats bound the file
    /// descriptors.
    async fn free_seat(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = self.seats.clone().try_acquire_owned() {
            return permit;
        }
        loop {
            let again = self.guests.lock().displace(Instant::now());
            if let Ok(permit) = timeout_at(again, self.seats.clone().acquire_owned()).await {
                return permit.expect("nobody closes the semaphore");
            }
        }
    }
}

impl Seat {
    /// Frees the seat of a connection that has shown a valid certificate.
    pub(super) fn leave_as_client(mut self) {
        self.is_client = true;
    }

    /// Lets the connection stay this long from now on. It can still be displaced.
    pub(super) fn prolong(&mut self, time: Duration) {
        self.deadline.as_mut().reset(Instant::now() + time);
    }

    /// Waits until the connection must end.
    pub(super) async fn lost(&mut self) {
        poll_fn(|context| {
            if self.is_lost(context) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }

    /// Whether the connection must end. If not, the task is woken when it must.
    pub(super) fn is_lost(&mut self, context: &mut Context<'_>) -> bool {
        self.is_lost = self.is_lost
            || Pin::new(&mut self.displaced).poll(context).is_ready()
            || self.deadline.as_mut().poll(context).is_ready();
        self.is_lost
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.guests.lock().remove(self.number, self.is_client);
    }
}
