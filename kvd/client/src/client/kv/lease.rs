//! A lease that renews itself, and keys that end with a lease.

use std::future::pending;
use std::time::Duration;

use kvd_api::command::{CmpOp, Command};
use kvd_api::lease::{LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN};
use kvd_api::protocol::Refusal;
use kvd_api::transaction::{Condition, Step, Transaction};

use super::{Error, Kv, owned};
use crate::client::grant::Grant;
use crate::client::keeper::Keeper;
use crate::client::keys::checked;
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
        let grant = Grant::new(&self.client, within_limits(ttl)).await?;
        let (id, client) = (grant.id, self.client.clone());
        let keeper = Keeper::start(grant, Duration::ZERO, pending());
        keeper.hold();
        Ok(Lease { id, client, keeper })
    }

    /// A lease for keys that are put back after any loss. It is renewed only three times in each time to
    /// live.
    #[doc(hidden)]
    pub async fn quiet_lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let grant = Grant::new(&self.client, within_limits(ttl)).await?;
        let (id, client) = (grant.id, self.client.clone());
        let keeper = Keeper::start(grant, Duration::ZERO, pending());
        Ok(Lease { id, client, keeper })
    }

    /// Sets a key that is deleted when the lease with this [id](Lease::id) ends. Returns the
    /// revision of the write.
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
        let grant = Grant::new(&self.client, within_limits(ttl)).await?;
        let mut put = Transaction::default();
        put.then.push(Step::PutLeased {
            key: owned(key),
            value: owned(value),
            lease: grant.id,
            want_previous: false,
        });
        let sent = self.client.submit(Command::strict(put)).await;
        // The outcome decides about the lease: revoking it after the write would delete the key.
        let settling = async move {
            let written = async { checked(sent?.result().await?) }.await;
            match written {
                Ok(_) | Err(ClientError::Unknown { .. }) => grant.disown(),
                Err(ClientError::Refused(_) | ClientError::NotAuthorised { .. }) => {
                    grant.revoke().await
                }
                // The caller should not wait for the outage a second time.
                Err(_) => drop(grant),
            }
            written
        };
        Ok(self.client.errands.run(settling).await?.revision)
    }

    /// Whether a key belongs to this lease. 0 stands for no lease, which an absent key has too.
    /// Reads do not tell the lease of a key, so this costs as much as a write.
    pub async fn has_lease(&self, key: impl AsRef<[u8]>, lease: u64) -> Result<bool, Error> {
        let (key, op) = (owned(key), CmpOp::Equal);
        let check = self.txn().when(Condition::Lease { key, op, lease });
        Ok(check.run().await?.succeeded)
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
