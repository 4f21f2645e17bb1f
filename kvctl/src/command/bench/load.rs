//! Sends requests for a fixed time, and counts how they end.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::sleep;

use super::pace::{Pace, Schedule};
use super::plan::Kind;
use super::store::Connection;
use super::tally::{Reason, Round, Slots, Tally};
use super::work::{PAUSE, Work};
use crate::command::progress::Progress;

const NOT_SENT: &str = "not sent: the store or the number of clients cannot keep up with --rate";

/// A load of a fixed length: a round, or the warm-up before it.
pub(super) struct Load {
    work: Arc<Work>,
    began: Instant,
    /// No request is sent from then on.
    end: Instant,
    processor_before: Duration,
    pace: Option<Pace>,
    /// The number of the next request.
    next: AtomicU64,
    counts: Mutex<(Tally, Slots)>,
}

impl Load {
    /// With a rate, requests that are late may still be sent for the time of `grace` after the end.
    /// Otherwise a stall at the end of a round would not show in the percentiles.
    pub(super) fn start(work: &Arc<Work>, duration: Duration, grace: Duration) -> Arc<Load> {
        let began = Instant::now();
        let schedule = work.plan.rate.map(|rate| Schedule::new(rate, duration));
        Arc::new(Load {
            work: work.clone(),
            began,
            end: began + duration + schedule.map_or(Duration::ZERO, |_| grace),
            processor_before: processor_time(),
            pace: schedule.map(|schedule| Pace::start(schedule, began)),
            next: AtomicU64::new(0),
            counts: Mutex::new((Tally::default(), Slots::new(duration))),
        })
    }

    pub(super) async fn client(self: Arc<Load>, connection: Connection) {
        let Work { plan, keys, stop } = &*self.work;
        let mut buffer = BytesMut::new();
        while let Some((kind, since)) = self.next_request().await {
            let answer = match kind {
                Kind::Put => {
                    let key = keys.next_to_put(&mut buffer);
                    connection.put(keys, key, &plan.value).await
                }
                Kind::Get => connection.get(keys.next_to_get(&mut buffer)).await,
            };
            match answer {
                Ok(()) => self.count_answer(kind, since),
                // The cluster refuses the writes of its applications too.
                Err(failure) if failure.is_out_of_memory() => stop.set(failure.end_of_run()),
                Err(failure) => {
                    self.counts().0.fail(kind, failure.reason(kind, keys), 1);
                    // A rate bounds the attempts already.
                    if self.pace.is_none() {
                        sleep(PAUSE).await;
                    }
                }
            }
        }
    }

    /// The kind of the next request, and the time from which its latency counts.
    async fn next_request(&self) -> Option<(Kind, Instant)> {
        let now = Instant::now();
        // A round that is shorter than a stall of this process still measures something.
        let has_begun = self.next.load(Relaxed) >= u64::from(self.work.plan.clients);
        if now >= self.end && has_begun || self.work.stop.is_set() {
            return None;
        }
        let number = self.next.fetch_add(1, Relaxed);
        let since = match &self.pace {
            Some(pace) => pace.wait_for(number).await?,
            None => now,
        };
        Some((self.work.plan.kind(number), since))
    }

    fn count_answer(&self, kind: Kind, since: Instant) {
        let now = Instant::now();
        let (tally, slots) = &mut *self.counts();
        tally.answer(kind, now - since);
        slots.count(now - self.began);
    }

    /// How the requests that were sent have ended.
    pub(super) fn tally(&self) -> Tally {
        self.counts().0.clone()
    }

    /// The result, once all clients have ended.
    pub(super) fn to_round(&self, at_leader: bool) -> Round {
        let (mut tally, slots) = self.counts().clone();
        self.count_unsent(&mut tally);
        Round {
            tally,
            slots,
            at_leader,
            elapsed: self.began.elapsed().max(self.work.plan.duration),
            processor_time: processor_time() - self.processor_before,
        }
    }

    fn count_unsent(&self, tally: &mut Tally) {
        let Some(pace) = &self.pace else { return };
        let (plan, due) = (&self.work.plan, pace.schedule.count);
        let sent = self.next.load(Relaxed).min(due);
        for &kind in plan.kinds() {
            let unsent = plan.count_of(kind, due) - plan.count_of(kind, sent);
            let reason = Reason {
                text: NOT_SENT.to_owned(),
                is_definite: true,
            };
            if unsent > 0 {
                tally.fail(kind, reason, unsent);
            }
        }
    }

    pub(super) fn show(&self, progress: &Progress) {
        let (elapsed, tally) = (self.began.elapsed(), &self.counts().0);
        let per_second = tally.all_answered() as f64 / elapsed.as_secs_f64();
        let text = format!("{per_second:.0} requests/s, {} failed", tally.all_failed());
        progress.show(elapsed.div_duration_f64(self.work.plan.duration), text);
    }

    pub(super) fn end_pace(&self) {
        if let Some(pace) = &self.pace {
            pace.end();
        }
    }

    fn counts(&self) -> MutexGuard<'_, (Tally, Slots)> {
        self.counts.lock().expect("no client panics")
    }
}

/// The processor time of this process so far.
fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.try_into().expect("it is not negative")
}
