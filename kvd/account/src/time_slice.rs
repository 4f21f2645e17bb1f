//! Divides long work into slices, so that heartbeats and other calls on the thread go on.
//!
//! Yielding alone is not enough: a short call would wait for one slice of every long one, at each
//! of its steps. So all long work shares one slice, and queues for the next.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

/// How long such work may keep the thread.
const SLICE: Duration = Duration::from_micros(500);

/// Steps between two looks at the clock. A step takes at most a few microseconds.
const STEPS_PER_LOOK: u32 = 64;

/// Looks at the clock after which a walk is long: about one slice of the quickest steps.
const SHORT_WALK_LOOKS: u32 = 256;

/// Looks after which a walk is very long: a million steps. Such walks have their own queue, so that a
/// few of them do not keep out all others.
const LONG_WALK_LOOKS: u32 = 16_384;

/// Walks of each queue that run at a time. With equal turns for all, none would end before its client gives up.
const LONG_WALKS_MAX: usize = 4;

thread_local! {
    /// The queues of long walks and of very long ones. They are fair, so the oldest walk goes first.
    static WALKS: [Arc<Semaphore>; 2] = [LONG_WALKS_MAX; 2].map(|places| Semaphore::new(places).into());
    /// The part of the present slice that is used.
    static USED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// When the present slice began. The lock is the queue for the next one, and is fair.
    static QUEUE: Arc<Mutex<Option<Instant>>> = Arc::default();
}

/// Counts the steps of one piece of work.
#[derive(Debug)]
pub struct TimeSlice {
    looked_at: Instant,
    steps: u32,
    /// For a walk: its looks at the clock so far.
    looks: Option<u32>,
    place: Option<OwnedSemaphorePermit>,
}

impl TimeSlice {
    /// Begins a piece of work.
    pub fn begin() -> TimeSlice {
        TimeSlice {
            looked_at: Instant::now(),
            steps: 0,
            looks: None,
            place: None,
        }
    }

    /// Begins work that waits for nothing else. If it turns out to be long, it queues behind the older
    /// long walks of the thread. Before any other wait, it must [leave that queue](TimeSlice::leave_queue).
    pub fn begin_walk() -> TimeSlice {
        TimeSlice {
            looks: Some(0),
            ..TimeSlice::begin()
        }
    }

    /// Gives up the place of a long walk. Its next steps count as a new walk.
    pub fn leave_queue(&mut self) {
        self.place = None;
        self.looks = self.looks.map(|_| 0);
    }

    /// Counts a step, and lets other tasks run if the slice is over.
    #[inline]
    pub async fn step(&mut self) {
        self.steps += 1;
        if self.steps == STEPS_PER_LOOK {
            self.long_step().await;
        }
    }

    /// As [`TimeSlice::step`], after work that may have taken a whole slice.
    pub async fn long_step(&mut self) {
        USED.set(USED.get() + self.looked_at.elapsed());
        self.looks = self.looks.map(|looks| looks.saturating_add(1));
        if let Some(looks @ (SHORT_WALK_LOOKS | LONG_WALK_LOOKS)) = self.looks {
            self.place = None;
            let queue = WALKS.with(|queues| queues[usize::from(looks == LONG_WALK_LOOKS)].clone());
            let place = Box::pin(queue.acquire_owned()).await;
            self.place = Some(place.expect("nobody closes the queue"));
        }
        if USED.get() >= SLICE {
            // Boxed, because the state of every call would otherwise have room for the queue.
            Box::pin(TimeSlice::wait()).await;
        }
        self.looked_at = Instant::now();
        self.steps = 0;
    }

    /// Waits for a slice with time left. Work that cannot be divided calls it first.
    pub async fn wait() {
        let mut begun = QUEUE.with(Arc::clone).lock_owned().await;
        if begun.is_none_or(|it| it.elapsed() >= SLICE) {
            tokio::task::yield_now().await;
            *begun = Some(Instant::now());
        }
        USED.set(Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Runs equal walks, and returns the share of all work that is done when the first one ends.
    async fn share_at_first_end(walks: usize, length: u32) -> f64 {
        let looks = Arc::new(AtomicUsize::new(0));
        let walk = |_| {
            let looks = looks.clone();
            tokio::spawn(async move {
                let mut time_slice = TimeSlice::begin_walk();
                for _ in 0..length {
                    time_slice.long_step().await;
                    tokio::task::yield_now().await;
                    looks.fetch_add(1, Ordering::Relaxed);
                }
                looks.load(Ordering::Relaxed)
            })
        };
        let ends = futures_util::future::try_join_all((0..walks).map(walk)).await;
        ends.unwrap().into_iter().min().unwrap() as f64 / looks.load(Ordering::Relaxed) as f64
    }

    #[tokio::test]
    async fn oldest_long_walks_end_before_the_newest_go_on() {
        assert!(share_at_first_end(40, 2 * SHORT_WALK_LOOKS).await <= 0.55);
        assert!(share_at_first_end(12, 3 * LONG_WALK_LOOKS).await < 0.6);
    }

    #[tokio::test]
    async fn very_long_walks_do_not_keep_another_one_waiting_until_they_end() {
        let walk = |looks: u32| {
            tokio::spawn(async move {
                let mut time_slice = TimeSlice::begin_walk();
                for _ in 0..looks {
                    time_slice.long_step().await;
                    tokio::task::yield_now().await;
                }
            })
        };
        let very_long: Vec<_> = (0..LONG_WALKS_MAX).map(|_| walk(50_000)).collect();
        // They take their places meanwhile.
        walk(SHORT_WALK_LOOKS - 1).await.unwrap();
        walk(SHORT_WALK_LOOKS - 1).await.unwrap();
        walk(2 * SHORT_WALK_LOOKS).await.unwrap();
        assert!(very_long.iter().all(|walk| !walk.is_finished()));
    }

    #[tokio::test]
    async fn short_task_does_not_wait_for_a_slice_of_each_long_one() {
        let slices = Arc::new(AtomicUsize::new(0));
        for _ in 0..50 {
            let slices = slices.clone();
            tokio::spawn(async move {
                let mut time_slice = TimeSlice::begin();
                loop {
                    std::thread::sleep(SLICE);
                    time_slice.long_step().await;
                    slices.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
        assert!(
            (1..=20).contains(&slices.load(Ordering::Relaxed)),
            "{slices:?}"
        );
    }
}
