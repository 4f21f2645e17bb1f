//! `kvctl lock` and `kvctl elect`: one client at a time.

use std::time::Duration;

use bytes::Bytes;
use kvd_api::lease::LEASE_TTL_MS_MIN;
use kvd_client::client::{Client, ClientError, Lock};
use rustix::process::Signal;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{Answer, argument, shown};
use crate::cli::{ElectArgs, LockArgs};
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::job::{Job, is_in_foreground};
use crate::output::Sentence;
use crate::signals::Signals;

/// Time for killed processes to end before the lease can.
const KILL_TIME: Duration = Duration::from_millis(100);
/// How long a release may take. After that the lock is free after its time to live.
const RELEASE_MAX: Duration = Duration::from_secs(2);
/// Pause before the cluster is asked again after an outage.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn lock(
    args: LockArgs,
    has_timeout: bool,
    session: &Session,
) -> Result<Answer, Fault> {
    let grace = grace(&args)?;
    let client = session.client();
    let ran = lock_and_run(&args, has_timeout, grace, &client, session).await;
    client.close().await;
    ran
}

/// Renewals come after a third of the time to live, and need time themselves.
fn grace(args: &LockArgs) -> Result<Duration, Fault> {
    let ttl = args.ttl.max(Duration::from_millis(LEASE_TTL_MS_MIN));
    let most = ttl * 2 / 5;
    match args.grace {
        Some(grace) if grace > most => {
            let most = humantime::format_duration(most);
            Err(
                Fault::usage(format!("--grace is more than {most}, two fifths of --ttl"))
                    .with_help("raise --ttl: the command must have ended before the lock does"),
            )
        }
        grace => Ok(grace.unwrap_or(ttl / 3)),
    }
}

async fn lock_and_run(
    args: &LockArgs,
    has_timeout: bool,
    grace: Duration,
    client: &Client,
    session: &Session,
) -> Result<Answer, Fault> {
    let mut signals = Signals::listen()?;
    let mut signal = None;
    let (name, holder) = (&args.name, Bytes::from(this_process()));
    let lock = if args.no_wait {
        tokio::select! {
            biased;
            next = signals.next() => {
                signal = Some(next);
                None
            }
            lock = client.try_lock(name, holder, args.ttl) => lock?,
        }
    } else {
        let give_up = async {
            tokio::select! {
                next = signals.next() => signal = Some(next),
                () = sleep(session.options.timeout), if has_timeout => {}
            }
        };
        wait(client, name, holder, args.ttl, give_up, session).await?
    };
    let Some(lock) = lock else {
        return match signal {
            Some(signal) => Ok(ended(u8::try_from(128 + signal.as_raw()).unwrap_or(1))),
            None => Err(not_free(client, args, session).await),
        };
    };
    let ran = run_locked(&lock, args, grace, &mut signals).await;
    release(lock, session).await;
    ran
}

/// Waits for a lock, also through outages, until `give_up` completes.
async fn wait(
    client: &Client,
    name: &str,
    value: Bytes,
    ttl: Duration,
    give_up: impl Future<Output = ()>,
    session: &Session,
) -> Result<Option<Lock>, ClientError> {
    let mut give_up = std::pin::pin!(give_up);
    let mut is_told = false;
    loop {
        match client
            .lock_unless(name, value.clone(), ttl, &mut give_up)
            .await
        {
            Err(
                error @ (ClientError::NoQuorum { .. }
                | ClientError::Unreachable(_)
                | ClientError::Unknown { .. }),
            ) => {
                if !std::mem::replace(&mut is_told, true) {
                    session
                        .printer
                        .note(format_args!("note: {error}; trying again"));
                }
            }
            ended => return ended,
        }
        if timeout(PAUSE, &mut give_up).await.is_ok() {
            return Ok(None);
        }
    }
}

/// Lets others go on at once.
async fn release(lock: Lock, session: &Session) {
    match timeout(RELEASE_MAX, lock.release()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => session.printer.trace(format_args!("not released: {error}")),
        Err(_) => session.printer.trace("not released: no answer in time"),
    }
}

/// Says who holds the lock, or why the cluster cannot tell.
async fn not_free(client: &Client, args: &LockArgs, session: &Session) -> Fault {
    let holder = match client.lock_holder(&args.name).await {
        Ok(holder) => holder,
        Err(error) => return error.into(),
    };
    let waited = humantime::format_duration(session.options.timeout);
    let (when, help) = match args.no_wait {
        true => (String::new(), "without --no-wait, kvctl waits for it"),
        false => (format!(" within {waited}"), "wait longer with --timeout"),
    };
    let fault = Fault::new(
        ExitCode::NoQuorum,
        format!("the lock {} was not free{when}", args.name),
    );
    match holder {
        Some(holder) => fault.with_known(format!("held by {}", shown(&holder.value))),
        None => fault,
    }
    .with_help(help)
}

/// Runs the command until it ends or must stop. All its processes have ended when this returns.
async fn run_locked(
    lock: &Lock,
    args: &LockArgs,
    grace: Duration,
    signals: &mut Signals,
) -> Result<Answer, Fault> {
    let mut job = Job::start(&args.command, ("KVD_LOCK_FENCE", lock.fence().to_string()))?;
    let is_lost = loop {
        tokio::select! {
            biased;
            _ = job.wait() => {
                // Output may still be on its way, as in `pg_dump > >(gzip >file)`.
                tokio::select! {
                    _ = timeout(grace, job.wait_for_all()) => {}
                    () = lock.lost_within(grace + KILL_TIME) => {}
                }
                break false;
            }
            () = lock.lost_within(grace + KILL_TIME) => break true,
            signal = signals.next() => {
                // A terminal sends Ctrl-C to the command too, which decides when to end.
                if signal != Signal::INT || !is_in_foreground() {
                    break false;
                }
            }
        }
    };
    job.stop(grace).await;
    if is_lost {
        return Err(Fault::new(
            ExitCode::Unknown,
            "the lock was lost, and the command was stopped",
        )
        .with_known("the cluster did not confirm the lock in time, or somebody deleted it"));
    }
    Ok(ended(job.wait().await))
}

fn ended(code: u8) -> Answer {
    Answer {
        view: None,
        code: ExitCode::Command(code),
    }
}

/// Who holds the lock, for others to read.
fn this_process() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
    let host = host.map_or_else(|_| "unknown host".to_owned(), |host| host.trim().to_owned());
    format!("{host}, process {}", std::process::id())
}

pub(super) async fn elect(args: ElectArgs, session: &Session) -> Result<Answer, Fault> {
    let client = session.client();
    if args.show {
        let leader = client.lock_holder(&args.name).await;
        client.close().await;
        let Some(leader) = leader? else {
            return Err(Fault::no(format!("nobody leads {}", args.name)));
        };
        return Ok(Answer::done(Sentence {
            text: shown(&leader.value),
            facts: json!({
                "value": crate::json::bytes_value(&leader.value),
                "fence": leader.create_revision,
            }),
        }));
    }
    let value = argument(args.value);
    let led = lead(&client, &args.name, value, args.ttl, session).await;
    client.close().await;
    led.map(|()| Answer::printed())
}

/// Waits to lead, says so, and leads until it is stopped or the lease is lost.
async fn lead(
    client: &Client,
    name: &str,
    value: Bytes,
    ttl: Duration,
    session: &Session,
) -> Result<(), Fault> {
    let mut signals = Signals::listen()?;
    let give_up = async { _ = signals.next().await };
    let Some(lock) = wait(client, name, value, ttl, give_up, session).await? else {
        return Ok(());
    };
    session.printer.print(&Sentence {
        text: format!("leads {name}, fencing number {}", lock.fence()),
        facts: json!({ "leads": name, "fence": lock.fence() }),
    })?;
    tokio::select! {
        () = lock.lost() => {}
        _ = signals.next() => return Ok(lock.release().await?),
    }
    Err(Fault::new(
        ExitCode::Unknown,
        format!("this client leads {name} no more"),
    )
    .with_known("the cluster did not confirm it in time, or somebody deleted the key"))
}
