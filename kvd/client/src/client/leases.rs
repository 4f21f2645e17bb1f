//! Leases: keys that disappear with their owner.

use std::time::Duration;

use kvd_api::command::{Command, OpResult};
use kvd_api::lease::{LeaseChange, LeaseInfo};
use kvd_api::protocol::{Request, Response};

use super::requests::Call;
use super::{Client, ClientError, unexpected};

/// Above the ids that a cluster counts, and exact as numbers of JavaScript. A store that is made anew
/// would give a counted id to somebody else, whose lease the first owner would then renew or revoke.
const RANDOM_IDS: std::ops::Range<u64> = 1 << 52..1 << 53;

impl Client {
    /// Creates a lease. It ends after `ttl` unless it is [renewed](Client::keep_lease), and deletes
    /// its keys then. Returns its id.
    ///
    /// A `ttl` of less than a second is raised to a second.
    ///
    /// # Errors
    /// As for [`Client::write`].
    pub async fn grant_lease(&self, ttl: Duration) -> Result<u64, ClientError> {
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        let id = rand::random_range(RANDOM_IDS);
        self.grant_lease_as(id, ttl_ms).await
    }

    /// Creates a lease with this id; 0 lets the cluster choose one.
    ///
    /// # Errors
    /// As for [`Client::write`]. It is refused if there is a lease with this id.
    pub async fn grant_lease_as(&self, id: u64, ttl_ms: u64) -> Result<u64, ClientError> {
        let grant = Command::Lease(LeaseChange::Grant { id, ttl_ms });
        let result = self.write_checked(grant).await?;
        match result.results[..] {
            [OpResult::LeaseGranted { id, .. }] => Ok(id),
            _ => Err(unexpected()),
        }
    }

    /// Gives a lease its whole time to live again, and returns it.
    ///
    /// # Errors
    /// As for [`Client::read`]. [`Refusal::NoSuchLease`](kvd_api::protocol::Refusal::NoSuchLease):
    /// it has ended.
    pub async fn keep_lease(&self, id: u64) -> Result<Duration, ClientError> {
        let Response::LeaseKept { ttl_ms } = self.request(Call::KeepLease { id }).await? else {
            return Err(unexpected());
        };
        Ok(Duration::from_millis(ttl_ms))
    }

    /// The setting `limits.leases` of the node in use.
    #[doc(hidden)]
    pub async fn lease_limit(&self) -> Result<u64, ClientError> {
        let Response::LeaseLimit { leases } =
            self.request(Call::Other(Request::LeaseLimit)).await?
        else {
            return Err(unexpected());
        };
        Ok(leases)
    }

    /// Ends a lease. Returns how many keys were deleted with it.
    ///
    /// # Errors
    /// As for [`Client::write`]. It is refused if there is no such lease.
    pub async fn revoke_lease(&self, id: u64) -> Result<u64, ClientError> {
        let revoke = Command::Lease(LeaseChange::Revoke { id });
        let result = self.write_checked(revoke).await?;
        match result.results[..] {
            [OpResult::Deleted { count, .. }] => Ok(count),
            _ => Err(unexpected()),
        }
    }

    /// Returns the leases with a higher id than `after`, in the order of their ids, and whether more
    /// follow. `limit` 0 returns as many as fit into one answer.
    ///
    /// # Errors
    /// As for [`Client::read`].
    pub async fn leases(
        &self,
        after: u64,
        limit: u32,
    ) -> Result<(Vec<LeaseInfo>, bool), ClientError> {
        let answer = self.request(Call::Leases { after, limit }).await?;
        let Response::Leases { leases, more } = answer else {
            return Err(unexpected());
        };
        Ok((leases, more))
    }
}
