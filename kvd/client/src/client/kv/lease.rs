//! A lease that renews itself, and keys that end with a lease.

use std::future::pending;
use std::time::Duration;

use kvd_api::lease::{LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN};
use kvd_api::protocol::Refusal;
use tokio::time::Instant;

use super::{Error, Kv};
use crate::client::keeper::Keeper;
use crate::client::{Client, ClientError};

/// A lease that is renewed in the background, ten times in each time to live. [`Kv::lease`] creates
/// it and has an example.
///
/// Dropping it revokes the lease, which deletes its keys. If the program ends first, the lease ends
/// after its time to live.
#[derive(Debug)]
#[must_use = "a lease is revoked when it is dropped"]
pub struct Lease {
    id: u64,
    client: Client,
    keeper: Keeper,
}

impl Kv {
    /// Creates a lease that renews itself. Its keys are deleted `ttl` after this program has ended
    /// or lost the cluster. A `ttl` of less than a second is raised to a second.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let lease = kv.lease(std::time::Duration::from_secs(10)).await?;
    /// kv.put_leased("hosts/host7", "up", lease.id()).await?;
    /// lease.lost().await;
    /// eprintln!("others may take this host for dead");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let (ttl, asked) = (within_limits(ttl), Instant::now());
        let client = self.client.clone();
        let id = client.grant_lease(ttl).await?;
        let keeper = Keeper::start(client.clone(), id, ttl, asked, pending());
        keeper.hold();
        Ok(Lease { id, client, keeper })
    }

    /// Sets a key that is deleted when a lease ends. Returns the revision of the write.
    ///
    /// ```no_run
    /// # use kvd_client::{Error, Kv, Lease};
    /// # async fn example(kv: Kv, lease: Lease) -> Result<(), Error> {
    /// kv.put_leased("hosts/host7", "up", lease.id()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put_leased(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        lease: u64,
    ) -> Result<u64, Error> {
        let put = self.txn().put_leased(key, value, lease);
        Ok(put.run().await?.revision)
    }

    /// Sets a key that is deleted after `ttl`, as `kvctl set --ttl` does. The key gets a lease of
    /// its own, which nobody renews. Returns the revision of the write.
    pub async fn put_with_ttl(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<u64, Error> {
        let lease = self.client.grant_lease(within_limits(ttl)).await?;
        let written = self.put_leased(key, value, lease).await;
        if let Err(Error::Client(ClientError::Refused(_) | ClientError::NotAuthorised { .. })) =
            written
        {
            // If this fails too, the lease ends after its time to live.
            let _ = self.client.revoke_lease(lease).await;
        }
        written
    }
}

impl Lease {
    /// The id, for [`Kv::put_leased`] and `kvctl lease`.
    ///
    /// ```
    /// # async fn example(kv: kvd_client::Kv, lease: kvd_client::Lease) -> Result<(), kvd_client::Error> {
    /// kv.put_leased("hosts/host7", "up", lease.id()).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Waits until the lease may have ended: it was not renewed in time, or a renewal was refused.
    /// So a revocation by somebody else shows with the next renewal.
    ///
    /// ```no_run
    /// # async fn example(lease: kvd_client::Lease) {
    /// # async fn serve() {}
    /// tokio::select! {
    ///     () = serve() => {}
    ///     () = lease.lost() => eprintln!("the lease is lost"),
    /// }
    /// # }
    /// ```
    pub async fn lost(&self) {
        self.keeper.ends_within(Duration::ZERO).await;
    }

    /// Whether [`lost`](Lease::lost) would return at once. The renewals go on through an outage, so
    /// this becomes false again if the lease has survived it.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.keeper.may_have_ended()
    }

    /// Ends the lease, and waits until its keys are deleted. It may have ended already.
    pub async fn revoke(self) -> Result<(), Error> {
        match self.client.revoke_lease(self.id).await {
            Ok(_) | Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// The nearest time to live that a cluster grants.
pub(super) fn within_limits(ttl: Duration) -> Duration {
    ttl.clamp(
        Duration::from_millis(LEASE_TTL_MS_MIN),
        Duration::from_millis(LEASE_TTL_MS_MAX),
    )
}
