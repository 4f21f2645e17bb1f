//! Group commit for many writers: threads that append at the same time share one sync.
//!
//! There is no log thread. A writer that finds the log free leads the group: it waits briefly for
//! others, writes all queued entries together with its own, syncs once, and wakes the other writers
//! with one call. So a lone writer never has to hand its entry to another thread.
//!
//! ```text
//! w1  append --> leads: [gather | write w1 w2 w3 | sync] --> frees the log, wakes w2 w3
//! w2     append --> queue, sleeps ........................................| returns
//! w3        append --> queue, sleeps .....................................| returns
//! w4                             append --> next queue, sleeps ...........| is woken to lead it
//! ```

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thiserror::Error;

use crate::error::WalError;
use crate::fs::Fs;
use crate::options::Binding;
use crate::preparer_thread::PreparerThread;
use crate::reader::Reader;
use crate::record::payload_checksum;
use crate::wal::Wal;

mod lease;
mod queue;
mod turn;

use lease::Lease;
use queue::{Queue, Queued, queued_bytes};
use turn::Turn;

/// Maximum time for which a leader waits for writers that were just woken. They return within a few
/// tens of microseconds, if at all. A writer that misses the group waits for two syncs.
const GATHER_PATIENCE_MAX: Duration = Duration::from_micros(100);

/// Limits of a group, and the term of its entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOptions {
    /// Term of the entries. It must not be lower than the log's last one, or every append is
    /// refused.
    pub term: u64,
    /// Maximum size of the queue for the next group: payloads and a few words per entry. When the
    /// queue is full, further writers wait until that group is being written; a single append may
    /// be larger. The group that is being written takes as much memory again.
    pub queue_bytes_max: usize,
}

impl Default for GroupOptions {
    fn default() -> GroupOptions {
        GroupOptions {
            term: 1,
            queue_bytes_max: 4 << 20,
        }
    }
}

/// Why an append to a group failed.
#[derive(Clone, Error)]
#[non_exhaustive]
pub enum GroupError {
    /// Definite: no entry of this append was taken, now or later.
    #[error("refused: {0}")]
    Refused(Arc<WalError>),
    /// The write or sync failed. It is not known whether the entries are on the disk, and the next
    /// start may find them or not. The log is poisoned.
    #[error("it is unknown whether the entries are durable: {0}")]
    Unknown(Arc<WalError>),
    /// Definite: the group is closed, and no entry of this append was taken.
    #[error("the group is closed")]
    Closed,
}

/// A log to which many threads append. Clones are handles to the same log.
#[derive(Debug)]
pub struct Group<F: Fs> {
    inner: Arc<Inner<F>>,
}

impl<F: Fs> Clone for Group<F> {
    fn clone(&self) -> Group<F> {
        Group {
            inner: Arc::clone(&self.inner),
        }
    }
}

#[derive(Debug)]
struct Inner<F: Fs> {
    state: Mutex<State<F>>,
    /// Signals that the queue was taken, so that there is room.
    room: Condvar,
    /// Signals a thread with a claim that the log is free or lost.
    free: Condvar,
    /// Number of writers in the queue, for reading without the lock.
    waiting: AtomicUsize,
    cluster: u32,
    options: GroupOptions,
    reader: Reader<F>,
}

#[derive(Debug)]
struct State<F: Fs> {
    /// The thread that takes it out has exclusive use of the log.
    log: Option<Box<Log<F>>>,
    /// The entries of the next group.
    queue: Queue,
    /// Where the writers in the queue wait.
    turn: Arc<Turn>,
    /// An empty queue, kept for its memory.
    idle: Queue,
    /// Number of threads that wait for room in the queue.
    crowd: usize,
    /// Number of writers that the next group probably gets: those that wait, and those that were
    /// just woken.
    expected: usize,
    /// How long to wait for them: at most as long as the last group took to be written and synced.
    patience: Duration,
    /// Number of threads that want exclusive use of the log. They come before any writer.
    claims: usize,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    Closed,
    /// A thread panicked while it used the log.
    Lost,
}

#[derive(Debug)]
struct Log<F: Fs> {
    wal: Wal<F>,
    spares: PreparerThread,
}

impl<F: Fs> Group<F> {
    /// Shares a log. `binding` must be the one it was opened with, and `spares` its preparer.
    #[must_use]
    pub fn new(
        wal: Wal<F>,
        binding: Binding,
        spares: PreparerThread,
        options: GroupOptions,
    ) -> Group<F> {
        let reader = wal.reader();
        let state = State {
            log: Some(Box::new(Log { wal, spares })),
            queue: Queue::default(),
            turn: Arc::default(),
            idle: Queue::default(),
            crowd: 0,
            expected: 0,
            patience: Duration::ZERO,
            claims: 0,
            phase: Phase::Open,
        };
        let inner = Inner {
            state: Mutex::new(state),
            room: Condvar::new(),
            free: Condvar::new(),
            waiting: AtomicUsize::new(0),
            cluster: binding.cluster,
            options,
            reader,
        };
        Group {
            inner: Arc::new(inner),
        }
    }

    /// Appends one entry and returns its index when it is durable.
    ///
    /// # Errors
    /// [`GroupError::Refused`] and [`GroupError::Closed`] are definite; [`GroupError::Unknown`] is
    /// not.
    pub fn append(&self, kind: u8, payload: &[u8]) -> Result<u64, GroupError> {
        Ok(self.append_all(kind, &[payload])?.start)
    }

    /// Appends entries without others between them, all or none, and returns their indexes when
    /// they are durable.
    ///
    /// # Errors
    /// As for [`append`](Group::append).
    pub fn append_all<P: AsRef<[u8]>>(
        &self,
        kind: u8,
        payloads: &[P],
    ) -> Result<Range<u64>, GroupError> {
        let inner = &*self.inner;
        // Called once for each payload: `as_ref` need not return the same bytes each time.
        let payloads: Vec<&[u8]> = payloads.iter().map(AsRef::as_ref).collect();
        let entries = describe(inner.cluster, kind, &payloads);
        let mut state = inner.wait_for_room(queued_bytes(&entries))?;
        let writer = state.queue.push(&entries, &payloads);
        inner
            .waiting
            .store(state.queue.writers(), Ordering::Relaxed);
        let turn = Arc::clone(&state.turn);
        loop {
            match state.log_for_writer() {
                Some(log) => inner.lead(state, log),
                None => {
                    drop(state);
                    turn.wait();
                }
            }
            if let Some(outcome) = turn.outcome(writer) {
                return outcome;
            }
            state = inner.state();
        }
    }

    /// Number of writers whose entries wait for the next group. For information only: it may have
    /// changed already.
    #[must_use]
    pub fn waiting_writers(&self) -> usize {
        self.inner.waiting.load(Ordering::Relaxed)
    }

    /// A reader of the durable entries.
    #[must_use]
    pub fn reader(&self) -> Reader<F> {
        self.inner.reader.clone()
    }

    /// Gives exclusive use of the log between two groups, for example to purge, to note a commit
    /// index, or to flush the control file. Writers wait meanwhile. Entries that `change` leaves
    /// without a sync are synced with the next group. `change` must not call the group, or it waits
    /// for itself.
    ///
    /// # Errors
    /// [`GroupError::Closed`], or [`GroupError::Refused`] if the log was lost by a panic.
    pub fn with_log<R>(&self, change: impl FnOnce(&mut Wal<F>) -> R) -> Result<R, GroupError> {
        let mut lease = self.inner.claim(Phase::Open)?;
        let result = change(&mut lease.log().wal);
        lease.give_back();
        Ok(result)
    }

    /// Refuses new appends, finishes the waiting ones, and returns the log and its preparer. The
    /// log is open and synced. Appends by other handles return [`GroupError::Closed`].
    ///
    /// # Errors
    /// [`GroupError::Closed`] if another handle closed it, or [`GroupError::Refused`] if the log
    /// was lost by a panic.
    pub fn close(self) -> Result<(Wal<F>, PreparerThread), GroupError> {
        let mut lease = self.inner.claim(Phase::Closed)?;
        let (turn, outcomes) = lease.write_group();
        turn.settle(outcomes);
        let Log { wal, spares } = *lease.keep();
        Ok((wal, spares))
    }
}

/// Makes the checksums, on the writer's thread and without the lock.
fn describe(cluster: u32, kind: u8, payloads: &[&[u8]]) -> Vec<Queued> {
    let describe = |payload: &&[u8]| Queued {
        kind,
        payload_bytes: payload.len(),
        payload_crc: payload_checksum(cluster, payload),
    };
    payloads.iter().map(describe).collect()
}

impl<F: Fs> Inner<F> {
    fn state(&self) -> MutexGuard<'_, State<F>> {
        // No code that could panic runs under the lock between two changes that belong together.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_for_room(&self, bytes: usize) -> Result<MutexGuard<'_, State<F>>, GroupError> {
        let mut state = self.state();
        loop {
            state.check_open()?;
            if state.queue.has_room(bytes, self.options.queue_bytes_max) {
                return Ok(state);
            }
            // There are writers in the queue, so one of them leads or was woken to lead.
            state.crowd += 1;
            let waited = self.room.wait(state);
            state = waited.unwrap_or_else(PoisonError::into_inner);
            state.crowd -= 1;
        }
    }

    /// Writes the next group on the thread of one of its writers.
    fn lead(&self, state: MutexGuard<'_, State<F>>, log: Box<Log<F>>) {
        let (expected, patience) = (state.expected, state.patience);
        drop(state);
        let mut lease = Lease::new(self, log);
        self.gather(expected, patience);
        let (turn, outcomes) = lease.write_group();
        // The next group may start before the writers of this one wake up.
        lease.give_back();
        turn.settle(outcomes);
    }

    /// Yields the processor to the expected writers. It does not sleep, because waking up could
    /// take as long as everything else here. A lone writer does not wait, because no others are
    /// expected.
    fn gather(&self, expected: usize, patience: Duration) {
        let begin = Instant::now();
        while self.waiting.load(Ordering::Relaxed) < expected && begin.elapsed() < patience {
            std::thread::yield_now();
        }
    }

    /// Waits for exclusive use of the log. With [`Phase::Closed`] no other thread gets it from now
    /// on.
    fn claim(&self, phase: Phase) -> Result<Lease<'_, F>, GroupError> {
        let mut state = self.state();
        state.check_open()?;
        if phase == Phase::Closed {
            state.phase = phase;
            self.room.notify_all();
            self.free.notify_all();
        }
        state.claims += 1;
        let taken = |state: &mut State<F>| state.log.is_none() && state.phase == phase;
        let waited = self.free.wait_while(state, taken);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.claims -= 1;
        if state.phase != phase {
            return Err(state.check_open().expect_err("somebody closed or lost it"));
        }
        let log = state.log.take().expect("waited for it");
        Ok(Lease::new(self, log))
    }
}

impl<F: Fs> State<F> {
    fn check_open(&self) -> Result<(), GroupError> {
        match self.phase {
            Phase::Open => Ok(()),
            Phase::Closed => Err(GroupError::Closed),
            Phase::Lost => Err(GroupError::Refused(Arc::new(WalError::Poisoned))),
        }
    }

    /// The log, if it is free and no thread has a claim.
    fn log_for_writer(&mut self) -> Option<Box<Log<F>>> {
        if self.claims > 0 {
            return None;
        }
        self.log.take()
    }

    fn take_queue(&mut self) -> (Queue, Arc<Turn>) {
        let queue = std::mem::take(&mut self.idle);
        let queue = std::mem::replace(&mut self.queue, queue);
        (queue, std::mem::take(&mut self.turn))
    }
}
