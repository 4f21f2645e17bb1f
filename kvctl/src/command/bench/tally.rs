//! Counts the answers and failures of a round, and collects the rounds of a store.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;

use super::plan::Kind;

/// Reasons may contain numbers, so there can be as many as failures.
const REASONS_MAX: usize = 8;
const OTHER_REASONS: &str = "other reasons";

/// The rate over time has at most this many points for each round, each of at least [`SLOT_MIN`].
const SLOTS_MAX: u32 = 50;
const SLOT_MIN: Duration = Duration::from_millis(200);

/// Why requests failed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reason {
    pub(super) text: String,
    /// They certainly had no effect.
    pub(super) is_definite: bool,
}

/// The ends of requests.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    /// By kind: the times of the answered ones, in microseconds.
    times: [Histogram<u64>; 2],
    /// By kind.
    failed: [u64; 2],
    pub(super) reasons: BTreeMap<Reason, u64>,
}

/// The answers in each equal part of a round.
#[derive(Clone, Debug)]
pub(super) struct Slots {
    pub(super) length: Duration,
    pub(super) answers: Vec<u64>,
}

/// One round of one store.
pub(super) struct Round {
    pub(super) tally: Tally,
    pub(super) slots: Slots,
    /// All connections began at the leader.
    pub(super) at_leader: bool,
    /// Until the last answer, and at least as long as planned.
    pub(super) elapsed: Duration,
    /// Of this process.
    pub(super) processor_time: Duration,
}

/// All rounds of one store.
#[derive(Default)]
pub(super) struct Rounds {
    pub(super) each: Vec<Round>,
    pub(super) total: Tally,
}

impl Tally {
    pub(super) fn answer(&mut self, kind: Kind, time: Duration) {
        let recorded = self.times[kind as usize].record(time.as_micros() as u64);
        recorded.expect("the histogram grows");
    }

    pub(super) fn fail(&mut self, kind: Kind, reason: Reason, count: u64) {
        self.failed[kind as usize] += count;
        self.count_reason(reason, count);
    }

    /// Lists the failures of a warm-up. They stay out of the figures, as its answers do.
    pub(super) fn add_reasons_of_warm_up(&mut self, warm_up: &Tally) {
        for (reason, count) in &warm_up.reasons {
            let reason = Reason {
                text: format!("in the warm-up: {}", reason.text),
                is_definite: reason.is_definite,
            };
            self.count_reason(reason, *count);
        }
    }

    pub(super) fn times(&self, kind: Kind) -> &Histogram<u64> {
        &self.times[kind as usize]
    }

    pub(super) fn failed(&self, kind: Kind) -> u64 {
        self.failed[kind as usize]
    }

    pub(super) fn all_answered(&self) -> u64 {
        self.times.iter().map(Histogram::len).sum()
    }

    pub(super) fn all_failed(&self) -> u64 {
        self.failed.iter().sum()
    }

    fn count_reason(&mut self, mut reason: Reason, count: u64) {
        if self.reasons.len() >= REASONS_MAX && !self.reasons.contains_key(&reason) {
            OTHER_REASONS.clone_into(&mut reason.text);
        }
        *self.reasons.entry(reason).or_default() += count;
    }

    fn add(&mut self, other: &Tally) {
        for kind in [Kind::Put, Kind::Get] {
            let added = self.times[kind as usize].add(other.times(kind));
            added.expect("the histogram grows");
            self.failed[kind as usize] += other.failed(kind);
        }
        for (reason, count) in &other.reasons {
            self.count_reason(reason.clone(), *count);
        }
    }
}

impl Slots {
    pub(super) fn new(round: Duration) -> Slots {
        let count = (round.div_duration_f64(SLOT_MIN) as u32).clamp(1, SLOTS_MAX);
        Slots {
            length: round / count,
            answers: vec![0; count as usize],
        }
    }

    /// Counts an answer at this time of the round. Those after its planned end have no slot.
    pub(super) fn count(&mut self, elapsed: Duration) {
        let slot = elapsed.div_duration_f64(self.length) as usize;
        if let Some(answers) = self.answers.get_mut(slot) {
            *answers += 1;
        }
    }
}

impl Round {
    pub(super) fn per_second(&self) -> f64 {
        self.tally.all_answered() as f64 / self.elapsed.as_secs_f64()
    }

    pub(super) fn per_second_of(&self, kind: Kind) -> f64 {
        self.tally.times(kind).len() as f64 / self.elapsed.as_secs_f64()
    }
}

impl Rounds {
    pub(super) fn add(&mut self, round: Round) {
        self.total.add(&round.tally);
        self.each.push(round);
    }
}

impl Default for Tally {
    fn default() -> Tally {
        let histogram = Histogram::new(3).expect("three digits are allowed");
        Tally {
            times: [histogram.clone(), histogram],
            failed: [0; 2],
            reasons: BTreeMap::new(),
        }
    }
}
