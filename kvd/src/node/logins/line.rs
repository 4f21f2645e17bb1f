//! The logins that wait for their check, and which of them comes next.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::records::{Outcome, Records, SHARED_DELAY_MAX, Source};

/// The most logins that wait.
const WAITING_MAX: usize = 256;

/// The longest time that a login waits.
const PATIENCE: Duration = Duration::from_secs(30);

/// A login with what is needed to check it.
pub(super) struct Waiting<T> {
    pub(super) source: Source,
    pub(super) job: T,
    arrived: Instant,
}

/// What the thread that checks does next.
pub(super) enum Step<T> {
    Check(Waiting<T>),
    /// Refuse this login. It may be tried again after this time.
    Refuse(T, Duration),
    Sleep(Duration),
    /// Nobody waits.
    End,
}

pub(super) struct Line<T> {
    /// The oldest first.
    waiting: Vec<Waiting<T>>,
    records: Records,
}

impl<T> Default for Line<T> {
    fn default() -> Line<T> {
        Line {
            waiting: Vec::new(),
            records: Records::default(),
        }
    }
}

impl<T> Line<T> {
    /// Adds a login. If the line is full, returns the one that loses its place: the last of the
    /// address that has the most.
    pub(super) fn join(&mut self, source: Source, job: T, now: Instant) -> Option<T> {
        self.waiting.push(Waiting {
            source,
            job,
            arrived: now,
        });
        if self.waiting.len() <= WAITING_MAX {
            return None;
        }
        let mut counts = HashMap::<_, usize>::new();
        for waiting in &self.waiting {
            *counts.entry(waiting.source.address).or_default() += 1;
        }
        let last = (0..self.waiting.len()).max_by_key(|at| {
            let source = &self.waiting[*at].source;
            (counts[&source.address], self.records.judge(source, now).1)
        })?;
        Some(self.waiting.remove(last).job)
    }

    /// The outcome of a check must be noted before the next step, or parallel guesses would all be
    /// judged by the same record.
    pub(super) fn step(&mut self, now: Instant) -> Step<T> {
        let judge = |waiting: &Waiting<T>| self.records.judge(&waiting.source, now);
        let judged: Vec<_> = self.waiting.iter().map(judge).collect();
        let is_hopeless = |at: &usize| {
            judged[*at].0 > SHARED_DELAY_MAX || now - self.waiting[*at].arrived > PATIENCE
        };
        if let Some(at) = (0..judged.len()).find(is_hopeless) {
            return Step::Refuse(self.waiting.remove(at).job, judged[at].0);
        }
        match (0..judged.len()).min_by_key(|at| judged[*at]) {
            Some(at) if judged[at].0.is_zero() => Step::Check(self.waiting.remove(at)),
            Some(at) => Step::Sleep(judged[at].0),
            None => Step::End,
        }
    }

    pub(super) fn note(&mut self, source: &Source, outcome: Outcome, now: Instant) {
        self.records.note(source, outcome, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(host: u8, name: &str) -> Source {
        Source::new([10, 0, 0, host].into(), name)
    }

    /// A line whose jobs say whether their password is right.
    fn after_failures(from: &Source, failures: u32, now: Instant) -> Line<Outcome> {
        let mut line = Line::default();
        for _ in 0..failures {
            line.note(from, Outcome::Wrong, now);
        }
        line
    }

    fn checks_right_one(line: &mut Line<Outcome>, now: Instant) -> bool {
        matches!(line.step(now), Step::Check(next) if next.job == Outcome::Right)
    }

    #[test]
    fn guesser_delays_the_user_at_another_address_by_one_second() {
        let (guesser, now) = (source(1, "ada"), Instant::now());
        let mut line = after_failures(&guesser, 1_000, now);
        line.join(guesser, Outcome::Wrong, now);
        line.join(source(2, "ada"), Outcome::Right, now);
        assert!(matches!(line.step(now), Step::Refuse(Outcome::Wrong, _)));
        assert!(matches!(line.step(now), Step::Sleep(time) if time == SHARED_DELAY_MAX));
        assert!(checks_right_one(&mut line, now + SHARED_DELAY_MAX));
    }

    #[test]
    fn full_line_has_room_for_another_address_and_for_a_known_user() {
        let now = Instant::now();
        for honest in [source(2, "ada"), source(1, "known")] {
            let mut line = after_failures(&source(1, "first"), 1_000, now);
            line.note(&source(1, "known"), Outcome::Right, now);
            for name in 0..WAITING_MAX {
                line.join(source(1, &name.to_string()), Outcome::Wrong, now);
            }
            assert_eq!(line.join(honest, Outcome::Right, now), Some(Outcome::Wrong));
            assert!(checks_right_one(&mut line, now + SHARED_DELAY_MAX));
        }
    }
}
