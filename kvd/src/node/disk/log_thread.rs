//! The thread that owns the log, and the one that prepares its next segment.
//!
//! Every sync happens here, so a stalled disk delays neither heartbeats nor answers. The thread
//! takes all waiting jobs, runs them, syncs and reports: one hand-over in each direction for a whole
//! batch.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use raft_log::{Fs, Preparer, PreparerThread, WalError};
use tokio::sync::mpsc::UnboundedSender;

use super::disk_delay::DiskDelay;
use crate::exit::{ExitCode, Failure};
use crate::node::data_fs::DataFs;
use crate::node::known_problems::KnownProblems;
use kvd_core::storage::log_worker::{LogJob, LogReport, LogWorker};

/// How long after the last append the lazy control slot is synced. No acknowledgement depends on
/// it. It bounds how much could be hidden by a power cut together with rot of the last group.
const CONTROL_SYNC_DELAY: Duration = Duration::from_millis(50);

/// How long to wait before a full log is tried again.
const FULL_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Time between two looks at the free space while there is enough of it.
const MEASURE_INTERVAL: Duration = Duration::from_millis(10);

/// The same while fewer than [`LIGHT_BYTES`] were written.
const LIGHT_INTERVAL: Duration = Duration::from_millis(100);
const LIGHT_BYTES: u64 = 32 << 10;

/// The same while nothing is written: other files can fill the disk too.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

enum Order {
    Jobs(Vec<LogJob>),
    /// Take the space that should stay free.
    UseReserve,
    /// A segment was prepared: report how much space there is.
    Look,
    Close,
    /// Stop as a crash would: between two jobs, and write nothing more.
    Abandon,
}

/// Reports to the loop: of the log thread, and of the writes to the identity file.
#[derive(Debug)]
pub(crate) enum FromLog {
    /// The identity file durably holds what it was given under this number.
    IdentityStored(u64),
    Report(LogReport),
    /// The sync of an idle log took this many microseconds. Writes that came meanwhile have waited.
    IdleSync(u32),
    Failed(Failure),
}

/// What the thread does next.
enum Next {
    Work,
    End(End),
}

/// How the thread ends.
enum End {
    Close,
    Abandon,
}

/// A handle on the threads. It must be ended with [`LogThread::close`] or [`LogThread::abandon`]:
/// the threads hold the lock of the data directory.
pub(crate) struct LogThread {
    /// The jobs that were not handed over yet.
    jobs: Vec<LogJob>,
    orders: Sender<Order>,
    delay: DiskDelay,
    thread: JoinHandle<Result<(), Failure>>,
}

impl LogThread {
    /// Starts both threads.
    ///
    /// The channels are unbounded, but their content is not. The leader's window bounds what a follower
    /// accepts before it has synced. A leader commits without its own disk, until it hands over or
    /// its memory is exhausted.
    pub(crate) fn start<F: Fs>(
        worker: LogWorker<F>,
        reports: UnboundedSender<FromLog>,
    ) -> std::io::Result<LogThread> {
        let (orders, inbox) = channel();
        let delay = DiskDelay::default();
        let waits = delay.clone();
        let spares = start_preparer(worker.preparer(), orders.clone())?;
        let thread = std::thread::Builder::new()
            .name("kvd-log".into())
            .spawn(move || {
                let result = run_guarded(
                    Loop {
                        worker,
                        reports: reports.clone(),
                        spares,
                        delay: waits,
                        uses_reserve: false,
                        had_space_at: None,
                        lacks_space: false,
                        problems: KnownProblems::default(),
                    },
                    &inbox,
                );
                if let Err(failure) = &result {
                    // The send fails if the loop has ended already.
                    let _ = reports.send(FromLog::Failed(failure.clone()));
                }
                result
            })?;
        Ok(LogThread {
            jobs: Vec::new(),
            orders,
            delay,
            thread,
        })
    }

    /// Slows the disk: the thread waits this long before it writes and syncs each batch.
    pub(crate) fn slow_down(&self, delay: Duration) {
        self.delay.set(delay);
    }

    /// Queues a job for the next hand-over.
    pub(crate) fn push(&mut self, job: LogJob) {
        self.jobs.push(job);
    }

    /// Hands the jobs over, unless they are only commit indexes. Those are worth no wake-up.
    pub(crate) fn end_turn(&mut self) {
        if self.jobs.iter().any(is_write) {
            self.hand_over();
        }
    }

    pub(crate) fn hand_over(&mut self) {
        if !self.jobs.is_empty() {
            // A log thread that has ended has reported the reason, and the loop acts on that.
            let _ = self
                .orders
                .send(Order::Jobs(std::mem::take(&mut self.jobs)));
        }
    }

    /// Lets the next work take the space that should stay free.
    pub(crate) fn use_reserve(&mut self) {
        self.hand_over();
        // A log thread that has ended has reported the reason, and the loop acts on that.
        let _ = self.orders.send(Order::UseReserve);
    }

    /// Finishes all pushed jobs, syncs everything and closes the log. Blocks.
    pub(crate) fn close(mut self) -> Result<(), Failure> {
        self.hand_over();
        self.end(Order::Close)
    }

    /// Stops between two jobs; nothing more is written. Blocks until the lock of the directory is
    /// free.
    pub(crate) fn abandon(self) -> Result<(), Failure> {
        self.delay.end();
        self.end(Order::Abandon)
    }

    fn end(self, order: Order) -> Result<(), Failure> {
        // A log thread that has ended returns the reason again below.
        let _ = self.orders.send(order);
        self.thread.join().expect("the log thread does not panic")
    }
}

/// Runs the thread. A panic becomes a storage failure: without a log thread the node would go on as
/// a leader that stores nothing.
fn run_guarded<F: Fs>(thread: Loop<F>, inbox: &Receiver<Order>) -> Result<(), Failure> {
    // No state of the thread is used after a panic.
    let run = std::panic::AssertUnwindSafe(|| thread.run(inbox));
    std::panic::catch_unwind(run).unwrap_or_else(|_| {
        let what = "the log thread panicked";
        Err(Failure::new(ExitCode::StorageIo, what))
    })
}

struct Loop<F: Fs> {
    worker: LogWorker<F>,
    reports: UnboundedSender<FromLog>,
    spares: PreparerThread,
    delay: DiskDelay,
    /// Whether the next work may take the space that should stay free.
    uses_reserve: bool,
    /// When the free space was measured last, if there was enough, and the prepared bytes then.
    had_space_at: Option<(Instant, u64)>,
    /// The last result of a measurement.
    lacks_space: bool,
    problems: KnownProblems,
}

impl<F: Fs> Loop<F> {
    fn run(mut self, inbox: &Receiver<Order>) -> Result<(), Failure> {
        let end = self.serve(inbox);
        match self.spares.stop() {
            // The preparer stopped because this thread had already found a failure.
            Ok(()) | Err(WalError::Poisoned) => {}
            // This thread only knows that the log is poisoned; the preparer has the cause.
            Err(error) => return Err(error.into()),
        }
        match end? {
            End::Close => Ok(self.worker.close()?),
            End::Abandon => Ok(()),
        }
    }

    /// Carries out orders until one of them ends the thread.
    fn serve(&mut self, inbox: &Receiver<Order>) -> Result<End, Failure> {
        let mut full = false;
        let mut dirty = false;
        loop {
            let patience = match (full, dirty) {
                (_, true) => CONTROL_SYNC_DELAY,
                (true, false) => FULL_RETRY_DELAY,
                (false, false) => IDLE_INTERVAL,
            };
            let mut writes = full;
            let next = match inbox.recv_timeout(patience) {
                Ok(first) => self.take(first, inbox, &mut writes),
                Err(RecvTimeoutError::Timeout) if std::mem::take(&mut dirty) => {
                    let begun = Instant::now();
                    if !self.delay.wait() {
                        return Ok(End::Abandon);
                    }
                    self.worker.idle()?;
                    let _ = self.reports.send(FromLog::IdleSync(micros_since(begun)));
                    continue;
                }
                Err(RecvTimeoutError::Timeout) if full || self.lacks_space_while_idle()? => {
                    Next::Work
                }
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => Next::End(End::Abandon),
            };
            if let Next::End(End::Abandon) = next {
                return Ok(End::Abandon);
            }
            let begun = Instant::now();
            if writes && !self.delay.wait() {
                return Ok(End::Abandon);
            }
            full = self.work(begun)?;
            dirty = true;
            if let Next::End(end) = next {
                return Ok(end);
            }
        }
    }

    /// Takes all waiting orders. Sets `writes` if one of them writes to the log.
    fn take(&mut self, first: Order, inbox: &Receiver<Order>, writes: &mut bool) -> Next {
        let mut next = Some(first);
        while let Some(order) = next {
            match order {
                Order::Jobs(jobs) => {
                    *writes |= jobs.iter().any(is_write);
                    jobs.into_iter().for_each(|job| self.worker.push(job));
                }
                Order::UseReserve => self.uses_reserve = true,
                Order::Look => {}
                Order::Close => return Next::End(End::Close),
                Order::Abandon => return Next::End(End::Abandon),
            }
            next = inbox.try_recv().ok();
        }
        Next::Work
    }

    /// Writes what was taken. `begun`: when the disk began to work on it.
    fn work(&mut self, begun: Instant) -> Result<bool, Failure> {
        let mut report = if std::mem::take(&mut self.uses_reserve) {
            self.worker.work_in_reserve()?
        } else {
            self.worker.work()?
        };
        report.sync_us = Some(micros_since(begun));
        report.full |= self.lacks_free_space(&report)?;
        let full = report.full;
        self.spares.top_up(report.prepared_bytes);
        let _ = self.reports.send(FromLog::Report(report));
        Ok(full)
    }

    /// Measures the disk when no write depends on it. After a failure the last result stands.
    ///
    /// # Errors
    /// A volume hides the data of this node, which must not serve in its place.
    fn lacks_space_while_idle(&mut self) -> Result<bool, WalError> {
        const PROBLEM: &str = "free space";
        match self.worker.try_lacks_free_space() {
            Ok(lacks) => {
                self.problems.end(PROBLEM);
                self.lacks_space = lacks;
            }
            Err(error) if DataFs::is_replaced(&error.source) => return Err(error.into()),
            Err(error) => {
                if self.problems.is_new(PROBLEM, &error.to_string()) {
                    tracing::warn!(%error, "free space not measured");
                }
            }
        }
        Ok(self.lacks_space)
    }

    /// The state grows with the entries in segments that are allocated already. So the room for its
    /// snapshot may be gone before the next allocation fails.
    fn lacks_free_space(&mut self, report: &LogReport) -> Result<bool, WalError> {
        let is_recent = |(at, bytes): (Instant, u64)| {
            let is_light = bytes.abs_diff(report.prepared_bytes) < LIGHT_BYTES;
            at.elapsed()
                < if is_light {
                    LIGHT_INTERVAL
                } else {
                    MEASURE_INTERVAL
                }
        };
        if self.had_space_at.is_some_and(is_recent) {
            return Ok(false);
        }
        self.lacks_space = match report.persisted {
            // A failure ends the node: the write may have gone to a deleted directory.
            Some(_) => self.worker.lacks_free_space()?,
            None => self.lacks_space_while_idle()?,
        };
        self.had_space_at = (!self.lacks_space).then(|| (Instant::now(), report.prepared_bytes));
        Ok(self.lacks_space)
    }
}

/// Starts the thread that allocates segments ahead of need, so that an append never
/// waits for it. The log thread is notified of the result.
///
/// The first segment is prepared at once: the tail may be almost full, and then a leader could
/// propose nothing. Without proposals the log thread has no work that would request a segment, so
/// the preparer retries a full disk by itself.
fn start_preparer<F: Fs>(
    preparer: Preparer<F>,
    orders: Sender<Order>,
) -> std::io::Result<PreparerThread> {
    let mut full = false;
    PreparerThread::start(preparer, move |result| {
        let look = match result {
            // If no segment was made, there are enough or the log has reached its limit: nothing
            // has changed.
            Ok(made) => {
                full = false;
                *made
            }
            Err(error @ WalError::NoSpace { .. }) => {
                if !full {
                    tracing::warn!(%error, "no segment could be prepared ahead");
                }
                full = true;
                false
            }
            // The log is poisoned; its own thread reports that when it looks.
            Err(error) => {
                tracing::error!(%error, "no segment could be prepared ahead");
                true
            }
        };
        if look {
            // A log thread that has ended has reported the reason.
            let _ = orders.send(Order::Look);
        }
    })
}

fn is_write(job: &LogJob) -> bool {
    !matches!(job, LogJob::NoteCommit(_))
}

fn micros_since(begun: Instant) -> u32 {
    u32::try_from(begun.elapsed().as_micros()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::atomic::{AtomicU32, Ordering};

    use raft_core::{Persist, PersistId};
    use raft_log::fs::{OsFs, SimFs};
    use raft_log::{Binding, Options, Wal};
    use tokio::sync::mpsc::UnboundedReceiver;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(30);
    const EIO: i32 = 5;

    /// The log in `dir`, new if there is none.
    fn log<F: Fs>(fs: &F, dir: &Path, segment_bytes: u64) -> Wal<F> {
        let binding = Binding {
            cluster: 1,
            node: 1,
        };
        let options = Options {
            segment_bytes,
            max_bytes: 16 * segment_bytes,
            reserve_bytes: 0,
            spare_segments: 8,
        };
        if !fs.exists(dir).unwrap() {
            Wal::create(fs, dir, binding, &options).unwrap();
        }
        Wal::open(fs, dir, binding, options).unwrap().0
    }

    fn simulated(disk: &SimFs) -> Wal<SimFs> {
        log(disk, Path::new("/data/log"), 64 << 10)
    }

    /// Repeats `look` until it finds something.
    fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
        let begun = Instant::now();
        loop {
            if let Some(found) = look() {
                return found;
            }
            assert!(begun.elapsed() < DEADLINE, "no {what}");
            std::thread::yield_now();
        }
    }

    /// The failure that the log thread reports.
    fn failure(mut reports: UnboundedReceiver<FromLog>) -> Failure {
        wait_for("failure", || match reports.try_recv() {
            Ok(FromLog::Failed(failure)) => Some(failure),
            Ok(FromLog::Report(_) | FromLog::IdleSync(_) | FromLog::IdentityStored(_)) | Err(_) => {
                None
            }
        })
    }

    #[test]
    fn space_that_returns_is_noticed_without_any_work() {
        let disk = SimFs::new(1);
        let wal = simulated(&disk);
        let (orders, looks) = channel();
        disk.set_capacity(Some(0));
        let calls = disk.calls();
        let spares = start_preparer(wal.preparer(), orders).unwrap();
        wait_for("attempt", || (disk.calls() > calls).then_some(()));
        assert!(looks.try_recv().is_err(), "a look without a segment");
        disk.set_capacity(None);
        assert!(matches!(looks.recv_timeout(DEADLINE), Ok(Order::Look)));
        assert!(wal.prepared_bytes() > 0, "a look without a segment");
        spares.stop().unwrap();
    }

    #[test]
    fn failed_preparation_makes_the_log_look_at_once() {
        let disk = SimFs::new(2);
        let wal = simulated(&disk);
        let (orders, looks) = channel();
        disk.fail_call(disk.calls() + 2, EIO);
        let spares = start_preparer(wal.preparer(), orders).unwrap();
        assert!(matches!(looks.recv_timeout(DEADLINE), Ok(Order::Look)));
        assert!(matches!(spares.stop(), Err(WalError::Io(_))));
    }

    /// The cause is reported, and not only that the log is poisoned, which is all that its own
    /// thread finds.
    #[test]
    fn failed_preparation_is_the_failure_of_the_node() {
        let disk = SimFs::new(3);
        let worker = LogWorker::new(simulated(&disk));
        disk.fail_call(disk.calls() + 2, EIO);
        let (sender, reports) = tokio::sync::mpsc::unbounded_channel();
        let thread = LogThread::start(worker, sender).unwrap();
        let failed = failure(reports);
        assert!(failed.file.is_some(), "{failed}");
        assert_eq!(thread.close(), Err(failed));
    }

    #[test]
    fn directory_is_free_when_the_log_was_ended_while_a_segment_was_prepared() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("log");
        for closes in [true, false, true] {
            let worker = LogWorker::new(log(&OsFs, &dir, 8 << 20));
            let (sender, _reports) = tokio::sync::mpsc::unbounded_channel();
            let thread = LogThread::start(worker, sender).unwrap();
            wait_for("segment in the making", || {
                let names = OsFs.list(&dir).unwrap();
                names.into_iter().find(|name| name.ends_with(".tmp"))
            });
            if closes {
                thread.close().unwrap()
            } else {
                thread.abandon().unwrap()
            }
        }
    }

    fn part(id: u64) -> LogJob {
        LogJob::Persist(Persist {
            id: PersistId(id),
            hard_state: None,
            snapshot: None,
            snapshot_keeps_log: false,
            repaired: Vec::new(),
            entries: Vec::new(),
        })
    }

    /// Waits until this part is reported durable.
    fn wait_persisted(reports: &mut UnboundedReceiver<FromLog>, id: u64) {
        wait_for("report", || match reports.try_recv() {
            Ok(FromLog::Report(report)) if report.persisted == Some(PersistId(id)) => Some(()),
            Ok(FromLog::Report(_) | FromLog::IdleSync(_) | FromLog::IdentityStored(_)) | Err(_) => {
                None
            }
            Ok(FromLog::Failed(failure)) => panic!("{failure}"),
        });
    }

    /// The delays are longer than any test runs: it ends only because they are changed.
    #[test]
    fn slow_disk_holds_up_the_log_until_it_is_quick_again_or_the_node_crashes() {
        let ever = Duration::from_secs(24 * 3600);
        let disk = SimFs::new(5);
        let worker = LogWorker::new(simulated(&disk));
        let (sender, mut reports) = tokio::sync::mpsc::unbounded_channel();
        let mut thread = LogThread::start(worker, sender).unwrap();
        thread.slow_down(ever);
        thread.push(part(1));
        thread.end_turn();
        thread.slow_down(Duration::ZERO);
        wait_persisted(&mut reports, 1);
        thread.slow_down(ever);
        for id in 2..1000 {
            // Enough jobs that a thread which does not wait would write some of them before it is
            // stopped.
            thread.push(part(id));
            thread.end_turn();
            std::thread::yield_now();
        }
        thread.abandon().unwrap();
        while let Ok(report) = reports.try_recv() {
            match report {
                FromLog::Report(report) => {
                    assert_eq!(report.persisted, None, "written on a disk that hangs");
                }
                FromLog::IdleSync(_) => {}
                FromLog::IdentityStored(_) | FromLog::Failed(_) => panic!("{report:?}"),
            }
        }
    }

    #[test]
    fn slow_sync_of_an_idle_log_is_reported() {
        let worker = LogWorker::new(simulated(&SimFs::new(6)));
        let (sender, mut reports) = tokio::sync::mpsc::unbounded_channel();
        let mut thread = LogThread::start(worker, sender).unwrap();
        thread.slow_down(Duration::from_millis(20));
        thread.push(part(1));
        thread.end_turn();
        wait_for("slow sync", || {
            matches!(reports.try_recv(), Ok(FromLog::IdleSync(20_000..))).then_some(())
        });
        thread.abandon().unwrap();
    }

    #[test]
    fn idle_log_outlives_a_failed_measurement() {
        let disk = SimFs::new(7);
        let wal = simulated(&disk);
        while wal.preparer().work().unwrap() {}
        // With all spares prepared, the measurement is the next call.
        let calls = disk.calls();
        disk.fail_call(calls + 1, EIO);
        let (sender, mut reports) = tokio::sync::mpsc::unbounded_channel();
        let mut thread = LogThread::start(LogWorker::new(wal), sender).unwrap();
        wait_for("measurement", || {
            std::thread::sleep(MEASURE_INTERVAL);
            (disk.calls() > calls).then_some(())
        });
        thread.push(part(1));
        thread.end_turn();
        wait_persisted(&mut reports, 1);
        thread.close().unwrap();
    }

    /// The directory is moved away just before the second measurement.
    #[test]
    fn unmeasured_full_log_stays_full_and_fails_only_at_a_write() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("log");
        let mut wal = log(&OsFs, &dir, 64 << 10);
        while wal.preparer().work().unwrap() {}
        let count = AtomicU32::new(0);
        wal.keep_free(move || {
            if count.fetch_add(1, Ordering::Relaxed) == 1 {
                std::fs::rename(&dir, dir.with_file_name("moved")).unwrap();
            }
            u64::MAX
        });
        let (sender, mut reports) = tokio::sync::mpsc::unbounded_channel();
        let mut thread = LogThread::start(LogWorker::new(wal), sender).unwrap();
        thread.push(part(1));
        thread.end_turn();
        wait_persisted(&mut reports, 1);
        let retry = wait_for("retry", || {
            reports
                .try_recv()
                .ok()
                .filter(|it| !matches!(it, FromLog::IdleSync(_)))
        });
        assert!(
            matches!(&retry, FromLog::Report(it) if it.full),
            "{retry:?}"
        );
        thread.push(part(2));
        thread.end_turn();
        let failed = failure(reports);
        assert_eq!(thread.close(), Err(failed));
    }

    #[test]
    fn log_thread_that_panics_is_a_failure_of_the_node() {
        let worker = LogWorker::new(simulated(&SimFs::new(4)));
        let (sender, reports) = tokio::sync::mpsc::unbounded_channel();
        let mut thread = LogThread::start(worker, sender).unwrap();
        thread.push(part(2));
        thread.end_turn();
        thread.push(part(1));
        thread.end_turn();
        failure(reports);
        assert!(thread.abandon().is_err());
    }
}
