//! Releases requests at a fixed rate, whether or not the earlier ones are answered.
//!
//! The timers of tokio are up to a millisecond late, which would count as latency. So one thread
//! keeps the time for all clients.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

/// Requests are due at multiples of this time, which bounds how often the thread wakes.
const STEP_NANOS: u128 = 250_000;
const SECOND_NANOS: u128 = 1_000_000_000;

/// The thread notices this soon that it is not needed.
const SLEEP_MAX: Duration = Duration::from_millis(50);

/// When each request of a round is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    /// Per second.
    rate: u32,
    /// How many requests the round has.
    pub(super) count: u64,
}

/// A schedule that runs.
pub(super) struct Pace {
    pub(super) schedule: Schedule,
    began: Instant,
    /// One permit for each request that is due and not sent.
    due: Arc<Semaphore>,
}

impl Schedule {
    pub(super) fn new(rate: u32, duration: Duration) -> Schedule {
        let count = (duration.as_nanos() * u128::from(rate)).div_ceil(SECOND_NANOS);
        Schedule {
            rate,
            count: count as u64,
        }
    }

    /// The time from the start at which the request with this number is due.
    fn due(self, number: u64) -> Duration {
        let nanos = u128::from(number) * SECOND_NANOS / u128::from(self.rate);
        Duration::from_nanos((nanos / STEP_NANOS * STEP_NANOS) as u64)
    }

    /// How many requests are due after this time.
    fn due_after(self, elapsed: Duration) -> u64 {
        let next_step = (elapsed.as_nanos() / STEP_NANOS + 1) * STEP_NANOS;
        let count = (next_step * u128::from(self.rate)).div_ceil(SECOND_NANOS);
        self.count.min(count as u64)
    }
}

impl Pace {
    pub(super) fn start(schedule: Schedule, began: Instant) -> Pace {
        let due = Arc::new(Semaphore::new(0));
        let permits = due.clone();
        tokio::task::spawn_blocking(move || release(schedule, began, &permits));
        Pace {
            schedule,
            began,
            due,
        }
    }

    /// Waits until the request with this number is due, and returns since when it is. Clients call
    /// this in the order of the numbers. `None`: the round has no such request, or was ended.
    pub(super) async fn wait_for(&self, number: u64) -> Option<Instant> {
        if number >= self.schedule.count {
            return None;
        }
        self.due.acquire().await.ok()?.forget();
        Some(self.began + self.schedule.due(number))
    }

    /// Releases no further request.
    pub(super) fn end(&self) {
        self.due.close();
    }
}

fn release(schedule: Schedule, began: Instant, due: &Semaphore) {
    let mut released = 0;
    while released < schedule.count && !due.is_closed() {
        let wait = schedule.due(released).saturating_sub(began.elapsed());
        std::thread::sleep(wait.min(SLEEP_MAX));
        let count = schedule.due_after(began.elapsed());
        due.add_permits((count - released) as usize);
        released = count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_released_when_it_is_due_and_not_before() {
        for rate in [1, 3, 1_000, 7_777, 1_000_000] {
            let schedule = Schedule::new(rate, Duration::from_secs(2));
            assert_eq!(schedule.count, 2 * u64::from(rate));
            for number in (0..schedule.count).take(2_000) {
                let due = schedule.due(number);
                assert!(schedule.due_after(due) > number);
                let before = due.checked_sub(Duration::from_nanos(1));
                assert!(before.is_none_or(|before| schedule.due_after(before) <= number));
            }
        }
    }
}
