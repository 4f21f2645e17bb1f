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
use crate::exit::ExitCode;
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
    /// The kind of the last trouble, while the key is not registered.
    trouble: Option<ExitCode>,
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
    /// Claims the key after each change of it, such as the end of its lease, and after each reconnection.
    async fn keep(&mut self, mut claimed_at: Option<u64>) -> Infallible {
        let mut reconnections = self.kv.client().reconnections();
        loop {
            if let Some(revision) = claimed_at {
                let watch = self.kv.client().watch(KeyRange::Key(self.key.clone()));
                let mut watch = watch.from_revision(revision + 1);
                tokio::select! {
                    // After an error the claim finds out what has happened, and reports an outage.
                    change = watch.next() => if change.is_err() {
                        sleep(PAUSE).await;
                    },
                    Ok(()) = reconnections.changed() => {}
                }
            }
            claimed_at = match self.claim().await {
                Ok(revision) => Some(revision),
                Err(error) => {
                    self.note_trouble(&error.into(), "the command goes on, and kvctl tries again");
                    sleep(PAUSE).await;
                    None
                }
            };
        }
    }

    /// Puts the key, unless it is registered or belongs to somebody else. Returns a revision up to which
    /// nothing else is to do.
    async fn claim(&mut self) -> Result<u64, Error> {
        loop {
            let lease = match &self.lease {
                Some(lease) => lease.id(),
                None => self.new_lease().await?,
            };
            match self.claim_with(lease).await {
                Err(Error::Client(ClientError::Refused(Refusal::NoSuchLease { .. }))) => {
                    self.lease = None
                }
                claimed => return claimed,
            }
        }
    }

    async fn new_lease(&mut self) -> Result<u64, Error> {
        let lease = self.kv.quiet_lease(self.ttl).await;
        if let Err(Error::Client(ClientError::NotAuthorised { .. })) = lease {
            // The refusal of a lease does not name the right that is missing.
            let key = KeyRange::Key(self.key.clone());
            self.kv.client().check_rights(key, Level::ReadWrite).await?;
        }
        Ok(self.lease.insert(lease?).id())
    }

    async fn claim_with(&mut self, lease: u64) -> Result<u64, Error> {
        let Registration { kv, key, value, .. } = &*self;
        let txn = || kv.client().txn();
        let has_no_lease = Condition::Lease {
            key: key.clone(),
            op: CmpOp::Equal,
            lease: 0,
        };
        let put = |txn: TransactionBuilder| txn.put_leased(key.clone(), value.clone(), lease).run();
        let created = put(txn().if_absent(key.clone())).await?;
        if created.succeeded {
            self.note_success();
            return Ok(created.revision);
        }
        // An import brings a key back without its lease. Nothing is lost if it has our value.
        let imported = txn()
            .when(has_no_lease)
            .if_value(key.clone(), value.clone());
        let is_ours = kv.has_lease(key, lease).await? || put(imported).await?.succeeded;
        if is_ours {
            self.note_success();
        } else {
            let what = format!(
                "{} has another owner, or another value and no lease",
                shown(key)
            );
            self.note_trouble(&Fault::no(what), "kvctl waits until it is gone");
        }
        Ok(created.revision)
    }

    /// Tells of a trouble once. Its text differs between attempts.
    fn note_trouble(&mut self, fault: &Fault, next: &str) {
        if self.trouble.replace(fault.code) != Some(fault.code) {
            self.printer.note(fault.as_note(next));
        }
    }

    fn note_success(&mut self) {
        if self.trouble.take().is_some() {
            self.printer
                .note(format_args!("note: {} is registered", shown(&self.key)));
        }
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
