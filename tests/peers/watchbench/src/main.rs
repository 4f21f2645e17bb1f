//! Runs the same writers and watchers against kvd and etcd; see the README.

mod etcd;
mod nodes;
mod ours;

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::sleep;

use crate::nodes::Nodes;

const KEYS: usize = 10_000;
/// The keys below this number have quick watchers.
const QUICK: usize = 9_000;
const WATCHERS_PER_CONNECTION: usize = 1_000;
const WRITERS: usize = 64;
const VALUE: &[u8] = &[b'x'; 256];
/// What a slow watcher waits after each answer.
const SLOW_PAUSE: Duration = Duration::from_secs(2);
/// Time for the requests of the watchers to reach the node.
const SETTLE: Duration = Duration::from_secs(2);
/// How long the quick watchers may take to catch up after the last write.
const CATCH_UP: Duration = Duration::from_secs(60);

/// A number that the tasks of one thread share.
type Counter = Rc<Cell<usize>>;

/// A connection to the leader of a cluster.
trait Store: Clone + 'static {
    const NAME: &str;

    /// Starts three nodes, and waits for a leader.
    async fn start(programs: &Path, dir: &Path) -> Result<Nodes>;
    async fn connect(nodes: &Nodes, dir: &Path) -> Result<Self>;
    async fn put(&self, key: String) -> Result<()>;
    /// Counts the changes of each key, with a watcher for each.
    async fn watch_quickly(self, keys: Vec<String>, received: Counter) -> Result<()>;
    async fn watch_slowly(self, prefix: String) -> Result<()>;
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Watchers {
    None,
    SlowOnOneKey,
    SlowOnHundredKeys,
}

fn key(number: usize) -> String {
    format!("key/{number:04}")
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [programs, dir, numbers @ ..] = &words[..] else {
        bail!("usage: watchbench PROGRAMS DIR [SECONDS [ROUNDS]]");
    };
    let number = |at: usize, default| numbers.get(at).map_or(Ok(default), |it| it.parse());
    let duration = Duration::from_secs(number(0, 10)?);
    let (programs, dir) = (Path::new(programs), Path::new(dir));
    for _ in 0..number(1, 3)? {
        for watchers in [
            Watchers::None,
            Watchers::SlowOnOneKey,
            Watchers::SlowOnHundredKeys,
        ] {
            let ours = measure::<ours::Kvd>(programs, dir, watchers, duration);
            let ours = LocalSet::new().run_until(ours).await?;
            let theirs = measure::<etcd::Etcd>(programs, dir, watchers, duration);
            let theirs = LocalSet::new().run_until(theirs).await?;
            println!("  {:.2} times etcd", ours / theirs);
        }
    }
    Ok(())
}

/// Prints the figures of one run, and returns its writes per second.
async fn measure<S: Store>(
    programs: &Path,
    dir: &Path,
    watchers: Watchers,
    duration: Duration,
) -> Result<f64> {
    let dir = tempfile::tempdir_in(dir)?;
    let nodes = S::start(programs, dir.path()).await?;
    let received = Counter::default();
    let mut watching = watch::<S>(&nodes, dir.path(), watchers, &received).await?;
    let idle_mib = nodes.leader_mib()?;
    let began = Instant::now();
    let written = write(S::connect(&nodes, dir.path()).await?, began + duration).await?;
    let rate = written as f64 / began.elapsed().as_secs_f64();
    let busy_mib = nodes.leader_mib()?;
    let expected = match watchers {
        Watchers::None => 0,
        _ => (0..written).filter(|it| key_of_write(*it) < QUICK).count(),
    };
    let ended = Instant::now();
    while received.get() < expected && ended.elapsed() < CATCH_UP {
        sleep(Duration::from_millis(1)).await;
    }
    ensure!(
        received.get() == expected,
        "{} of {expected} changes arrived",
        received.get()
    );
    if let Some(ended) = watching.try_join_next() {
        bail!("a watcher ended: {ended:?}");
    }
    println!(
        "{:4} {watchers:?}: {rate:.0} writes/s, leader {idle_mib} MiB before and {busy_mib} MiB after, \
         last change after {:.0?}",
        S::NAME,
        ended.elapsed(),
    );
    Ok(rate)
}

/// Starts the watchers. Their tasks end only after an error.
async fn watch<S: Store>(
    nodes: &Nodes,
    dir: &Path,
    watchers: Watchers,
    received: &Counter,
) -> Result<JoinSet<Result<()>>> {
    let mut tasks = JoinSet::new();
    if watchers == Watchers::None {
        return Ok(tasks);
    }
    let keys: Vec<String> = (0..QUICK).map(key).collect();
    for keys in keys.chunks(WATCHERS_PER_CONNECTION) {
        let store = S::connect(nodes, dir).await?;
        tasks.spawn_local(store.watch_quickly(keys.to_vec(), received.clone()));
    }
    let store = S::connect(nodes, dir).await?;
    for mut prefix in (QUICK..KEYS).map(key) {
        if watchers == Watchers::SlowOnHundredKeys {
            prefix.truncate(prefix.len() - 2);
        }
        tasks.spawn_local(store.clone().watch_slowly(prefix));
    }
    sleep(SETTLE).await;
    Ok(tasks)
}

/// Visits all keys in a scattered order: the factor is a prime.
fn key_of_write(number: usize) -> usize {
    number * 7919 % KEYS
}

/// Returns the number of writes.
async fn write(store: impl Store, until: Instant) -> Result<usize> {
    let count = Counter::default();
    let mut writers = JoinSet::new();
    for _ in 0..WRITERS {
        let (store, count) = (store.clone(), count.clone());
        writers.spawn_local(async move {
            while Instant::now() < until {
                let number = count.replace(count.get() + 1);
                store.put(key(key_of_write(number))).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = writers.join_next().await {
        done??;
    }
    Ok(count.get())
}
