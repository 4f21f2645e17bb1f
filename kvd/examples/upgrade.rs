//! Takes a queue from version 1 to 2 while a producer and a worker use it:
//! `cargo run -p kvd --example upgrade`.

use std::error::Error;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvd::client::{Client, ClientOptions};
use kvd::machine::{Handle, Machines, Never, Prefix, State, StateMachine, View};
use kvd::node::Node;
use serde::{Deserialize, Serialize};

type Any<T = ()> = Result<T, Box<dyn Error>>;

const JOBS: Prefix<u64> = Prefix::new("job/");
/// The job after which the worker ends.
const LAST: u64 = u64::MAX;

/// Stands for two releases of one program.
struct Queue<const VERSION: u32>;

#[derive(Serialize, Deserialize)]
enum Command {
    Push(u64),
    Take,
    /// New in version 2, so it comes last.
    PushAll(Vec<u64>),
}

impl<const V: u32> StateMachine for Queue<V> {
    const NAME: &'static str = "queue";
    const VERSION: u32 = V;
    type Command = Command;
    type Answer = Option<u64>; // The job that was taken.
    type Rejection = Never;
    type Question = ();
    type Reply = bool; // Whether a job waits.

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<Option<u64>, Never> {
        let jobs = match command {
            Command::Push(job) => vec![job],
            Command::PushAll(jobs) => jobs,
            Command::Take => return Ok(take(state)),
        };
        for (job, place) in jobs.iter().zip(0..) {
            state.write(
                &JOBS.key([state.index(), place].map(u64::to_be_bytes).concat()),
                job,
            );
        }
        Ok(None)
    }

    fn query(&self, view: &View<'_>, (): ()) -> bool {
        view.read_all(&JOBS).next().is_some()
    }

    fn version_of(command: &Command) -> u32 {
        match command {
            Command::Push(_) | Command::Take => 1,
            Command::PushAll(_) => 2,
        }
    }

    fn version_of_question((): &()) -> u32 {
        1
    }
}

fn take(state: &mut State<'_>) -> Option<u64> {
    let (key, job) = state.read_all(&JOBS).next()?;
    state.remove(&key);
    Some(job)
}

/// Pushes numbered jobs with the old command, until the cluster knows the new one.
async fn produce(queue: &Handle<Queue<2>>, pushed: &AtomicU64) -> Any {
    let waiter = queue.clone();
    let upgraded = tokio::spawn(async move { waiter.wait_for_version(2).await });
    let next = || pushed.fetch_add(1, Ordering::Relaxed);
    while !upgraded.is_finished() {
        queue.submit(&Command::Push(next())).await?;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    upgraded.await??;
    queue.submit(&Command::PushAll(vec![next(), LAST])).await?;
    Ok(())
}

async fn work(queue: &Handle<Queue<2>>) -> Any<Vec<u64>> {
    let mut done = Vec::new();
    loop {
        match queue.submit(&Command::Take).await? {
            Some(LAST) => return Ok(done),
            Some(job) => done.push(job),
            None => _ = queue.wait_until(&(), |has_job| *has_job).await?,
        }
    }
}

async fn restart(node: Node, dir: &Path, program: impl Into<Machines>) -> Any<Node> {
    let (home, program) = (dir.join(node.name()), program.into());
    let restart = move || node.stop().and_then(|()| Node::open_with(home, program));
    let node = tokio::task::spawn_blocking(restart).await??;
    // The answer shows that it has caught up.
    node.client(Duration::from_secs(60))
        .machine::<Queue<1>>()
        .ask(&())
        .await?;
    Ok(node)
}

/// Upgrades n1 to n3. `leader` leads before each step.
async fn roll(nodes: Vec<Node>, dir: &Path, client: &Client, leader: &str) -> Any<Vec<Node>> {
    let mut upgraded = Vec::new();
    for mut node in nodes {
        if let Err(error) = client.transfer_leader(Some(leader.into())).await {
            println!("{leader} does not lead: {error}");
        }
        if upgraded.is_empty() {
            // There is a way back, as long as no new command was used.
            node = restart(node, dir, Queue::<2>).await?;
            node = restart(node, dir, Queue::<1>).await?;
        }
        upgraded.push(restart(node, dir, Queue::<2>).await?);
    }
    Ok(upgraded)
}

async fn upgrade(leader: &str) -> Any {
    let dir = tempfile::tempdir()?;
    let nodes = Node::open_cluster(dir.path(), 3, Queue::<1>)?;
    let client = Client::new(ClientOptions {
        endpoints: nodes.iter().map(|it| it.address().to_string()).collect(),
        credentials: Some(kvd::bootstrap::load_admin(&dir.path().join("keys"))?),
        timeout: Duration::from_secs(60),
        ..ClientOptions::default()
    });
    let (queue, pushed) = (client.machine(), AtomicU64::new(1));
    queue.submit(&Command::Push(0)).await?;
    let ((), done, nodes) = tokio::try_join!(
        produce(&queue, &pushed),
        work(&queue),
        roll(nodes, dir.path(), &client, leader)
    )?;
    assert_eq!(done, (0..pushed.into_inner()).collect::<Vec<_>>());
    println!("{leader} led; each of {} jobs ran once", done.len());
    Ok(Node::stop_all(nodes)?)
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> Any {
    for leader in ["n1", "n2", "n3"] {
        upgrade(leader).await?;
    }
    Ok(())
}
