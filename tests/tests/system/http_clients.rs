//! Anonymous clients of plain HTTP, one for each node, that write and read new keys all the time.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use kvd_tests::{Acknowledged, Cluster, eventually, http_request};

/// Leaves the processors to the nodes.
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    /// For each node, how many keys were written and read.
    served: Mutex<Vec<u64>>,
    outcomes: Mutex<Acknowledged>,
}

pub(crate) struct HttpClients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl HttpClients {
    pub(crate) fn start(cluster: &Cluster, prefix: &str) -> HttpClients {
        let shared = Arc::new(Shared::default());
        *shared.served.lock().expect("no client panics") = vec![0; cluster.nodes.len()];
        let threads = cluster.nodes.iter().enumerate().map(|(number, node)| {
            let shared = shared.clone();
            let prefix = format!("{prefix}/{}", node.name);
            let to = node.http;
            std::thread::spawn(move || shared.run(number, to, &prefix))
        });
        let threads = threads.collect();
        HttpClients { shared, threads }
    }

    /// Waits until each node has written and read this number of further keys.
    pub(crate) fn wait_for_each(&self, more: u64) {
        let served = || self.shared.served.lock().expect("no client panics").clone();
        let before = served();
        eventually("each HTTP client to continue", || {
            let refusals = self
                .shared
                .outcomes
                .lock()
                .expect("no client panics")
                .failures();
            assert_eq!(refusals, Vec::<String>::new());
            let mut counts = served().into_iter().zip(&before);
            counts.all(|(now, before)| now >= before + more)
        });
    }

    /// Lets every client finish its request. The failures among the outcomes are the refusals.
    pub(crate) fn finish(mut self) -> Acknowledged {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().expect("no client panics");
        }
        self.shared
            .outcomes
            .lock()
            .expect("no client panics")
            .clone()
    }
}

impl Shared {
    fn run(&self, number: usize, to: SocketAddr, prefix: &str) {
        for count in (0_u64..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            std::thread::sleep(PAUSE);
            let key = format!("{prefix}/{count}");
            if self.send(to, "PUT", &format!("/set/{key}"), &key).is_none() {
                continue;
            }
            let written = (key.clone().into(), key.clone().into());
            self.outcomes
                .lock()
                .expect("no client panics")
                .written
                .extend([written]);
            if let Some(value) = self.send(to, "GET", &format!("/get/{key}"), "") {
                assert_eq!(value, key);
                self.served.lock().expect("no client panics")[number] += 1;
            }
        }
    }

    /// Returns the body of a success. A node that restarts or has no leader refuses nobody: a real
    /// client would go on to the next one.
    fn send(&self, to: SocketAddr, method: &str, path: &str, body: &str) -> Option<String> {
        let answer = http_request(to, method, path, &[], body.as_bytes()).ok()?;
        match answer.code {
            200 => return Some(answer.text()),
            503 | 504 => {}
            code => {
                let refusal = format!("{code} for {method} {path}: {}", answer.text());
                self.outcomes
                    .lock()
                    .expect("no client panics")
                    .other_failures
                    .push(refusal);
            }
        }
        None
    }
}

impl Drop for HttpClients {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}
