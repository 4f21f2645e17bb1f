//! `kvctl watch`: prints changes of keys as they happen, or runs a command for each.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::time::Duration;

use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::history::KeyChange;
use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, ClientError};
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe::pipe;

use super::change::{Details, Shown};
use super::range::range;
use crate::cli::WatchArgs;
use crate::command::{Answer, argument, read_all, shown};
use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::job::{Job, Launch};
use crate::json::change_event;
use crate::output::Printer;
use crate::signals::Signals;

/// Time between TERM and KILL for a command that runs when the watch is told to end.
const GRACE: Duration = Duration::from_secs(3);

pub(crate) async fn run(args: WatchArgs, session: &Session) -> Result<Answer, Fault> {
    let key = argument(args.key);
    let range = range(&key, args.prefix, args.range)?;
    if matches!(range, KeyRange::Key(_)) && key.is_empty() {
        return Err(Fault::usage("the key is empty").with_help("watch all keys with --prefix ''"));
    }
    let mut task = Task {
        command: args.command,
        count: args.count,
        details: Details {
            previous: args.prev,
            authors: args.authors,
        },
        running: None,
    };
    let mut signals = Signals::listen()?;
    let client = session.client();
    let watching = task.watch(&client, range, args.rev, args.initial, session);
    let watched = signals.interrupt(watching).await;
    client.close().await;
    if let Some(mut job) = task.running {
        job.stop(GRACE).await?;
    }
    match watched {
        // A script must not go on as if the changes had come.
        Err(signal) if args.count.is_some() => Ok(Answer {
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
    command: Vec<OsString>,
    count: Option<u64>,
    details: Details,
    /// The command while it runs.
    running: Option<Job>,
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
        if self.command.is_empty() {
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
        let fault = |error| Fault::usage(format!("{}: {error}", self.command[0].display()));
        let mut variables = vec![
            ("KVD_EVENT", change_event(change).into()),
            ("KVD_KEY", OsString::from_vec(without_zero(&change.key))),
            ("KVD_REVISION", change.revision.to_string().into()),
        ];
        variables.extend(event.variables());
        let (mut feed, input) = pipe().map_err(fault)?;
        let input = input.into_blocking_fd().map_err(fault)?;
        let job =
            Job::start(&self.command, &variables, Some(input), Launch::Direct).map_err(fault)?;
        let job = self.running.insert(job);
        if let Some(item) = &change.now {
            // A command need not read its input.
            let _ = feed.write_all(&item.value).await;
        }
        drop(feed);
        let code = job.wait().await;
        job.release();
        self.running = None;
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
pub(crate) fn refused(error: ClientError) -> Fault {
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
