//! `kvctl lock` and `kvctl elect`: one client at a time.

use std::time::Duration;

use bytes::Bytes;
use kvd_api::lease::{LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN};
use kvd_client::client::{Client, ClientError, Lock};
use tokio::time::{Instant, sleep_until, timeout};

use super::supervised::{self, ended};
use crate::cli::{ElectArgs, LockArgs};
use crate::command::{Answer, argument, shown};
use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::document::leases::{Elected, Winner};
use crate::duration::format_duration;
use crate::escape::printable;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::job::Unstoppable;
use crate::output::Sentence;
use crate::signals::Signals;

const TTL_MIN: Duration = Duration::from_millis(LEASE_TTL_MS_MIN);
/// Killed processes get this time to end before the lease can, or this part of the time to live if
/// that is more.
const KILL_TIME_MIN: Duration = Duration::from_millis(100);
const KILL_TIMES_PER_TTL: u32 = 20;
/// How long the name of the holder may take, however long `--timeout` is.
const HOLDER_PATIENCE: Duration = Duration::from_secs(10);
/// Pause before the cluster is asked again after an outage.
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn lock(
    mut args: LockArgs,
    has_timeout: bool,
    session: &Session,
) -> Result<Answer, Fault> {
    let ttls = TTL_MIN..=Duration::from_millis(LEASE_TTL_MS_MAX);
    if args.at_least.is_some_and(|time| !ttls.contains(&time)) {
        return Err(Fault::usage(
            "--at-least must be between a second and ten years",
        ));
    }
    args.no_wait |= args.at_least.is_some();
    let grace = grace(&args)?;
    let client = session.client();
    let ran = lock_and_run(&args, has_timeout, grace, &client, session).await;
    client.close().await;
    ran
}

/// With `--at-least`, this is what is left of the lease when its renewals begin.
fn ttl(args: &LockArgs) -> Duration {
    let most = args.at_least.map_or(Duration::MAX, |time| time / 2);
    args.ttl.max(TTL_MIN).min(most)
}

/// A new holder is certain of half of the time to live. The grace and the time to kill must fit in.
fn grace(args: &LockArgs) -> Result<Duration, Fault> {
    let ttl = ttl(args);
    let most = ttl * 2 / 5;
    match args.grace {
        Some(grace) if grace > most => {
            let most = format_duration(most);
            let (share, option) = if ttl == args.ttl.max(TTL_MIN) {
                ("two fifths", "--ttl")
            } else {
                ("a fifth", "--at-least")
            };
            let help = format!("raise {option}: the command must exit before the lock expires");
            Err(
                Fault::usage(format!("--grace is more than {most}, {share} of {option}"))
                    .with_help(help),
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
    let deadline = Instant::now() + session.options.timeout;
    match signals.interrupt(client.connect()).await {
        Ok(reached) => drop(reached?),
        Err(signal) => return Ok(ended(signal.exit_code())),
    }
    let mut signal = None;
    let give_up = async {
        tokio::select! {
            next = signals.next() => signal = Some(next),
            () = sleep_until(deadline), if has_timeout && !args.no_wait => {}
        }
    };
    let (name, holder) = (&args.name, Bytes::from(this_process()));
    let lock = if args.no_wait {
        let (lease_ttl, quiet) = match args.at_least {
            Some(time) => (time, time - ttl(args)),
            None => (args.ttl, Duration::ZERO),
        };
        let tried = client.try_lock_unless(name, holder, lease_ttl, quiet, give_up);
        match tried.await {
            // The code for an unknown outcome would say that the command has run.
            Err(ClientError::Unknown { .. }) => return Err(no_answer(args)),
            tried => tried?,
        }
    } else {
        wait(client, name, holder, args.ttl, give_up, session).await?
    };
    let Some(lock) = lock else {
        let why = match signal {
            Some(signal) => Err(signal),
            None => signals.interrupt(not_free(client, args, session)).await,
        };
        return match why {
            Ok(fault) => Err(fault),
            Err(signal) => Ok(ended(signal.exit_code())),
        };
    };
    let ran = run_locked(&lock, args, grace, &mut signals, session).await;
    if args.at_least.is_some() && !lock.is_lost() {
        if !lock
            .leave_after_ttl(async { _ = signals.next().await })
            .await
        {
            note_unconfirmed("--at-least", session);
        }
    } else {
        leave(lock, session).await;
    }
    ran
}

/// Waits for a lock, also through outages, until `give_up` completes. The caller has reached the
/// cluster before, because a wrong address would look like an endless outage.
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
                        .note(Fault::from(error).as_note("trying again"));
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
async fn leave(lock: Lock, session: &Session) {
    if !lock.leave().await {
        note_unconfirmed("--ttl", session);
    }
}

fn note_unconfirmed(option: &str, session: &Session) {
    let note = "note: the cluster has not confirmed the release; the lock is free after";
    session.printer.note(format_args!("{note} {option}"));
}

fn no_answer(args: &LockArgs) -> Fault {
    let what = format!(
        "the lock {} was not taken: no quorum has answered",
        args.name
    );
    Fault::new(ExitCode::NoQuorum, what)
        .with_known("the command has not run")
        .with_help("kvctl status shows which members answer")
}

/// Says who holds the lock, or why the cluster cannot tell.
async fn not_free(client: &Client, args: &LockArgs, session: &Session) -> Fault {
    let holder = match timeout(HOLDER_PATIENCE, client.lock_holder(&args.name)).await {
        Ok(Ok(holder)) => holder,
        Ok(Err(ClientError::Unknown { .. })) | Err(_) => return no_answer(args),
        Ok(Err(error)) => return error.into(),
    };
    let waited = format_duration(session.options.timeout);
    let (when, help) = if args.at_least.is_some() {
        (
            String::new(),
            "the command runs elsewhere, or has run within --at-least",
        )
    } else if args.no_wait {
        (String::new(), "without --no-wait, kvctl waits for it")
    } else {
        (format!(" within {waited}"), "wait longer with --timeout")
    };
    let fault = Fault::new(
        ExitCode::NoQuorum,
        format!("the lock {} was not free{when}", args.name),
    )
    .with_kind(ErrorKind::LockBusy {
        lock: args.name.clone(),
        holder: holder.as_ref().map(|it| it.value[..].into()),
    });
    // Clients of etcd do not say who they are.
    match holder.filter(|holder| !holder.value.is_empty()) {
        Some(holder) => fault.with_known(format!("held by {}", shown(&holder.value))),
        None => fault,
    }
    .with_help(help)
}

/// Runs the command until it ends or must stop. All its processes that `kvctl` may signal have
/// ended when this returns.
async fn run_locked(
    lock: &Lock,
    args: &LockArgs,
    grace: Duration,
    signals: &mut Signals,
    session: &Session,
) -> Result<Answer, Fault> {
    let fence = ("KVD_LOCK_FENCE", lock.fence().to_string().into());
    let mut job = supervised::start(&args.command, &[fence])?;
    let notice = grace + KILL_TIME_MIN.max(ttl(args) / KILL_TIMES_PER_TTL);
    let (has_ended, is_lost) = tokio::select! {
        biased;
        signal = supervised::until_end(&mut job, signals) => (signal.is_none(), false),
        () = lock.lost_within(notice) => (false, true),
    };
    if has_ended {
        tokio::select! {
            () = supervised::let_others_end(&mut job, grace, signals) => {}
            () = lock.lost_within(notice) => {}
        }
    }
    let stopped = job.stop(grace).await;
    if is_lost {
        return Err(lost(lock, stopped));
    }
    supervised::outcome(job, stopped, &session.printer).await
}

fn lost(lock: &Lock, stopped: Result<(), Unstoppable>) -> Fault {
    let command = match stopped {
        Ok(()) => "the command was stopped".to_owned(),
        Err(unstoppable) => unstoppable.to_string(),
    };
    Fault::new(
        ExitCode::Unknown,
        format!("the lock was lost, and {command}"),
    )
    .with_kind(ErrorKind::LockLost)
    .with_known(why_lost(
        lock,
        "the cluster did not confirm the lock in time, or somebody deleted it",
    ))
}

fn why_lost(lock: &Lock, otherwise: &str) -> String {
    match lock.refusal() {
        Some(why) => format!("its right has ended: {}", printable(why.as_bytes())),
        None => otherwise.to_owned(),
    }
}

/// Who holds the lock, for others to read.
fn this_process() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
    let host = host.map_or_else(|_| "unknown host".to_owned(), |host| host.trim().to_owned());
    format!("{host}, process {}", std::process::id())
}

pub(crate) async fn elect(args: ElectArgs, session: &Session) -> Result<Answer, Fault> {
    let client = session.client();
    if args.show {
        let leader = client.lock_holder(&args.name).await;
        client.close().await;
        let Some(leader) = leader? else {
            return Err(
                Fault::no(format!("nobody leads {}", args.name)).with_kind(ErrorKind::NoLeader)
            );
        };
        return Ok(Answer::done(Sentence {
            text: shown(&leader.value),
            facts: Winner {
                value: leader.value[..].into(),
                fence: leader.create_revision,
            },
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
    match signals.interrupt(client.connect()).await {
        Ok(reached) => drop(reached?),
        Err(_signal) => return Ok(()),
    }
    let give_up = async { _ = signals.next().await };
    let Some(lock) = wait(client, name, value, ttl, give_up, session).await? else {
        return Ok(());
    };
    let announced = session.printer.print_live(&Sentence {
        text: format!("leads {name}, fencing number {}", lock.fence()),
        facts: Elected {
            leads: name.to_owned(),
            fence: lock.fence(),
        },
    });
    let left = tokio::select! {
        // The end of this program tells its caller, so nothing may delay it.
        () = lock.lost() => return Err(leads_no_more(&lock, name)),
        Err(fault) = announced => Err(fault),
        _ = signals.next() => Ok(()),
    };
    leave(lock, session).await;
    left
}

fn leads_no_more(lock: &Lock, name: &str) -> Fault {
    Fault::new(
        ExitCode::Unknown,
        format!("this client leads {name} no more"),
    )
    .with_kind(ErrorKind::LockLost)
    .with_known(why_lost(
        lock,
        "the cluster did not confirm it in time, or somebody deleted the key",
    ))
}
