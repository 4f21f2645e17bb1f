//! Writes every key once, as fast as the store allows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use tokio::time::sleep;

use super::store::{Connection, Failure};
use super::work::{PAUSE, Work};
use crate::command::progress::Progress;

pub(super) struct Filling {
    work: Arc<Work>,
    began: Instant,
    /// How often a client has asked for a key.
    taken: AtomicU64,
}

impl Filling {
    pub(super) fn start(work: &Arc<Work>) -> Arc<Filling> {
        Arc::new(Filling {
            work: work.clone(),
            began: Instant::now(),
            taken: AtomicU64::new(0),
        })
    }

    pub(super) fn per_second(&self) -> f64 {
        self.sent() / self.began.elapsed().as_secs_f64()
    }

    pub(super) fn show(&self, progress: &Progress) {
        let done = self.sent() / self.work.keys.count as f64;
        progress.show(done, format!("{:.0} keys/s", self.per_second()));
    }

    fn sent(&self) -> f64 {
        self.taken.load(Relaxed).min(self.work.keys.count) as f64
    }

    pub(super) async fn client(self: Arc<Filling>, connection: Connection) {
        let Work { keys, stop, .. } = &*self.work;
        let mut buffer = BytesMut::new();
        while !stop.is_set() && self.taken.fetch_add(1, Relaxed) < keys.count {
            if let Err(failure) = self.put(&connection, keys.next_to_put(&mut buffer)).await {
                let fault = failure.end_of_run();
                stop.set(fault.with_known("this happened while filling the keys"));
            }
        }
    }

    /// Repeats a put while the store is overloaded, because the gets need every key.
    async fn put(&self, connection: &Connection, key: Bytes) -> Result<(), Failure> {
        let Work { plan, keys, .. } = &*self.work;
        let began = Instant::now();
        loop {
            match connection.put(keys, key.clone(), &plan.value).await {
                Err(failure) if failure.is_overload() && began.elapsed() < plan.timeout => {
                    sleep(PAUSE).await;
                }
                end => return end,
            }
        }
    }
}
