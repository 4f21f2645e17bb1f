//! Owns a lease from the request for it on, so that a dropped call leaves none behind.

use std::time::Duration;

use kvd_api::protocol::Refusal;
use tokio::time::Instant;

use super::pause::{Pause, is_final};
use super::{Client, ClientError};

/// A lease that is revoked when this is dropped.
#[derive(Debug)]
pub(super) struct Grant {
    pub(super) client: Client,
    pub(super) id: u64,
    pub(super) ttl: Duration,
    /// The cluster counts the time to live from a later moment.
    pub(super) asked: Instant,
    is_owned: bool,
}

impl Grant {
    pub(super) async fn new(owner: &Client, ttl: Duration) -> Result<Grant, ClientError> {
        let (client, asked) = (owner.clone(), Instant::now());
        let granting = async move {
            let id = client.grant_lease(ttl).await?;
            Ok(Grant {
                client,
                id,
                ttl,
                asked,
                is_owned: true,
            })
        };
        owner.errands.run(granting).await
    }

    /// Waits for one attempt to revoke the lease. Further ones are made in the background.
    pub(super) async fn revoke(mut self) {
        self.is_owned = self.client.revoke_lease(self.id).await.is_err();
    }

    /// Lets the lease last for its time to live.
    pub(super) fn disown(mut self) {
        self.is_owned = false;
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        if self.is_owned {
            let revoking = revoke(self.client.clone(), self.id, self.ttl);
            self.client.errands.start(revoking);
        }
    }
}

/// Tries through an outage, for at most the time to live.
async fn revoke(client: Client, lease: u64, ttl: Duration) {
    let (began, mut pause) = (Instant::now(), Pause::new());
    loop {
        let error = match client.revoke_lease(lease).await {
            Ok(_) | Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => return,
            Err(error) => error,
        };
        if is_final(&error) || matches!(error, ClientError::Refused(_)) || began.elapsed() >= ttl {
            return tracing::debug!(lease, %error, "a dropped lease is left to expire");
        }
        pause.wait().await;
    }
}
