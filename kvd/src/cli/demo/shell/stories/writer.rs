//! Clients that write while the story goes on. Each has a thread of its own, because commands of
//! the shell block.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kvd_api::command::{Command, Op};
use kvd_client::client::{Client, ClientError};
use tokio::runtime::Runtime;

use super::{KEY, Shell};
use crate::cli::demo::shell::{client_of, new_runtime};

/// One write.
pub(super) struct Write {
    thread: JoinHandle<(Result<(), ClientError>, Duration)>,
}

/// Writes without a pause.
pub(super) struct Stream {
    thread: JoinHandle<Streamed>,
    is_over: Arc<AtomicBool>,
}

/// What became of a stream of writes.
#[derive(Default)]
pub(super) struct Streamed {
    pub(super) written: u64,
    /// The first error.
    pub(super) failed: Option<ClientError>,
    pub(super) longest: Duration,
}

impl Shell {
    /// A client that has a connection already, to one node or to all.
    fn connected(&self, via: Option<&str>, timeout: Duration) -> Result<(Runtime, Client), String> {
        let address = match via {
            Some(name) => Some(self.cluster.running(name)?.address().to_string()),
            None => None,
        };
        let said = |failure: crate::exit::Failure| failure.to_string();
        let runtime = new_runtime().map_err(said)?;
        let client = client_of(&runtime, &self.cluster, address, timeout).map_err(said)?;
        let status = runtime.block_on(client.member_list());
        status.map_err(|error| error.to_string())?;
        Ok((runtime, client))
    }

    /// Prepares a client that writes `value` as soon as the result is called.
    pub(super) fn writer(
        &self,
        value: &str,
        via: Option<&str>,
        timeout: Duration,
    ) -> Result<impl FnOnce() -> Write + use<>, String> {
        let (runtime, client) = self.connected(via, timeout)?;
        let value = value.to_owned();
        Ok(move || Write {
            thread: std::thread::spawn(move || {
                let begun = Instant::now();
                let written = runtime.block_on(client.write(put(value)));
                let took = begun.elapsed();
                runtime.block_on(client.close());
                (written.map(drop), took)
            }),
        })
    }

    /// Starts a client that writes without a pause.
    pub(super) fn stream(&self, timeout: Duration) -> Result<Stream, String> {
        let (runtime, client) = self.connected(None, timeout)?;
        let is_over = Arc::new(AtomicBool::new(false));
        let ended = is_over.clone();
        let thread = std::thread::spawn(move || {
            let mut streamed = Streamed::default();
            while !ended.load(Ordering::Relaxed) && streamed.failed.is_none() {
                let begun = Instant::now();
                let value = (streamed.written + 1).to_string();
                match runtime.block_on(client.write(put(value))) {
                    Ok(_) => streamed.written += 1,
                    Err(error) => streamed.failed = Some(error),
                }
                streamed.longest = streamed.longest.max(begun.elapsed());
            }
            runtime.block_on(client.close());
            streamed
        });
        Ok(Stream { thread, is_over })
    }
}

impl Write {
    /// Waits for the outcome, and for how long the client waited.
    pub(super) fn end(self) -> (Result<(), ClientError>, Duration) {
        self.thread.join().expect("the writer does not panic")
    }
}

impl Stream {
    pub(super) fn end(self) -> Streamed {
        self.is_over.store(true, Ordering::Relaxed);
        self.thread.join().expect("the writer does not panic")
    }
}

fn put(value: String) -> Command {
    Command::Op(Op::Put {
        key: KEY.into(),
        value: value.into(),
        want_previous: false,
    })
}
