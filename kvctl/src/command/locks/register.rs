//! `kvctl register`: keeps a key while a command runs.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use kvd_api::command::{CmpOp, KeyRange};
use kvd_api::protocol::Refusal;
use kvd_api::rights::Level;
use kvd_api::transaction::Condition;
use kvd_client::client::{ClientError, TransactionBuilder};
use kvd_client::{Error, Kv, Lease};
use tokio::time::{sleep, timeout};

use super::supervised::{self, ended};
use crate::cli::RegisterArgs;
use crate::command::{Answer, argument, shown};
use crate::connect::Session;
use crate::fault::Fault;
use crate::job::Job;
use crate::output::Printer;
use crate::signals::{Received, Signals};

/// How long the cluster may delay the start of the command, and the end of `kvctl`.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause before the cluster is asked again after an error.
const PAUSE: Duration = Duration::from_secs(1);

struct Registration {
    kv: Kv,
    key: Bytes,
    value: Bytes,
    ttl: Duration,
    lease: Option<Lease>,
    printer: Printer,
    /// The last note, while the key is not registered.
    trouble: Option<String>,
}

pub(crate) async fn run(args: RegisterArgs, session: &Session) -> Result<Answer, Fault> {
    let mut signals = Signals::listen()?;
    let mut registration = Registration {
        kv: session.client().kv(),
        key: argument(args.key.clone()),
        value: argument(args.value.clone()),
        ttl: args.ttl,
        lease: None,
        printer: session.printer,
        trouble: None,
    };
    let ran = run_registered(&args, &mut registration, &mut signals).await;
    registration.remove().await;
    registration.kv.close().await;
    ran
}

async fn run_registered(
    args: &RegisterArgs,
    registration: &mut Registration,
    signals: &mut Signals,
) -> Result<Answer, Fault> {
    let claimed_at = match signals
        .interrupt(timeout(PATIENCE, registration.claim()))
        .await
    {
        Err(signal) => return Ok(ended(signal.exit_code())),
        Ok(Ok(Ok(revision))) => Some(revision),
        Ok(Ok(Err(error))) if is_lasting(&error) => {
            return Err(Fault::from(error).with_known("the command has not run"));
        }
        // The next claim meets the outage too, and tells of it.
        Ok(_) => None,
    };
    let mut job = supervised::start(&args.command, &[])?;
    let signal = tokio::select! {
        biased;
        signal = until_stop(&mut job, signals) => signal,
        never = registration.keep(claimed_at) => match never {},
    };
    // The key goes before the service does. In an outage the service must not wait long for that.
    registration.remove().await;
    if signal.is_none() {
        supervised::let_others_end(&mut job, args.grace.min(PATIENCE), signals).await;
    }
    let stopped = job.stop(args.grace).await;
    supervised::outcome(job, stopped, &registration.printer).await
}

/// As [`supervised::until_end`], but a service gets the signals that tell it to reload.
async fn until_stop(job: &mut Job, signals: &mut Signals) -> Option<Received> {
    loop {
        let signal = supervised::until_end(job, signals).await?;
        match signal.as_reload() {
            Some(reload) => job.pass_on(reload),
            None => return Some(signal),
        }
    }
}

/// Whether the command line is at fault, and not the state of the cluster.
fn is_lasting(error: &Error) -> bool {
    matches!(
        error,
        Error::Client(
            ClientError::NotAuthorised { .. }
                | ClientError::Refused(Refusal::TooLarge { .. } | Refusal::BadRequest { .. })
        )
    )
}

impl Registration {
    /// Claims the key after each change of it. The end of its lease is one.
    async fn keep(&mut self, mut claimed_at: Option<u64>) -> Infallible {
        loop {
            if let Some(revision) = claimed_at {
                let watch = self.kv.client().watch(KeyRange::Key(self.key.clone()));
                // After an error the claim finds out what has happened, and reports an outage.
                if watch.from_revision(revision + 1).next().await.is_err() {
                    sleep(PAUSE).await;
                }
            }
            claimed_at = match self.claim().await {
                Ok(revision) => Some(revision),
                Err(error) => {
                    self.note(Some(
                        Fault::from(error).as_note("the command goes on, and kvctl tries again"),
                    ));
                    sleep(PAUSE).await;
                    None
                }
            };
        }
    }

    /// Puts the key, unless it is registered or belongs to somebody else. Returns a revision up to which
    /// nothing else is to do.
    async fn claim(&mut self) -> Result<u64, Error> {
        if self.lease.is_none() {
            // The refusal of a lease would not name the right that is missing.
            let key = KeyRange::Key(self.key.clone());
            self.kv.client().check_rights(key, Level::ReadWrite).await?;
        }
        loop {
            let lease = match &self.lease {
                Some(lease) => lease.id(),
                None => self.lease.insert(self.kv.lease(self.ttl).await?).id(),
            };
            match self.claim_with(lease).await {
                Err(Error::Client(ClientError::Refused(Refusal::NoSuchLease { .. }))) => {
                    self.lease = None
                }
                claimed => return claimed,
            }
        }
    }

    async fn claim_with(&mut self, lease: u64) -> Result<u64, Error> {
        let Registration { kv, key, value, .. } = &*self;
        let txn = || kv.client().txn();
        let has_lease = |lease| Condition::Lease {
            key: key.clone(),
            op: CmpOp::Equal,
            lease,
        };
        let put = |txn: TransactionBuilder| txn.put_leased(key.clone(), value.clone(), lease).run();
        let created = put(txn().if_absent(key.clone())).await?;
        if created.succeeded {
            self.note(None);
            return Ok(created.revision);
        }
        // An import brings a key back without its lease. Nothing is lost if it has our value.
        let is_ours = txn().when(has_lease(lease)).run().await?.succeeded
            || put(txn()
                .when(has_lease(0))
                .if_value(key.clone(), value.clone()))
            .await?
            .succeeded;
        let taken = format!(
            "note: {} has another owner, or another value and no lease; kvctl waits until it is gone",
            shown(key)
        );
        self.note((!is_ours).then_some(taken));
        Ok(created.revision)
    }

    /// Tells of each new trouble, and of its end.
    fn note(&mut self, trouble: Option<String>) {
        match (&self.trouble, &trouble) {
            (Some(_), None) => self
                .printer
                .note(format_args!("note: {} is registered", shown(&self.key))),
            (before, Some(now)) if *before != trouble => self.printer.note(now),
            _ => {}
        }
        self.trouble = trouble;
    }

    async fn remove(&mut self) {
        if let Some(lease) = self.lease.take()
            && !matches!(timeout(PATIENCE, lease.revoke()).await, Ok(Ok(())))
        {
            self.printer.note(
                "note: the cluster has not confirmed the removal; the key is gone after --ttl",
            );
        }
    }
}
