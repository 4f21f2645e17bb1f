//! Seats for the connections that have no slot among the clients: those in their handshake,
//! and those without a valid certificate.
//!
//! Anybody can open such a connection, so a seat is never kept for long. If all are taken, a new
//! connection gets the seat of the oldest one from the address that has the most.

mod guests;

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, Sleep, sleep, timeout_at};

use self::guests::{Guests, SEATS};

/// How long a connection keeps its seat, however much it sends.
const STAY_MAX: Duration = Duration::from_secs(5);

/// How long a login may keep its seat in the lobby. It may have to wait for others.
const LOGIN_STAY: Duration = Duration::from_secs(45);

/// Dropping a sender ends its connection. A lent slot is free at once then.
pub(crate) type SharedGuests =
    Arc<Mutex<Guests<(oneshot::Sender<()>, Option<OwnedSemaphorePermit>)>>>;

/// The seats of one listener.
#[derive(Debug)]
pub struct Lobby {
    seats: Arc<Semaphore>,
    guests: SharedGuests,
}

/// The seat of one connection, or its [lent slot](crate::Slots::lend).
#[derive(Debug)]
pub struct Seat {
    /// With its deadline. `None` for a lent slot.
    in_lobby: Option<(OwnedSemaphorePermit, Pin<Box<Sleep>>)>,
    guests: SharedGuests,
    number: u64,
    is_client: bool,
    displaced: oneshot::Receiver<()>,
}

impl Default for Lobby {
    fn default() -> Lobby {
        Lobby {
            seats: Arc::new(Semaphore::new(SEATS)),
            guests: SharedGuests::default(),
        }
    }
}

impl Lobby {
    /// Finds a seat for a connection from this address.
    pub async fn enter(&self, from: IpAddr) -> Seat {
        let permit = self.free_seat().await;
        let mut seat = Seat::new(&self.guests, from, None);
        seat.in_lobby = Some((permit, Box::pin(sleep(STAY_MAX))));
        seat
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
    pub(crate) fn new(
        guests: &SharedGuests,
        from: IpAddr,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Seat {
        let (sender, displaced) = oneshot::channel();
        Seat {
            in_lobby: None,
            guests: guests.clone(),
            number: guests.lock().add(from, Instant::now(), (sender, slot)),
            is_client: false,
            displaced,
        }
    }

    /// Tells it from the other seats.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Frees the seat of a connection that has shown a valid certificate.
    pub fn leave_as_client(mut self) {
        self.is_client = true;
    }

    /// Lets the connection stay for a login. It can still be displaced.
    pub fn prolong(&mut self) {
        if let Some((_, deadline)) = &mut self.in_lobby {
            deadline.as_mut().reset(Instant::now() + LOGIN_STAY);
        }
    }
}

/// Ready from the moment at which the connection must end.
impl Future for Seat {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.displaced.is_terminated() || Pin::new(&mut self.displaced).poll(context).is_ready()
        {
            return Poll::Ready(());
        }
        match &mut self.in_lobby {
            Some((_, deadline)) => deadline.as_mut().poll(context),
            None => Poll::Pending,
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.guests.lock().remove(self.number, self.is_client);
    }
}
