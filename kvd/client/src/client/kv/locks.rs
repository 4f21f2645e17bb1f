//! Locks with borrowed values.

use std::time::Duration;

use super::lease::within_limits;
use super::{Error, Kv, owned};
use crate::client::Lock;

impl Kv {
    /// Waits until this client holds the lock, and renews it from then on. It is the same lock as
    /// that of `kvctl lock NAME`.
    ///
    /// If this program ends or loses the cluster, the lock is free again after `ttl`. `value` is
    /// for others to read, for example who holds the lock. The call fails if the cluster cannot be
    /// reached at its beginning. Once the client is in the queue, it waits through outages. If its
    /// key or its lease is taken away, it queues again.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let lock = kv.lock("backup", "host7", std::time::Duration::from_secs(10)).await?;
    /// // Has no effect if another client holds the lock by then.
    /// kv.txn().if_held(lock.fence()).put("last-backup", "today").run().await?;
    /// lock.release().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lock(
        &self,
        name: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Lock, Error> {
        let (name, ttl) = (checked_name(name)?, within_limits(ttl));
        Ok(self.client.lock(name, owned(value), ttl).await?)
    }

    /// Like [`lock`](Kv::lock), but returns `None` if another client holds the lock.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// match kv.try_lock("backup", "host7", std::time::Duration::from_secs(10)).await? {
    ///     Some(lock) => println!("fencing number {}", lock.fence()),
    ///     None => println!("another backup is running"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn try_lock(
        &self,
        name: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Option<Lock>, Error> {
        let (name, ttl) = (checked_name(name)?, within_limits(ttl));
        Ok(self.client.try_lock(name, owned(value), ttl).await?)
    }

    /// Like [`lock`](Kv::lock), but leaves the queue after `timeout`. It then ends as
    /// [`try_lock`](Kv::try_lock) does: `None` means that another client holds the lock, and an
    /// outage is an error. That error comes late, by up to the timeout of the client and two
    /// seconds.
    pub async fn lock_timeout(
        &self,
        name: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
        timeout: Duration,
    ) -> Result<Option<Lock>, Error> {
        let (name, ttl) = (checked_name(name)?, within_limits(ttl));
        let give_up = tokio::time::sleep(timeout);
        let lock = self.client.lock_unless(name, owned(&value), ttl, give_up);
        match lock.await? {
            Some(lock) => Ok(Some(lock)),
            None => self.try_lock(name, value, ttl).await,
        }
    }
}

pub(super) fn checked_name(name: &str) -> Result<&str, Error> {
    match name {
        "" => Err(Error::EmptyName),
        name => Ok(name),
    }
}
