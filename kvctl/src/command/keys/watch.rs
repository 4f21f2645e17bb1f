//! `kvctl watch`: prints changes of keys as they happen, or runs a command for each.

pub(crate) mod batch;
mod runner;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::history::KeyChange;
use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, ClientError};

use self::runner::Runner;
use super::change::{Details, Shown};
use super::range::range;
use crate::cli::WatchArgs;
use crate::command::{Answer, argument, read_all, shown};
use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::json::change_event;
use crate::output::Printer;
use crate::signals::{Received, Signals};

pub(crate) async fn run(args: WatchArgs, session: &Session) -> Result<Answer, Fault> {
    let range = watched_range(&args)?;
    let mut task = Task {
        runner: Runner::new(args.command),
        count: args.count,
        details: Details {
            previous: args.prev,
            authors: args.authors,
        },
    };
    let mut signals = Signals::listen()?;
    let client = session.client();
    let watching = task.watch(&client, range, args.rev, args.initial, session);
    let watched = signals.interrupt(watching).await;
    client.close().await;
    task.runner.stop().await?;
    outcome(watched, args.count)
}

fn watched_range(args: &WatchArgs) -> Result<KeyRange, Fault> {
    let key = argument(args.key.clone());
    let range = range(&key, args.prefix, args.range.clone())?;
    if matches!(range, KeyRange::Key(_)) && key.is_empty() {
        return Err(Fault::usage("the key is empty").with_help("watch all keys with --prefix ''"));
    }
    Ok(range)
}

fn outcome(
    watched: Result<Result<(), Fault>, Received>,
    count: Option<u64>,
) -> Result<Answer, Fault> {
    match watched {
        // A script must not go on as if the changes had come.
        Err(signal) if count.is_some() => Ok(Answer {
            view: None,
            code: signal.exit_code(),
        }),
        Err(_) => Ok(Answer::printed()),
        Ok(watched) => watched.map(|()| Answer::printed()),
    }
}

/// A node would wait for a future revision without a word.
async fn check_revision(client: &Client, revision: u64) -> Result<(), Fault> {
    let newest = client.newest_revision().await?;
    if revision <= newest + 1 {
        return Ok(());
    }
    Err(
        Fault::usage(format!("revision {revision} does not exist yet"))
            .with_kind(ErrorKind::NoSuchRevision {
                revision,
                oldest: None,
                newest,
            })
            .with_known(format!("the newest revision is {newest}")),
    )
}

/// What to do with the changes.
struct Task {
    runner: Runner,
    count: Option<u64>,
    details: Details,
}

impl Task {
    async fn watch(
        &mut self,
        client: &Client,
        range: KeyRange,
        mut from: Option<u64>,
        initial: bool,
        session: &Session,
    ) -> Result<(), Fault> {
        if let Some(revision) = from {
            check_revision(client, revision).await?;
        }
        if initial {
            let query = RangeQuery::new(range.clone());
            let present = read_all(session, client, query, None).await?.result;
            from = Some(present.revision + 1);
            for item in present.items {
                if self
                    .take(self.details.of(as_change(item), None), &session.printer)
                    .await?
                {
                    return Ok(());
                }
            }
        }
        let mut watch = self.details.ask_for(client.watch(range));
        if let Some(from) = from {
            watch = watch.from_revision(from);
        }
        let mut is_lost = false;
        loop {
            match watch.next().await {
                Ok(revision) => {
                    is_lost = false;
                    for change in revision.changes {
                        let change = self.details.of(change, revision.authorship.as_ref());
                        if self.take(change, &session.printer).await? {
                            return Ok(());
                        }
                    }
                }
                Err(
                    error @ (ClientError::Refused(_)
                    | ClientError::Closed
                    | ClientError::NotAuthorised { .. }),
                ) => return Err(refused(error)),
                Err(error) => {
                    if !std::mem::replace(&mut is_lost, true) {
                        let next = "the watch continues when the cluster answers";
                        session.printer.note(Fault::from(error).as_note(next));
                    }
                }
            }
        }
    }

    /// Prints a change, or runs the command. Returns whether it was the last one.
    async fn take(&mut self, change: Shown, printer: &Printer) -> Result<bool, Fault> {
        if !self.runner.has_command() {
            // Each change is an object of its own, because no end could complete a list.
            printer.print_live(&change).await?;
        } else {
            self.run_command(&change, printer).await?;
        }
        if let Some(count) = &mut self.count {
            *count -= 1;
        }
        Ok(self.count == Some(0))
    }

    async fn run_command(&mut self, event: &Shown, printer: &Printer) -> Result<(), Fault> {
        let change = &event.change;
        let mut variables = vec![
            ("KVD_EVENT", change_event(change).into()),
            ("KVD_KEY", OsString::from_vec(without_zero(&change.key))),
            ("KVD_REVISION", change.revision.to_string().into()),
        ];
        variables.extend(event.variables());
        let value = change.now.as_ref().map_or(&[][..], |item| &item.value);
        let code = self.runner.run(&variables, value).await?;
        if code != 0 {
            printer.note(format_args!(
                "note: the command exited with code {code} for {}",
                shown(&change.key)
            ));
        }
        Ok(())
    }
}

/// A variable of the environment cannot hold a zero byte, so it is escaped.
fn without_zero(key: &[u8]) -> Vec<u8> {
    if key.contains(&0) {
        shown(key).into_bytes()
    } else {
        key.to_vec()
    }
}

fn as_change(item: KeyValue) -> KeyChange {
    KeyChange {
        revision: item.mod_revision,
        key: item.key.clone(),
        now: Some(item),
        previous: None,
    }
}

/// The error of a watch that cannot continue.
fn refused(error: ClientError) -> Fault {
    if let ClientError::Refused(Refusal::NoSuchRevision {
        asked,
        oldest,
        newest,
    }) = error
    {
        return Fault::new(
            ExitCode::Refused,
            format!("revision {asked} is not kept any more"),
        )
        .with_kind(ErrorKind::NoSuchRevision {
            revision: asked,
            oldest: Some(oldest),
            newest,
        })
        .with_known(format!("the oldest revision that can be read is {oldest}"))
        .with_help("begin with the present values: kvctl watch --initial");
    }
    error.into()
}
