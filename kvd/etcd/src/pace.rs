//! Divides long work into slices, so that the other calls on the thread go on.

use std::time::{Duration, Instant};

/// How long a task may keep the thread.
const SLICE: Duration = Duration::from_micros(500);

/// Steps between two looks at the clock. A step takes at most a few microseconds.
const STEPS_PER_LOOK: u32 = 64;

/// Counts the steps of one piece of work.
#[derive(Debug)]
pub(crate) struct Pace {
    since: Instant,
    steps: u32,
}

impl Pace {
    pub(crate) fn new() -> Pace {
        Pace {
            since: Instant::now(),
            steps: 0,
        }
    }

    /// Counts a step, and lets other tasks run if the slice is over.
    pub(crate) async fn step(&mut self) {
        self.steps += 1;
        if self.steps.is_multiple_of(STEPS_PER_LOOK) {
            self.long_step().await;
        }
    }

    /// As [`Pace::step`], after work that may have taken a whole slice.
    pub(crate) async fn long_step(&mut self) {
        if self.since.elapsed() >= SLICE {
            tokio::task::yield_now().await;
            *self = Pace::new();
        }
    }
}
