//! Decides when to dial which endpoint. This is pure code: time is an argument.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::dial::Target;

/// The next endpoint is dialled when the previous one has failed, or has been silent for this long.
pub(crate) const STAGGER: Duration = Duration::from_millis(200);

/// The endpoints that are still to be dialled, and the number of attempts in progress.
#[derive(Debug, Default)]
pub(crate) struct DialAttempts {
    waiting: VecDeque<Target>,
    under_way: usize,
    /// When to dial the next endpoint.
    due: Option<Instant>,
    head_start: Duration,
}

impl DialAttempts {
    /// Starts with these targets, in this order. The first one is due immediately.
    pub(crate) fn begin(&mut self, targets: Vec<Target>, now: Instant) {
        self.waiting = targets.into();
        self.due = Some(now);
    }

    /// Gives the first target this time, if that is longer than usual.
    pub(crate) fn favour_first(&mut self, time: Duration) {
        self.head_start = time;
    }

    /// Takes the next target if it is due.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<Target> {
        self.due.filter(|due| *due <= now)?;
        let target = self.waiting.pop_front()?;
        self.under_way += 1;
        self.due = Some(now + std::mem::take(&mut self.head_start).max(STAGGER));
        Some(target)
    }

    /// Counts an attempt that was started out of order.
    pub(crate) fn add(&mut self) {
        self.under_way += 1;
    }

    /// Records an attempt that failed, or whose link is not used. The next target becomes due.
    pub(crate) fn failed(&mut self, now: Instant) {
        self.under_way = self.under_way.saturating_sub(1);
        self.due = self.due.map(|_| now);
    }

    /// Cancels the remaining targets.
    pub(crate) fn stop(&mut self) {
        self.waiting.clear();
    }

    /// Whether no target remains and no attempt is in progress.
    pub(crate) fn is_over(&self) -> bool {
        self.under_way == 0 && self.waiting.is_empty()
    }

    /// When the next target is due, if there is one.
    pub(crate) fn next_wake(&self) -> Option<Instant> {
        self.due.filter(|_| !self.waiting.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(address: &str) -> Target {
        Target {
            address: address.to_owned(),
            node: None,
        }
    }

    fn taken(round: &mut DialAttempts, now: Instant) -> Option<String> {
        round.take_due(now).map(|target| target.address)
    }

    #[tokio::test(start_paused = true)]
    async fn next_one_is_due_when_the_one_before_failed_or_is_silent() {
        let now = Instant::now();
        let mut round = DialAttempts::default();
        assert!(round.is_over());
        round.begin(vec![target("a"), target("b"), target("c")], now);
        assert_eq!(taken(&mut round, now).as_deref(), Some("a"));
        assert_eq!(taken(&mut round, now), None, "a has time to answer");
        round.failed(now);
        assert_eq!(taken(&mut round, now).as_deref(), Some("b"));
        assert_eq!(taken(&mut round, now), None);
        assert_eq!(round.next_wake(), Some(now + STAGGER));
        assert_eq!(taken(&mut round, now + STAGGER).as_deref(), Some("c"));
        assert_eq!(round.next_wake(), None);
        round.failed(now);
        assert!(!round.is_over(), "b may still answer");
        round.failed(now);
        assert!(round.is_over());
    }
}
