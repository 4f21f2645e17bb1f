//! The places that `limits.etcd_clients` counts.
//!
//! A client with a password connects to every node, and may make no call there for days. So free
//! places are lent to connections that have proved nothing. A user who finds none takes one back.

use std::net::IpAddr;
use std::sync::Arc;

use kvd_account::{Account, Door, Kind};
use kvd_api::auth::Principal;
use kvd_api::share::{Portion, Shares};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

use crate::node::lobby::Guests;

pub(super) struct Places {
    count: usize,
    shares: Mutex<Shares>,
    free: Arc<Semaphore>,
    /// Dropping a sender ends its connection.
    lent: Mutex<Guests<(OwnedSemaphorePermit, oneshot::Sender<()>)>>,
    account: Arc<Account>,
}

/// The place of a user, until this is dropped.
pub(super) type Place = (OwnedSemaphorePermit, Portion);

/// A lent place, until this is dropped.
pub(super) struct Loan<'a> {
    places: &'a Places,
    pub(super) number: u64,
    /// Completes when the place is taken back.
    pub(super) ended: oneshot::Receiver<()>,
}

impl Places {
    pub(super) fn new(count: usize, account: Arc<Account>) -> Places {
        let free = Arc::new(Semaphore::new(count.min(Semaphore::MAX_PERMITS)));
        Places {
            count,
            shares: Mutex::default(),
            free,
            lent: Mutex::default(),
            account,
        }
    }

    /// Lends a free place. Loans leave half of the free memory to others.
    pub(super) fn lend(&self, to: IpAddr) -> Option<Loan<'_>> {
        let mut lent = self.lent.lock();
        if lent.count() * Door::Lobby.connection_bytes() >= self.account.room(Kind::Connection) {
            return None;
        }
        let permit = self.free.clone().try_acquire_owned().ok()?;
        let (stay, ended) = oneshot::channel();
        let number = lent.add(to, Instant::now(), (permit, stay));
        Some(Loan {
            places: self,
            number,
            ended,
        })
    }

    /// A place for a user, who may have a loan.
    pub(super) fn take(&self, user: &Principal, loan: Option<u64>) -> Result<Place, String> {
        let too_many = |whose: &str| {
            format!(
                "too many connections{whose}; limits.etcd_clients is {}",
                self.count
            )
        };
        let mut lent = self.lent.lock();
        let free = self.free.available_permits() + lent.count();
        let portion = self.shares.lock().take(user.borrowed(), free, self.count);
        let portion = portion.map_err(|_| too_many(&format!(" of user {}", user.user())))?;
        let is_full =
            self.free.available_permits() == 0 || self.account.room(Kind::Connection) == 0;
        let other = || Some(is_full.then(|| lent.oldest_of_busiest_address())??.0);
        if let Some(number) = loan.or_else(other) {
            lent.remove(number, true);
        }
        let permit = self.free.clone().try_acquire_owned();
        Ok((permit.map_err(|_| too_many(""))?, portion))
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        self.places.lent.lock().remove(self.number, true);
    }
}
