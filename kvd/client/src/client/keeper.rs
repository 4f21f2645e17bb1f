//! Renews a lease in the background, and knows how long it lasts.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvd_api::protocol::Refusal;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::grant::Grant;
use super::pause::{PAUSE_MIN, is_final};
use super::{Client, ClientError, ClientOptions, IN_FLIGHT_MAX};

/// A holder renews this often during the time to live. The time since its last renewal is missing
/// from the outage that it survives.
const HOLDER_RENEWALS_PER_TTL: u32 = 10;

/// A waiter has only its place to lose, and there may be many of them.
const WAITER_RENEWALS_PER_TTL: u32 = 3;

/// A renewal does not wait for the answers to those before it. Otherwise a holder would be certain
/// only of its time to live less two commits. This many cover half of the time to live, and more
/// would only pile up in an outage.
const RENEWALS_IN_FLIGHT_MAX: usize = HOLDER_RENEWALS_PER_TTL as usize / 2;

/// The latest grant or renewal that the cluster has confirmed.
#[derive(Clone, Copy, Debug)]
struct Confirmed {
    /// The lease lasts at least until then, by the clock of this client.
    until: Instant,
    /// How long the answer took.
    took: Duration,
}

impl Confirmed {
    /// The cluster counts from a later moment than `asked`, so it never ends the lease earlier.
    fn now(asked: Instant, ttl: Duration) -> Confirmed {
        Confirmed {
            until: asked + ttl,
            took: asked.elapsed(),
        }
    }
}

/// Keeps a lease alive. Dropping it revokes the lease.
#[derive(Debug)]
pub(super) struct Keeper {
    /// `None`: the lease or the key is gone.
    confirmed: watch::Receiver<Option<Confirmed>>,
    /// Renewals in each time to live. It is dropped with the keeper, which ends the task.
    renewals: watch::Sender<u32>,
    /// The refusal message, if the client has lost its right to the key or the lease.
    refusal: Arc<OnceLock<String>>,
    grant: Grant,
    /// No renewal is sent before.
    quiet_until: Instant,
}

impl Keeper {
    /// The renewals begin when the lease is `quiet` old, and end when `gone` completes.
    pub(super) fn start(
        grant: Grant,
        quiet: Duration,
        gone: impl Future<Output = Option<ClientError>> + Send + 'static,
    ) -> Keeper {
        let Grant { id, ttl, asked, .. } = grant;
        let client = grant.client.clone();
        let (report, confirmed) = watch::channel(Some(Confirmed::now(asked, ttl)));
        let (renewals, mut owned) = watch::channel(WAITER_RENEWALS_PER_TTL);
        let refusal = Arc::<OnceLock<String>>::default();
        let reason = refusal.clone();
        tokio::spawn(async move {
            let renewals = owned.clone();
            let renewing = async {
                sleep_until(asked + quiet).await;
                renew(&client, id, ttl, asked, renewals, &report).await
            };
            let error = tokio::select! {
                error = renewing => error,
                error = gone => error,
                () = until_dropped(&mut owned) => None,
            };
            if let Some(ClientError::NotAuthorised { why, .. }) = error {
                reason.get_or_init(|| why);
            }
            report.send_replace(None);
        });
        Keeper {
            confirmed,
            renewals,
            refusal,
            grant,
            quiet_until: asked + quiet,
        }
    }

    /// The end of the first time to live, if the lease may have been renewed beyond it.
    pub(super) fn renewed_beyond(&self) -> Option<Instant> {
        (Instant::now() >= self.quiet_until).then(|| self.grant.asked + self.grant.ttl)
    }

    /// Stops the renewals, and lets the lease expire.
    pub(super) fn disown(self) {
        self.grant.disown();
    }

    pub(super) fn refusal(&self) -> Option<&str> {
        self.refusal.get().map(String::as_str)
    }

    /// Renews as often as a holder must.
    pub(super) fn hold(&self) {
        self.renewals.send_replace(HOLDER_RENEWALS_PER_TTL);
    }

    /// How long the cluster has lately needed for a commit.
    pub(super) fn commit_time(&self) -> Duration {
        self.confirmed.borrow().map_or(Duration::ZERO, |it| it.took)
    }

    /// Whether the lease may have ended, or the key is gone.
    pub(super) fn may_have_ended(&self) -> bool {
        let confirmed = *self.confirmed.borrow();
        confirmed.is_none_or(|it| it.until <= Instant::now())
    }

    /// Waits until the lease may end within this time, or the key is gone.
    pub(super) async fn ends_within(&self, time: Duration) {
        let mut confirmed = self.confirmed.clone();
        loop {
            let Some(Confirmed { until, .. }) = *confirmed.borrow_and_update() else {
                return;
            };
            let until = until.checked_sub(time).unwrap_or_else(Instant::now);
            if !matches!(timeout_at(until, confirmed.changed()).await, Ok(Ok(()))) {
                return;
            }
        }
    }

    /// Waits until the lease or the key is certainly gone.
    pub(super) async fn gone(&self) {
        // An error means that the task has ended.
        let _ = self.confirmed.clone().wait_for(Option::is_none).await;
    }

    /// Renews as a holder, and waits until the lease stays certain for half of its time to live
    /// while the next renewal is under way. Returns false if it is gone.
    pub(super) async fn hold_safely(&self) -> bool {
        self.hold();
        let ttl = self.grant.ttl;
        let began = Instant::now();
        let lasts = |it: Confirmed| {
            // The next renewal closely follows one of a holder. Otherwise it is sent only now, and
            // may take twice as long as the last one.
            let is_of_holder = it.until >= began + ttl;
            let gap = if is_of_holder {
                Duration::ZERO
            } else {
                it.took * 2
            };
            it.until >= Instant::now() + gap + ttl / 2
        };
        let mut confirmed = self.confirmed.clone();
        let known = confirmed.wait_for(|it| it.is_none_or(lasts)).await;
        known.is_ok_and(|it| it.is_some())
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
    mut last_asked: Instant,
    mut renewals: watch::Receiver<u32>,
    report: &watch::Sender<Option<Confirmed>>,
) -> Option<ClientError> {
    let mut in_flight = JoinSet::<Result<Confirmed, _>>::new();
    let mut retry = None;
    loop {
        let due = retry.unwrap_or(last_asked + ttl / *renewals.borrow_and_update());
        tokio::select! {
            biased;
            changed = renewals.changed() => changed.ok()?,
            // A task is cancelled only at the end of the runtime.
            Some(answer) = in_flight.join_next() => match answer.ok()? {
                // A later renewal may have overtaken it.
                Ok(new) => report.send_modify(|known| {
                    *known = known.filter(|known| known.until > new.until).or(Some(new));
                }),
                Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => return None,
                Err(error) if is_final(&error) => return Some(error),
                // This pause does not grow, because the lease is running out.
                Err(_) => retry = Some(Instant::now() + PAUSE_MIN),
            },
            () = sleep_until(due), if in_flight.len() < RENEWALS_IN_FLIGHT_MAX => {
                let renewer = renewer(client, ttl, !in_flight.is_empty());
                in_flight.spawn(renew_once(renewer, lease));
                last_asked = Instant::now();
                retry = None;
            }
        }
    }
}

async fn renew_once(client: Client, lease: u64) -> Result<Confirmed, ClientError> {
    let asked = Instant::now();
    let ttl = client.keep_lease(lease).await?;
    Ok(Confirmed::now(asked, ttl))
}

/// The client for the next renewal. If the last one is unanswered, it may wait behind large writes
/// of the owner, so the next one takes another connection.
fn renewer(owner: &Client, ttl: Duration, is_last_unanswered: bool) -> Client {
    let has_writes = owner.window.available_permits() < IN_FLIGHT_MAX;
    let mut client = if is_last_unanswered && has_writes {
        owner.watchers.beside(owner)
    } else {
        owner.clone()
    };
    // An answer within half of the time to live still keeps the lease without a gap.
    client.options = Arc::new(ClientOptions {
        timeout: owner.options.timeout.max(ttl / 2),
        ..(*owner.options).clone()
    });
    client
}
