//! Renews the lease of a participant, and notices when its key is gone.

use std::time::Duration;

use kvd_api::command::KeyRange;
use kvd_api::protocol::Refusal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{PAUSE, Participant, is_final};
use crate::client::{Client, ClientError};

/// A lock is renewed this often during its time to live.
const RENEWALS_PER_TTL: u32 = 3;

/// Keeps a participant in place. Dropping it revokes the lease.
#[derive(Debug)]
pub(super) struct Keeper {
    /// The lease lasts at least until then, by the clock of this client. `None`: the lease or the
    /// key is gone.
    held_until: watch::Receiver<Option<Instant>>,
    /// Dropped with the keeper, which ends the task.
    _owner: watch::Sender<()>,
}

impl Keeper {
    /// `asked`: when the grant of the lease was sent.
    pub(super) fn start(client: Client, own: Participant, ttl: Duration, asked: Instant) -> Keeper {
        let (report, held_until) = watch::channel(Some(asked + ttl));
        let (owner, mut owned) = watch::channel(());
        tokio::spawn(async move {
            tokio::select! {
                () = renew(&client, own.lease, ttl, asked, &report) => {}
                () = until_gone(&client, &own) => {}
                _ = owned.changed() => {}
            }
            report.send_replace(None);
            // The owner releases the lock itself, or drops the keeper.
            while owned.changed().await.is_ok() {}
            // If this fails, the lease ends by itself.
            let _ = client.revoke_lease(own.lease).await;
        });
        Keeper {
            held_until,
            _owner: owner,
        }
    }

    /// Waits until the lease may end within this time, or the key is gone.
    pub(super) async fn ends_within(&self, time: Duration) {
        let mut held_until = self.held_until.clone();
        loop {
            let Some(until) = *held_until.borrow_and_update() else {
                return;
            };
            let until = until.checked_sub(time).unwrap_or_else(Instant::now);
            if !matches!(timeout_at(until, held_until.changed()).await, Ok(Ok(()))) {
                return;
            }
        }
    }

    /// Waits until the lease or the key is certainly gone.
    pub(super) async fn gone(&self) {
        // An error means that the task has ended.
        let _ = self.held_until.clone().wait_for(Option::is_none).await;
    }

    /// Waits until the lease is certain for this long. Returns false if it is gone.
    pub(super) async fn lasts_for(&self, time: Duration) -> bool {
        let mut held_until = self.held_until.clone();
        let is_known = |until: &Option<Instant>| until.is_none_or(|it| it >= Instant::now() + time);
        let known = held_until.wait_for(is_known).await;
        known.is_ok_and(|until| until.is_some())
    }
}

/// Renews the lease. Returns when it has ended.
async fn renew(
    client: &Client,
    lease: u64,
    ttl: Duration,
    granted: Instant,
    report: &watch::Sender<Option<Instant>>,
) {
    let mut next = granted + ttl / RENEWALS_PER_TTL;
    loop {
        sleep_until(next).await;
        // The cluster counts from a later moment, so it never frees the lock earlier.
        let asked = Instant::now();
        next = match client.keep_lease(lease).await {
            Ok(ttl) => {
                report.send_replace(Some(asked + ttl));
                asked + ttl / RENEWALS_PER_TTL
            }
            Err(ClientError::Refused(Refusal::NoSuchLease { .. }) | ClientError::Closed) => return,
            Err(_) => Instant::now() + PAUSE,
        };
    }
}

/// Returns when the key was deleted, or was taken out of its lease.
async fn until_gone(client: &Client, own: &Participant) {
    let mut seen = own.fence;
    loop {
        let range = KeyRange::Key(own.key.clone());
        let change = client.watch(range).from_revision(seen + 1).next().await;
        match &change {
            Ok(revision) if revision.changes.iter().any(|it| it.now.is_none()) => return,
            Ok(_) => {}
            // The history may be gone, or the node may have too many watchers.
            Err(ClientError::Refused(_)) => sleep(PAUSE).await,
            Err(_) => {
                sleep(PAUSE).await;
                continue;
            }
        }
        match client.confirm(own).await {
            Ok(Some(revision)) => seen = revision,
            Ok(None) => return,
            Err(error) if is_final(&error) => return,
            Err(_) => sleep(PAUSE).await,
        }
    }
}
