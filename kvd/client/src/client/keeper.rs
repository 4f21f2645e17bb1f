//! Renews a lease in the background, and knows how long it lasts.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvd_api::protocol::Refusal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::grant::Grant;
use super::pause::{PAUSE_MIN, is_final};
use super::{Client, ClientError};

/// A holder renews this often during the time to live. The time since its last renewal is missing
/// from the outage that it survives.
const HOLDER_RENEWALS_PER_TTL: u32 = 10;

/// A waiter has only its place to lose, and there may be many of them.
const WAITER_RENEWALS_PER_TTL: u32 = 3;

/// Keeps a lease alive. Dropping it revokes the lease.
#[derive(Debug)]
pub(super) struct Keeper {
    /// The lease lasts at least until then, by the clock of this client. `None`: the lease or the
    /// key is gone.
    held_until: watch::Receiver<Option<Instant>>,
    /// Renewals in each time to live. It is dropped with the keeper, which ends the task.
    renewals: watch::Sender<u32>,
    /// The refusal message, if the client has lost its right to the key or the lease.
    refusal: Arc<OnceLock<String>>,
    _grant: Grant,
}

impl Keeper {
    /// The renewals end when `gone` completes.
    pub(super) fn start(
        grant: Grant,
        gone: impl Future<Output = Option<ClientError>> + Send + 'static,
    ) -> Keeper {
        let Grant { id, ttl, asked, .. } = grant;
        let client = grant.client.clone();
        let (report, held_until) = watch::channel(Some(asked + ttl));
        let (renewals, mut owned) = watch::channel(WAITER_RENEWALS_PER_TTL);
        let refusal = Arc::<OnceLock<String>>::default();
        let reason = refusal.clone();
        tokio::spawn(async move {
            let error = tokio::select! {
                error = renew(&client, id, ttl, asked, owned.clone(), &report) => error,
                error = gone => error,
                () = until_dropped(&mut owned) => None,
            };
            if let Some(ClientError::NotAuthorised { why, .. }) = error {
                reason.get_or_init(|| why);
            }
            report.send_replace(None);
        });
        Keeper {
            held_until,
            renewals,
            refusal,
            _grant: grant,
        }
    }

    pub(super) fn refusal(&self) -> Option<&str> {
        self.refusal.get().map(String::as_str)
    }

    /// Renews as often as a holder must.
    pub(super) fn hold(&self) {
        self.renewals.send_replace(HOLDER_RENEWALS_PER_TTL);
    }

    /// Whether the lease may have ended, or the key is gone.
    pub(super) fn may_have_ended(&self) -> bool {
        let until = *self.held_until.borrow();
        until.is_none_or(|until| until <= Instant::now())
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

async fn until_dropped(renewals: &mut watch::Receiver<u32>) {
    while renewals.changed().await.is_ok() {}
}

/// Renews the lease. Returns when it has ended or the keeper was dropped, or with an error that
/// repeating cannot mend.
async fn renew(
    client: &Client,
    lease: u64,
    ttl: Duration,
    mut renewed: Instant,
    mut renewals: watch::Receiver<u32>,
    report: &watch::Sender<Option<Instant>>,
) -> Option<ClientError> {
    loop {
        let due = renewed + ttl / *renewals.borrow_and_update();
        match timeout_at(due, renewals.changed()).await {
            Ok(Ok(())) => continue,
            Ok(Err(_dropped)) => return None,
            Err(_due) => {}
        }
        // The cluster counts from a later moment, so it never frees the lock earlier.
        let asked = Instant::now();
        match client.keep_lease(lease).await {
            Ok(ttl) => {
                report.send_replace(Some(asked + ttl));
                renewed = asked;
            }
            Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => return None,
            Err(error) if is_final(&error) => return Some(error),
            // This pause does not grow, because the lease is running out.
            Err(_) => sleep(PAUSE_MIN).await,
        }
    }
}
