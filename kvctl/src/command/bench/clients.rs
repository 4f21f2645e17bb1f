//! The clients of a run. Each is a task with one request in flight.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use rustix::time::{ClockId, clock_gettime};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

use super::keys::Keys;
use super::pace::{Pace, Schedule};
use super::plan::{Kind, Plan};
use super::progress::Progress;
use super::store::{Connection, Connections, Failure};
use super::tally::{Reason, Round, Slots, Tally};
use crate::fault::Fault;

/// How often the progress is shown, and a signal is noticed.
const TICK: Duration = Duration::from_millis(100);

/// The pause of a client after a failure. A store that refuses at once would keep it spinning.
const PAUSE: Duration = Duration::from_millis(10);

const NOT_SENT: &str = "not sent: the store or the number of clients cannot keep up with --rate";

/// Tells clients to send nothing more.
#[derive(Default)]
pub(super) struct Stop(AtomicBool);

/// The clients of one store, with their connections.
pub(super) struct Clients {
    work: Arc<Work>,
    connections: Connections,
}

/// What all clients need.
struct Work {
    plan: Plan,
    keys: Arc<Keys>,
    stop: Arc<Stop>,
}

/// A load of a fixed length: a round, or the warm-up before it.
struct Load {
    work: Arc<Work>,
    began: Instant,
    /// No request is sent from then on.
    end: Instant,
    pace: Option<Pace>,
    /// The number of the next request.
    next: AtomicU64,
    counts: Mutex<(Tally, Slots)>,
}

/// The writing of all keys.
struct Filling {
    work: Arc<Work>,
    begun: AtomicU64,
    has_failed: Stop,
}

impl Stop {
    pub(super) fn set(&self) {
        self.0.store(true, Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Relaxed)
    }
}

impl Clients {
    pub(super) fn new(
        plan: Plan,
        keys: Arc<Keys>,
        connections: Connections,
        stop: Arc<Stop>,
    ) -> Clients {
        let work = Arc::new(Work { plan, keys, stop });
        Clients { work, connections }
    }

    pub(super) fn are_at_leader(&self) -> bool {
        self.connections.at_leader
    }

    pub(super) async fn close(self) {
        self.connections.close().await;
    }

    /// Writes every key once. Returns the keys per second.
    pub(super) async fn fill(&self, progress: &Progress) -> Result<f64, Fault> {
        let filling = Arc::new(Filling {
            work: self.work.clone(),
            begun: AtomicU64::new(0),
            has_failed: Stop::default(),
        });
        let (began, count) = (Instant::now(), self.work.keys.count);
        let begun = || filling.begun.load(Relaxed).min(count) as f64;
        let per_second = || begun() / began.elapsed().as_secs_f64();
        let ends = self.run(
            self.work.plan.fill_clients(),
            |connection| filling.clone().client(connection),
            || {
                progress.show(
                    begun() / count as f64,
                    format!("{:.0} keys/s", per_second()),
                )
            },
        );
        ends.await.into_iter().collect::<Result<(), Fault>>()?;
        Ok(per_second())
    }

    /// Warms up, and then measures one round.
    pub(super) async fn round(&self, progress: &Progress) -> Round {
        let plan = &self.work.plan;
        // A backlog of the warm-up is of no interest, so it gets no time to drain.
        let warming = Load::start(&self.work, plan.warm_up(), Duration::ZERO);
        let show = || progress.show(0.0, "warming up".to_owned());
        self.drive(&warming, show).await;

        let processor_before = processor_time();
        let load = Load::start(&self.work, plan.duration, plan.timeout);
        self.drive(&load, || load.show(progress)).await;
        let (mut tally, slots) = load.counts().clone();
        load.count_unsent(&mut tally);
        Round {
            tally,
            slots,
            elapsed: load.began.elapsed().max(plan.duration),
            processor_time: processor_time() - processor_before,
        }
    }

    async fn drive(&self, load: &Arc<Load>, show: impl Fn()) {
        let client = |connection| load.clone().client(connection);
        let tick = || match self.work.stop.is_set() {
            true => load.end_pace(),
            false => show(),
        };
        self.run(self.work.plan.clients, client, tick).await;
        load.end_pace();
    }

    /// Runs this many clients to their end, and calls `tick` meanwhile.
    async fn run<F>(
        &self,
        count: u32,
        client: impl Fn(Connection) -> F,
        tick: impl Fn(),
    ) -> Vec<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let connections = self.connections.all.iter().cycle().take(count as usize);
        let tasks: JoinSet<_> = connections.cloned().map(client).collect();
        let mut ends = std::pin::pin!(tasks.join_all());
        let mut ticks = interval(TICK);
        loop {
            tokio::select! {
                ends = &mut ends => return ends,
                _ = ticks.tick() => tick(),
            }
        }
    }
}

impl Load {
    /// With a rate, requests that are late may still be sent for the time of `grace` after the end.
    /// Otherwise a stall at the end of a round would not show in the percentiles.
    fn start(work: &Arc<Work>, duration: Duration, grace: Duration) -> Arc<Load> {
        let began = Instant::now();
        let schedule = work.plan.rate.map(|rate| Schedule::new(rate, duration));
        Arc::new(Load {
            work: work.clone(),
            began,
            end: began + duration + schedule.map_or(Duration::ZERO, |_| grace),
            pace: schedule.map(|schedule| Pace::start(schedule, began)),
            next: AtomicU64::new(0),
            counts: Mutex::new((Tally::default(), Slots::new(duration))),
        })
    }

    async fn client(self: Arc<Load>, connection: Connection) {
        let Work { plan, keys, .. } = &*self.work;
        let mut buffer = BytesMut::new();
        while let Some((kind, since)) = self.next_request().await {
            let answer = match kind {
                Kind::Put => {
                    connection
                        .put(keys.next_to_put(&mut buffer), &plan.value)
                        .await
                }
                Kind::Get => connection.get(keys.next_to_get(&mut buffer)).await,
            };
            match answer {
                Ok(()) => self.count_answer(kind, since),
                Err(failure) => {
                    self.counts().0.fail(kind, failure.reason(kind), 1);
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
        if now >= self.end || self.work.stop.is_set() {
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

    fn show(&self, progress: &Progress) {
        let (elapsed, tally) = (self.began.elapsed(), &self.counts().0);
        let per_second = tally.all_answered() as f64 / elapsed.as_secs_f64();
        let text = format!("{per_second:.0} requests/s, {} failed", tally.all_failed());
        progress.show(elapsed.div_duration_f64(self.work.plan.duration), text);
    }

    fn end_pace(&self) {
        if let Some(pace) = &self.pace {
            pace.end();
        }
    }

    fn counts(&self) -> MutexGuard<'_, (Tally, Slots)> {
        self.counts.lock().expect("no client panics")
    }
}

impl Filling {
    async fn client(self: Arc<Filling>, connection: Connection) -> Result<(), Fault> {
        let Work { keys, stop, .. } = &*self.work;
        let mut buffer = BytesMut::new();
        let goes_on = || !stop.is_set() && !self.has_failed.is_set();
        while goes_on() && self.begun.fetch_add(1, Relaxed) < keys.count {
            if let Err(failure) = self.put(&connection, keys.next_to_put(&mut buffer)).await {
                self.has_failed.set();
                return Err(failure
                    .fault()
                    .with_known("this happened while filling the keys"));
            }
        }
        Ok(())
    }

    /// Repeats a put while the store is overloaded, because the gets need every key.
    async fn put(&self, connection: &Connection, key: Bytes) -> Result<(), Failure> {
        let (plan, began) = (&self.work.plan, Instant::now());
        loop {
            match connection.put(key.clone(), &plan.value).await {
                Err(failure) if failure.is_overload() && began.elapsed() < plan.timeout => {
                    sleep(PAUSE).await;
                }
                end => return end,
            }
        }
    }
}

/// The processor time of this process so far.
fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.try_into().expect("it is not negative")
}
