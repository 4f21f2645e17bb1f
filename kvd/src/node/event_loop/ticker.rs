//! The ticks of the loop. A wake-up costs more than many ticks, so a quiet node sleeps through some
//! of them, and counts them when it wakes.

use std::pin::Pin;
use std::time::Duration;

use kvd_core::tick::TICK_MS;
use tokio::time::{Instant, Sleep, sleep_until};

const TICK: Duration = Duration::from_millis(TICK_MS);

pub(super) struct Ticker {
    /// The time of the first tick that was not taken.
    next: Instant,
    alarm: Pin<Box<Sleep>>,
}

impl Ticker {
    pub(super) fn new(now: Instant) -> Ticker {
        Ticker {
            next: now,
            alarm: Box::pin(sleep_until(now)),
        }
    }

    /// Sets the alarm; 1 stands for the next tick.
    pub(super) fn wake_at(&mut self, tick: u32) {
        let time = self.next + TICK * tick.saturating_sub(1);
        if time != self.alarm.deadline() {
            // A timer that is only reset still wakes the thread at its former time.
            self.alarm.set(sleep_until(time));
        }
    }

    pub(super) async fn alarm(&mut self) {
        self.alarm.as_mut().await;
    }

    /// Returns how many ticks are due. Those after the alarm are skipped: the node was paused, and a
    /// burst of them would look like an election timeout.
    pub(super) fn take_due(&mut self, now: Instant) -> u32 {
        let until = |time: Instant| {
            let since = time.checked_duration_since(self.next);
            since.map_or(0, |it| 1 + it.div_duration_f64(TICK) as u32)
        };
        let (passed, planned) = (until(now), until(self.alarm.deadline()));
        self.next += TICK * passed;
        passed.min(planned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ticks_of_a_sleep_count_and_those_of_a_pause_do_not() {
        let start = Instant::now();
        let mut ticker = Ticker::new(start);
        let mut due_at = |ms, planned| {
            ticker.wake_at(planned);
            ticker.take_due(start + Duration::from_millis(ms))
        };
        assert_eq!(due_at(0, 1), 1);
        assert_eq!(due_at(9, 5), 0);
        assert_eq!(due_at(31, 5), 3);
        assert_eq!(due_at(50, 2), 2);
        assert_eq!(due_at(9_000, 5), 5);
        assert_eq!(due_at(9_010, 5), 1);
    }
}
