//! Commands for transactions, watches and locks. Watches and locks last while the user goes on.

use std::thread::JoinHandle;
use std::time::Duration;

use kvd_api::command::KeyRange;
use kvd_api::history::KeyChange;
use kvd_client::client::{Client, ClientError, Watch};
use kvd_client::text::escape::escape;
use kvd_client::text::transaction;
use tokio::sync::oneshot;

use super::{PATIENCE, Shell, TIMEOUT, client_of, new_runtime};
use crate::cli::demo::output;
use crate::cli::demo::text::{Text, Tone};

/// Time to live of a lock whose holder is gone.
const LOCK_TTL: Duration = Duration::from_secs(10);

/// A watch or a lock, on a thread of its own.
pub(super) struct Lasting {
    name: String,
    kind: Kind,
    /// Ends it. A watch prints everything up to the given revision first.
    end: oneshot::Sender<u64>,
    thread: JoinHandle<()>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Watch,
    Lock,
}

impl Lasting {
    fn end(self, revision: u64) {
        // If it has ended by itself, nobody receives this.
        let _ = self.end.send(revision);
        let _ = self.thread.join();
    }
}

impl Shell {
    pub(super) fn transaction(&self, text: &str) -> Result<(), String> {
        let transaction = transaction::parse(text.as_bytes()).map_err(|error| error.why)?;
        let run = self.client.run_transaction(transaction);
        let result = self.wait_for(run)?.map_err(|error| error.to_string())?;
        let held = if result.succeeded {
            "all conditions hold"
        } else {
            "a condition does not hold"
        };
        say!("{held}, revision {}", result.revision);
        output::write(&Text::new(Tone::Plain, transaction::result_text(&result)));
        Ok(())
    }

    /// Prints the changes of a key from now on.
    pub(super) fn watch(&mut self, key: String) -> Result<(), String> {
        let from = self.newest_revision()? + 1;
        let range = KeyRange::Key(key.clone().into());
        self.start(key, Kind::Watch, move |client, end| async move {
            let watch = client.watch(range).from_revision(from);
            print_changes(watch, end).await;
        })
    }

    /// Ends all watches, after they have printed what has happened.
    pub(super) fn end_watches(&mut self) -> Result<(), String> {
        let revision = self.newest_revision()?;
        let (watches, others) = std::mem::take(&mut self.lasting)
            .into_iter()
            .partition(|it| it.kind == Kind::Watch);
        self.lasting = others;
        let watches: Vec<Lasting> = watches;
        watches.into_iter().for_each(|it| it.end(revision));
        Ok(())
    }

    /// Takes a lock and keeps it.
    pub(super) fn lock(&mut self, name: String) -> Result<(), String> {
        let (report, held) = oneshot::channel();
        let lock = name.clone();
        self.start(name.clone(), Kind::Lock, move |client, end| {
            hold(client, lock, report, end)
        })?;
        let taken = self.wait_for(async { tokio::time::timeout(TIMEOUT, held).await });
        let why = match taken {
            Ok(Ok(Ok(Ok(fence)))) => {
                say!("{name} is locked, with the fencing number {fence}");
                return Ok(());
            }
            Ok(Ok(Ok(Err(error)))) => error.to_string(),
            Ok(_) => format!("{name} is held by another lock; unlock {name} releases it"),
            Err(why) => why,
        };
        // The last one that was started.
        let waiting = self.lasting.pop();
        waiting.into_iter().for_each(|it| it.end(0));
        Err(why)
    }

    /// Releases a lock.
    pub(super) fn unlock(&mut self, name: &str) -> Result<(), String> {
        let is_it = |it: &Lasting| it.kind == Kind::Lock && it.name == name;
        let found = self.lasting.iter().position(is_it);
        let found = found.ok_or_else(|| format!("this shell does not hold {name}"))?;
        self.lasting.remove(found).end(0);
        Ok(())
    }

    /// Ends all watches and locks at once.
    pub(super) fn end_lasting(&mut self) {
        let lasting = std::mem::take(&mut self.lasting);
        lasting.into_iter().for_each(|it| it.end(0));
    }

    fn newest_revision(&self) -> Result<u64, String> {
        let newest = self.wait_for(self.client.newest_revision())?;
        newest.map_err(|error| error.to_string())
    }

    /// Starts a thread with a client of its own.
    fn start<F: Future<Output = ()>>(
        &mut self,
        name: String,
        kind: Kind,
        work: impl FnOnce(Client, oneshot::Receiver<u64>) -> F + Send + 'static,
    ) -> Result<(), String> {
        let runtime = new_runtime().map_err(|failure| failure.to_string())?;
        let client = client_of(&runtime, &self.cluster, None, PATIENCE);
        let client = client.map_err(|failure| failure.to_string())?;
        let (end, ended) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            runtime.block_on(async {
                work(client.clone(), ended).await;
                client.close().await;
            });
        });
        self.lasting.push(Lasting {
            name,
            kind,
            end,
            thread,
        });
        Ok(())
    }
}

async fn print_changes(mut watch: Watch, mut end: oneshot::Receiver<u64>) {
    let last = loop {
        tokio::select! {
            revision = watch.next() => match revision {
                Ok(revision) => revision.changes.iter().for_each(print),
                Err(error @ (ClientError::Refused(_) | ClientError::Closed)) => {
                    return print_line(&format!("the watch has ended: {error}"));
                }
                // The next call goes on where this one stopped.
                Err(_) => {}
            },
            last = &mut end => break last.unwrap_or(0),
        }
    };
    while let Ok(Some(revision)) = watch.next_until(last).await {
        revision.changes.iter().for_each(print);
    }
}

fn print(change: &KeyChange) {
    let key = escape(&change.key);
    let revision = change.revision;
    print_line(&match &change.now {
        Some(item) => format!("{key} = {}  revision {revision}", escape(&item.value)),
        None => format!("{key} was deleted  revision {revision}"),
    });
}

/// Prints a line above the prompt, if there is one.
fn print_line(line: &str) {
    output::announce(&Text::new(Tone::Plain, line));
}

async fn hold(
    client: Client,
    name: String,
    report: oneshot::Sender<Result<u64, ClientError>>,
    mut end: oneshot::Receiver<u64>,
) {
    let lock = tokio::select! {
        lock = client.lock(&name, "demo", LOCK_TTL) => lock,
        _ = &mut end => return,
    };
    let lock = match lock {
        Ok(lock) => lock,
        // If nobody waits for the answer any more, nobody needs it.
        Err(error) => return drop(report.send(Err(error))),
    };
    let _ = report.send(Ok(lock.fence()));
    tokio::select! {
        () = lock.lost() => print_line(&format!("the lock {name} is lost")),
        // If this fails, the lock is free after its time to live.
        _ = end => drop(lock.release().await),
    }
}
