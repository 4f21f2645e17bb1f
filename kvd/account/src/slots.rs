//! A configured limit for the connections of a listener, with a quota for each user.
//!
//! A client with a password connects to every node, and may make no call there for days. So free
//! slots can be lent to connections that have proved nothing. A user who finds none takes one back.

use std::net::IpAddr;
use std::sync::Arc;

use kvd_api::auth::PrincipalRef;
use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;
use kvd_api::quota::{Claim, Quotas};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::lobby::{SharedGuests, free_permit};
use crate::{Account, Kind, Listener, Seat};

/// The slots under one limit.
#[derive(Debug)]
pub struct Slots {
    account: Arc<Account>,
    limit: Limit,
    count: usize,
    free: Arc<Semaphore>,
    quotas: Mutex<Quotas>,
    lent: SharedGuests,
}

/// The slot of one connection, until this is dropped.
#[derive(Debug)]
pub struct Slot {
    permit: OwnedSemaphorePermit,
    claim: Option<Claim>,
}

impl Account {
    /// Makes `count` slots. Their refusals name `limit`.
    pub fn slots(self: &Arc<Account>, limit: Limit, count: usize) -> Arc<Slots> {
        Arc::new(Slots {
            account: self.clone(),
            limit,
            count,
            free: Semaphore::new(count.min(Semaphore::MAX_PERMITS)).into(),
            quotas: Mutex::default(),
            lent: Arc::default(),
        })
    }
}

impl Slots {
    /// Their number, taken or not.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Waits for a slot, which has no user yet. It takes a loan back once that has had its time.
    pub async fn wait(&self) -> Slot {
        Slot {
            permit: free_permit(&self.free, &self.lent).await,
            claim: None,
        }
    }

    /// Counts a slot for its first user, or refuses a user who has used up the quota.
    pub fn assign(&self, slot: &mut Slot, who: PrincipalRef<'_>) -> Result<(), Refusal> {
        if slot.claim.is_none() && !who.is_anonymous() {
            let free = self.free.available_permits() + self.lent.lock().count();
            slot.claim = Some(self.claim(who, free + 1)?);
        }
        Ok(())
    }

    /// Takes a slot at once, or refuses. `loan` is the [number](Seat::number) of the user's lent slot.
    pub fn take(&self, who: PrincipalRef<'_>, loan: Option<u64>) -> Result<Slot, Refusal> {
        let mut lent = self.lent.lock();
        let free = self.free.available_permits();
        if free + lent.count() == 0 {
            return Err(self.refuse());
        }
        let claim = Some(self.claim(who, free + lent.count())?);
        let is_full = free == 0 || self.account.room(Kind::Connection) == 0;
        let other = || Some(is_full.then(|| lent.oldest_of_busiest_address(0))??.0);
        if let Some(number) = loan.or_else(other) {
            lent.remove(number);
        }
        let permit = self.free.clone().try_acquire_owned();
        let permit = permit.map_err(|_| self.refuse())?;
        Ok(Slot { permit, claim })
    }

    /// Lends a free slot for any time. Loans leave half of the room for connections to others.
    pub(crate) fn lend(&self, to: IpAddr) -> Option<Seat> {
        let lent_bytes = self.lent.lock().count() * Listener::Lobby.connection_bytes();
        let permit = self.free.clone().try_acquire_owned().ok()?;
        let has_room = lent_bytes < self.account.room(Kind::Connection);
        has_room.then(|| Seat::new(&self.lent, to, Some(permit)))
    }

    /// As [`Slots::lend`], and leaves half of the free slots to the clients whose handshakes end.
    pub(crate) fn lend_for_handshake(&self, to: IpAddr) -> Option<Seat> {
        let leaves_half = self.lent.lock().count() + 1 < self.free.available_permits();
        leaves_half.then(|| self.lend(to))?
    }

    /// Turns a client away because all slots are taken.
    pub fn refuse(&self) -> Refusal {
        self.account.note_turned_away();
        self.limit.overloaded(self.count as u64)
    }

    fn claim(&self, who: PrincipalRef<'_>, free: usize) -> Result<Claim, Refusal> {
        let claim = self.quotas.lock().take(who, free, self.count);
        claim.map_err(|held| self.limit.overloaded_by(who.user(), held))
    }
}

impl Slot {
    /// Whether all slots of its kind are taken.
    pub fn is_crowded(&self) -> bool {
        self.permit.semaphore().available_permits() == 0
    }
}
