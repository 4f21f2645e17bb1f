//! A client that asks for little, and must be served throughout a storm.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use kvd::client::Client;
use kvd_tests::{client_options, dump};
use tokio::time::sleep;

use crate::memory::rig::Rig;
use crate::memory::worker::Worker;

const DEADLINE: Duration = Duration::from_secs(30);
const TTL: Duration = Duration::from_secs(45);
const PAUSE: Duration = Duration::from_millis(100);
const LEASED: &str = "modest/leased";

pub(super) struct Modest {
    worker: Worker,
    record: Record,
}

#[derive(Clone, Default)]
pub(super) struct Record(Arc<Mutex<Facts>>);

#[derive(Default)]
struct Facts {
    rounds: usize,
    worst_wait: Duration,
    complaint: Option<String>,
    /// Each of these keys is its own value.
    acknowledged: Vec<String>,
}

impl Modest {
    pub(super) fn start(rig: &Rig, record: Record) -> Modest {
        let worker = Worker::start();
        let connect = || Client::new(client_options(&rig.cluster, DEADLINE));
        worker.runtime.block_on(async {
            let client = connect();
            let lease = client.grant_lease(TTL).await.expect("a lease");
            let put = client.txn().put_leased(LEASED, "here", lease);
            put.run().await.expect("a put");
            tokio::spawn(keep_reading(client, lease, record.clone()));
            tokio::spawn(keep_writing(connect(), record.clone()));
        });
        Modest { worker, record }
    }

    /// Waits for the end of the present round, and checks all rounds so far.
    pub(super) fn assert_served(&self, rig: &Rig) {
        let rounds = self.record.facts().rounds;
        rig.insist("the modest client", || {
            (self.record.facts().rounds > rounds)
                .then_some(())
                .ok_or("no answer")
        });
        let complaint = self.record.facts().complaint.clone();
        assert_eq!(complaint, None, "the modest client was not served");
    }

    pub(super) fn stop(self) {
        drop(self.worker);
    }
}

impl Record {
    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().expect("no holder panics")
    }

    pub(super) fn worst_wait(&self) -> Duration {
        self.facts().worst_wait
    }

    /// Reads the whole store, which should therefore be nearly empty.
    pub(super) fn assert_kept(&self, rig: &Rig) {
        let stored = dump(&rig.cluster);
        let acknowledged = self.facts().acknowledged.clone();
        for key in acknowledged {
            let is_kept = stored.iter().any(|it| it.key == key && it.value == key);
            assert!(is_kept, "{key} was acknowledged, and is lost");
        }
    }
}

async fn keep_reading(client: Client, lease: u64, record: Record) {
    loop {
        sleep(PAUSE).await;
        let began = Instant::now();
        let outcome = tokio::join!(client.get(LEASED), client.keep_lease(lease));
        let mut facts = record.facts();
        facts.rounds += 1;
        facts.worst_wait = facts.worst_wait.max(began.elapsed());
        if !matches!(outcome, (Ok(Some(_)), Ok(_))) {
            facts
                .complaint
                .get_or_insert(format!("(read, renewal) = {outcome:?}"));
        }
    }
}

/// Writes may be refused or slowed, so they have a connection of their own.
async fn keep_writing(client: Client, record: Record) {
    for number in 0..u64::MAX {
        let key = format!("modest/{number}");
        if client.put(key.clone(), key.clone()).await.is_ok() {
            record.facts().acknowledged.push(key);
        }
        sleep(PAUSE).await;
    }
}
