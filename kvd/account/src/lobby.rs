//! Seats for the connections that have no slot among the clients: those in their handshake,
//! and those without a valid certificate.
//!
//! Anybody can open such a connection, so a seat is never kept for long. If all are taken, a new
//! connection borrows a free slot. Without one it gets the seat of the oldest connection from the
//! address that has the most.

mod guests;

use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, Sleep, sleep, timeout, timeout_at};

use self::guests::{Guests, SEATS};
use crate::Slots;

/// How long a connection keeps its seat, however much it sends.
const STAY_MAX: Duration = Duration::from_secs(5);

/// How long a login may keep its seat in the lobby. It may have to wait for others.
const LOGIN_STAY: Duration = Duration::from_secs(45);

/// How long a connection waits for a seat before it borrows a slot. The handshakes that can go on
/// run meanwhile, so a busy thread does not begin thousands of which none ends in time.
const BORROW_AFTER: Duration = Duration::from_millis(1);

/// How often a connection without a seat asks for a slot.
const BORROW_AGAIN: Duration = Duration::from_millis(20);

/// Dropping a sender ends its connection. A lent slot is free at once then.
pub(crate) type SharedGuests =
    Arc<Mutex<Guests<(oneshot::Sender<()>, Option<OwnedSemaphorePermit>)>>>;

/// The seats of one listener.
#[derive(Debug)]
pub struct Lobby {
    seats: Arc<Semaphore>,
    guests: SharedGuests,
}

/// The seat of one connection, or its lent slot.
#[derive(Debug)]
pub struct Seat {
    /// `None` for a lent slot.
    in_lobby: Option<OwnedSemaphorePermit>,
    /// `None` for a slot that is lent for any time.
    deadline: Option<Pin<Box<Sleep>>>,
    guests: SharedGuests,
    number: u64,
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
        self.seat(from, free_permit(&self.seats, &self.guests).await)
    }

    /// The same, but nobody is displaced while one of these slots can be borrowed.
    pub async fn enter_or_borrow(&self, from: IpAddr, slots: &Slots) -> Seat {
        loop {
            if let Ok(permit) = self.seats.clone().try_acquire_owned() {
                return self.seat(from, permit);
            }
            if let Some(mut loan) = slots.lend_for_handshake(from) {
                if let Ok(permit) = timeout(BORROW_AFTER, acquire(&self.seats)).await {
                    return self.seat(from, permit);
                }
                loan.deadline = Some(Box::pin(sleep(STAY_MAX)));
                return loan;
            }
            // Handshakes that end make room for loans, so those are tried again soon.
            let again = self.guests.lock().displace(Instant::now());
            let again = again.min(Instant::now() + BORROW_AGAIN);
            if let Ok(permit) = timeout_at(again, acquire(&self.seats)).await {
                return self.seat(from, permit);
            }
        }
    }

    fn seat(&self, from: IpAddr, permit: OwnedSemaphorePermit) -> Seat {
        let mut seat = Seat::new(&self.guests, from, None);
        seat.in_lobby = Some(permit);
        seat.deadline = Some(Box::pin(sleep(STAY_MAX)));
        seat
    }
}

/// Waits for a permit, and displaces the guests that hold one when their time has come. A displaced
/// connection frees its seat only when it is closed, so the seats bound the file descriptors.
pub(crate) async fn free_permit(
    permits: &Arc<Semaphore>,
    guests: &SharedGuests,
) -> OwnedSemaphorePermit {
    if let Ok(permit) = permits.clone().try_acquire_owned() {
        return permit;
    }
    // It keeps its place in the queue of the semaphore.
    let mut acquiring = pin!(acquire(permits));
    loop {
        let again = guests.lock().displace(Instant::now());
        if let Ok(permit) = timeout_at(again, &mut acquiring).await {
            return permit;
        }
    }
}

async fn acquire(permits: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    let permit = permits.clone().acquire_owned().await;
    permit.expect("nobody closes the semaphore")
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
            deadline: None,
            guests: guests.clone(),
            number: guests.lock().add(from, Instant::now(), (sender, slot)),
            displaced,
        }
    }

    /// Tells it from the other seats.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Its [number](Seat::number), if it is a lent slot.
    pub fn loan(&self) -> Option<u64> {
        self.in_lobby.is_none().then_some(self.number)
    }

    /// Lets a connection whose handshake is over stay for any time, if it has or gets a lent slot.
    pub fn settle(&mut self, from: IpAddr, slots: &Slots) {
        if self.loan().is_some() {
            self.deadline = None;
        } else if let Some(loan) = slots.lend(from) {
            *self = loan;
        }
    }

    /// Lets the connection stay for a login. It can still be displaced.
    pub fn prolong(&mut self) {
        if let Some(deadline) = &mut self.deadline {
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
        match &mut self.deadline {
            Some(deadline) => deadline.as_mut().poll(context),
            None => Poll::Pending,
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.guests.lock().remove(self.number);
    }
}

#[cfg(test)]
mod tests;
