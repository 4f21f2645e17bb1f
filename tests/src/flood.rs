//! Sends more writes to one node than it can take.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use kvd::client::{Client, ClientOptions};
use kvd::kv::command::{Command, Op};
use tokio::task::LocalSet;

use super::cluster::Cluster;
use super::load::{client_options, open_runtime};

/// Connections. Each of them keeps as many writes in flight as a client may have.
const CLIENTS: usize = 48;

/// Clients on a thread of their own, until this is dropped.
#[derive(Debug)]
pub struct Flood {
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    thread: Option<JoinHandle<()>>,
}

impl Flood {
    /// Begins to write to this node.
    #[must_use]
    pub fn begin(cluster: &Cluster, node: usize) -> Flood {
        let stop = Arc::new(AtomicBool::new(false));
        let answered = Arc::new(AtomicU64::new(0));
        let options = ClientOptions {
            endpoints: vec![cluster.nodes[node].address.to_string()],
            pinned: true,
            retry_overloaded: true,
            ..client_options(cluster, Duration::from_secs(60))
        };
        let shared = (stop.clone(), answered.clone());
        let thread = std::thread::spawn(move || {
            let (stop, answered) = shared;
            let set = LocalSet::new();
            for number in 0..CLIENTS {
                set.spawn_local(write(
                    options.clone(),
                    number,
                    stop.clone(),
                    answered.clone(),
                ));
            }
            open_runtime().block_on(set);
        });
        Flood {
            stop,
            answered,
            thread: Some(thread),
        }
    }

    /// Writes that were answered.
    #[must_use]
    pub fn answered(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(
            std::thread::panicking() || matches!(ended, Some(Ok(()))),
            "a client panicked"
        );
    }
}

async fn write(
    options: ClientOptions,
    number: usize,
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
) {
    let client = Client::new(options);
    let key = format!("flood/{number}");
    while !stop.load(Ordering::Relaxed) {
        let put = Op::Put {
            key: key.clone().into(),
            value: "x".into(),
            want_previous: false,
        };
        // Waits while too many are in flight.
        let Ok(pending) = client.submit(Command::Op(put)).await else {
            break;
        };
        let answered = answered.clone();
        tokio::task::spawn_local(async move {
            // What becomes of a write is not of interest here.
            let is_answered = pending.result().await.is_ok();
            answered.fetch_add(u64::from(is_answered), Ordering::Relaxed);
        });
    }
    client.close().await;
}
