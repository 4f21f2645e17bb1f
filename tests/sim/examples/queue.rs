//! A replicated queue of jobs: the state machine, a program that runs it, and its simulator test.
//!
//! A worker takes a job, and acknowledges it when it is done. A job without an acknowledgement is
//! handed out again, so the crash of a worker loses nothing.
//!
//! This file works as `src/main.rs` of a project with these dependencies:
//!
//! ```toml
//! [dependencies]
//! kvd = { git = "file:///src/kvd", default-features = false, features = ["node"] }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt"] }
//!
//! [dev-dependencies]
//! kvd-sim = { git = "file:///src/kvd" }
//! ```

use std::error::Error;
use std::fmt;
use std::time::Duration;

use kvd::machine::{Key, Prefix, State, StateMachine, View};
use kvd::node::Node;
use serde::{Deserialize, Serialize};

/// The time that a worker has for a job, in milliseconds.
const TIMEOUT_MS: u64 = 2_000;
const JOBS: Prefix<Job> = Prefix::new("job/");
const PUSHED: Key<u64> = Key::new("pushed");
const DONE: Key<u64> = Key::new("done");

struct Queue;

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Push(String),
    /// Takes the oldest job that no worker has.
    Take,
    Acknowledge(u64),
}

#[derive(Debug, Serialize, Deserialize)]
struct Job {
    id: u64,
    text: String,
    /// Until when a worker has it, by the time of the log.
    taken_until_ms: u64,
}

#[derive(Debug, Serialize, Deserialize)]
enum Rejection {
    NothingToTake,
    NoSuchJob(u64),
}

impl StateMachine for Queue {
    const NAME: &'static str = "queue";
    type Command = Command;
    type Answer = Job;
    type Rejection = Rejection;
    type Question = ();
    /// The jobs that are not acknowledged, oldest first.
    type Reply = Vec<Job>;

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<Job, Rejection> {
        match command {
            Command::Push(text) => Ok(push(state, text)),
            Command::Take => take(state).ok_or(Rejection::NothingToTake),
            Command::Acknowledge(id) => acknowledge(state, id).ok_or(Rejection::NoSuchJob(id)),
        }
    }

    fn query(&self, view: &View<'_>, (): ()) -> Vec<Job> {
        jobs(view).collect()
    }
}

fn push(state: &mut State<'_>, text: String) -> Job {
    let id = count(state, &PUSHED);
    let job = Job {
        id,
        text,
        taken_until_ms: 0,
    };
    state.write(&key(id), &job);
    job
}

fn take(state: &mut State<'_>) -> Option<Job> {
    // Unlike a clock, the time of the log is the same on all nodes.
    let now = state.log_time_ms();
    let mut job = jobs(&state.view()).find(|job| job.taken_until_ms <= now)?;
    job.taken_until_ms = now + TIMEOUT_MS;
    state.write(&key(job.id), &job);
    Some(job)
}

fn acknowledge(state: &mut State<'_>, id: u64) -> Option<Job> {
    let job = state.read(&key(id))?;
    state.remove(&key(id));
    count(state, &DONE);
    Some(job)
}

fn jobs<'a>(view: &View<'a>) -> impl Iterator<Item = Job> + use<'a> {
    view.read_all(&JOBS).map(|(_, job)| job)
}

/// The zeros make keys sort as their numbers do.
fn key(id: u64) -> Key<Job> {
    JOBS.key(format!("{id:020}"))
}

/// Adds one to a counter, and returns its new value.
fn count(state: &mut State<'_>, counter: &Key<u64>) -> u64 {
    let value = state.read(counter).unwrap_or(0) + 1;
    state.write(counter, &value);
    value
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rejection::NothingToTake => write!(f, "no job is waiting"),
            Rejection::NoSuchJob(id) => write!(f, "the queue has no job {id}"),
        }
    }
}

/// Adds two jobs and does one. The other one is still there at the next start.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::open_with("queue-data", Queue)?;
    let queue = node.client(Duration::from_secs(10)).machine::<Queue>();
    for text in ["resize the photo", "send the mail"] {
        queue.submit(&Command::Push(text.into())).await?;
    }
    let job = queue.submit(&Command::Take).await?;
    println!("doing job {}: {}", job.id, job.text);
    queue.submit(&Command::Acknowledge(job.id)).await?;
    println!("jobs left: {}", queue.ask(&()).await?.len());
    Ok(node.stop()?)
}

#[test]
fn queue_loses_no_job() {
    let commands = |random: &mut kvd_sim::Random| match random.range(0..4) {
        0 => Command::Push(random.pick(&["resize", "send"]).into()),
        1 => Command::Take,
        _ => Command::Acknowledge(random.range(1..40)),
    };
    kvd_sim::Simulation::new(|| Queue, commands)
        .invariant(|view| {
            let [pushed, done] = [PUSHED, DONE].map(|key| view.read(&key).unwrap_or(0));
            let open = jobs(view).count() as u64;
            assert_eq!(open + done, pushed, "a job is open or done");
        })
        .run();
}
