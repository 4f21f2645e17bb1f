//! Blocking leases, locks and elections.

use std::time::Duration;

use super::background::{Driven, within};
use crate::client::{self, Entry, Error};

/// A lease that the thread of the client renews. Dropping it revokes the lease.
/// See [`client::Lease`].
#[derive(Debug)]
#[must_use = "a lease is revoked when it is dropped"]
pub struct Lease(pub(super) Driven<client::Lease>);

/// A lock that is held, and that the thread of the client renews. Dropping it releases the lock.
/// See [`client::Lock`].
///
/// ```
/// # fn example(kv: kvd_client::blocking::Kv) -> Result<(), kvd_client::Error> {
/// let lock = kv.lock("backup", "host7", std::time::Duration::from_secs(10))?;
/// println!("fencing number {}", lock.fence());
/// lock.release()?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a lock is released when it is dropped"]
pub struct Lock(pub(super) Driven<client::Lock>);

/// An election among programs. See [`client::Election`].
#[derive(Clone, Debug)]
pub struct Election(pub(super) Driven<client::Election>);

/// Follows the leader of an election. See [`client::Observer`].
#[derive(Debug)]
#[must_use = "an observer does nothing until `next` is called"]
pub struct Observer(Driven<client::Observer>);

impl Lease {
    /// The id, for [`Kv::put_leased`](super::Kv::put_leased) and `kvctl lease`.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0.inner.id()
    }

    /// Waits until the lease may have ended.
    pub fn lost(&self) {
        self.0.wait(self.0.inner.lost());
    }

    /// Whether the lease may have ended.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.0.inner.is_lost()
    }

    /// Ends the lease, and waits until its keys are deleted.
    pub fn revoke(self) -> Result<(), Error> {
        self.0.finish(client::Lease::revoke)
    }
}

impl Lock {
    /// The fencing number. Each later holder has a higher one.
    ///
    /// ```
    /// # fn example(kv: kvd_client::blocking::Kv, lock: kvd_client::blocking::Lock) -> Result<(), kvd_client::Error> {
    /// kv.txn().if_held(lock.fence()).put("last-backup", "today").run()?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn fence(&self) -> u64 {
        self.0.inner.fence()
    }

    /// The key that holds the lock.
    #[must_use]
    pub fn key(&self) -> &client::Bytes {
        self.0.inner.key()
    }

    /// The refusal of the cluster, if this client has lost its right to the lock.
    #[must_use]
    pub fn refusal(&self) -> Option<&str> {
        self.0.inner.refusal()
    }

    /// The lease of the lock. Other keys may use it too: they disappear with the lock.
    #[must_use]
    pub fn lease(&self) -> u64 {
        self.0.inner.lease()
    }

    /// Waits until the lock may be lost.
    pub fn lost(&self) {
        self.0.wait(self.0.inner.lost());
    }

    /// Like [`lost`](Lock::lost), but returns this much earlier if renewals fail.
    pub fn lost_within(&self, time: Duration) {
        self.0.wait(self.0.inner.lost_within(time));
    }

    /// Whether the lock may be lost.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.0.inner.is_lost()
    }

    /// Replaces the value that others read. Returns false if the lock is not held.
    pub fn set_value(&self, value: impl AsRef<[u8]>) -> Result<bool, Error> {
        Ok(self.0.wait(self.0.inner.set_value(value))?)
    }

    /// Releases the lock, and waits until it is free.
    ///
    /// ```
    /// # fn example(lock: kvd_client::blocking::Lock) -> Result<(), kvd_client::Error> {
    /// lock.release()?; // The next client in the queue holds it.
    /// # Ok(())
    /// # }
    /// ```
    pub fn release(self) -> Result<(), Error> {
        Ok(self.0.finish(client::Lock::release)?)
    }
}

impl Election {
    /// Waits until this client leads. It leads for as long as it holds the returned lock.
    pub fn campaign(&self, value: impl AsRef<[u8]>, ttl: Duration) -> Result<Lock, Error> {
        let lock = self.0.wait(self.0.inner.campaign(value, ttl))?;
        Ok(Lock(self.0.with(lock)))
    }

    /// The key of the leader, if there is one.
    pub fn leader(&self) -> Result<Option<Entry>, Error> {
        self.0.wait(self.0.inner.leader())
    }

    /// Follows the leader, without being a candidate.
    pub fn observe(&self) -> Observer {
        Observer(self.0.with(self.0.inner.observe()))
    }
}

impl Observer {
    /// Returns the present leader at the first call. Later calls wait for a change.
    #[expect(
        clippy::should_implement_trait,
        reason = "`None` means that nobody leads"
    )]
    pub fn next(&mut self) -> Result<Option<Entry>, Error> {
        self.0.wait_mut(async |it| it.next().await)
    }

    /// Like [`next`](Observer::next), but returns `None` after `timeout`. `Some(None)` means that
    /// nobody leads.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<Option<Entry>>, Error> {
        let next = self.0.wait_mut(async |it| within(timeout, it.next()).await);
        next.transpose()
    }
}
