//! How long work shares its thread.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use kvd_account::TimeSlice;

/// Decides when long work pauses.
pub trait Pace: Send {
    /// Counts a step, which takes at most a few microseconds.
    fn step(&mut self) -> impl Future<Output = ()> + Send;
}

/// The pace of a caller that cannot pause, such as the event loop.
#[derive(Debug)]
pub struct Steps {
    taken: usize,
    max: usize,
}

impl Steps {
    /// Allows this many steps.
    pub fn at_most(max: usize) -> Steps {
        Steps { taken: 0, max }
    }

    /// The steps so far.
    pub fn taken(&self) -> usize {
        self.taken
    }

    /// Does some work at once; `None` if the steps do not suffice.
    pub fn run<T>(&mut self, work: impl AsyncFnOnce(&mut Steps) -> T) -> Option<T> {
        match pin!(work(self)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result),
            Poll::Pending => None,
        }
    }
}

impl Pace for Steps {
    async fn step(&mut self) {
        if self.taken == self.max {
            std::future::pending::<()>().await;
        }
        self.taken += 1;
    }
}

impl Pace for TimeSlice {
    #[inline]
    fn step(&mut self) -> impl Future<Output = ()> + Send {
        TimeSlice::step(self)
    }
}
