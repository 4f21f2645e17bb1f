//! How many writes the cluster answers, and where they spend their time.

use std::collections::VecDeque;
use std::time::Duration;

use kvd_timeline::{Entry, Event, Stages};
use tokio::time::Instant;

use crate::document::cluster::WriteRate;

/// Leaders record their writes once in a second, so a shorter time would not be steady.
const SPAN: Duration = Duration::from_secs(5);

/// The writes of the last seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Writes {
    pub(super) per_second: f64,
    /// Average times of the stages.
    pub(super) mean: Stages,
    pub(super) slowest_us: u64,
}

/// Adds up the records of writes.
pub(super) struct Meter {
    begun: Instant,
    span: Duration,
    recent: VecDeque<(Instant, Sum)>,
}

#[derive(Clone, Copy, Default)]
struct Sum {
    count: u64,
    stages: Stages,
    slowest_us: u64,
}

impl Sum {
    fn add(&mut self, other: Sum) {
        let (sum, more) = (&mut self.stages, other.stages);
        sum.queue += more.queue;
        sum.log += more.log;
        sum.quorum += more.quorum;
        sum.apply += more.apply;
        self.count += other.count;
        self.slowest_us = self.slowest_us.max(other.slowest_us);
    }
}

impl Meter {
    /// Looks follow each other in this interval.
    pub(super) fn new(now: Instant, interval: Duration) -> Meter {
        Meter {
            begun: now,
            span: SPAN.max(interval),
            recent: VecDeque::new(),
        }
    }

    /// Adds the records that have just arrived, and returns the writes of the last seconds.
    pub(super) fn add(&mut self, now: Instant, entries: &[Entry]) -> Writes {
        let mut new = Sum::default();
        for entry in entries {
            if let Event::Writes {
                count,
                slowest,
                sum,
            } = &entry.record.event
            {
                new.add(Sum {
                    count: *count,
                    stages: *sum,
                    slowest_us: slowest.total(),
                });
            }
        }
        self.recent.push_back((now, new));
        let is_old = |(time, _): &(Instant, Sum)| now - *time >= self.span;
        while self.recent.len() > 1 && self.recent.front().is_some_and(is_old) {
            self.recent.pop_front();
        }
        self.writes(now)
    }

    fn writes(&self, now: Instant) -> Writes {
        let mut all = Sum::default();
        self.recent.iter().for_each(|(_, sum)| all.add(*sum));
        let seconds = (now - self.begun).min(self.span).as_secs_f64();
        let count = all.count.max(1);
        Writes {
            per_second: all.count as f64 / seconds.max(1.0),
            mean: Stages {
                queue: all.stages.queue / count,
                log: all.stages.log / count,
                quorum: all.stages.quorum / count,
                apply: all.stages.apply / count,
            },
            slowest_us: all.slowest_us,
        }
    }
}

impl Writes {
    /// The rate, then the average time, its stages and the longest time in milliseconds.
    pub(super) fn fields(&self) -> [String; 7] {
        let Stages {
            queue,
            log,
            quorum,
            apply,
        } = self.mean;
        let times = [
            self.mean.total(),
            queue,
            log,
            quorum,
            apply,
            self.slowest_us,
        ];
        let [total, queue, log, quorum, apply, slowest] = times.map(milliseconds);
        let rate = format!("{:.0}", self.per_second);
        [rate, total, queue, log, quorum, apply, slowest]
    }

    pub(super) fn rate(&self) -> WriteRate {
        WriteRate {
            per_second: self.per_second,
            mean_us: self.mean,
            slowest_us: self.slowest_us,
        }
    }
}

/// Microseconds as milliseconds with one decimal.
pub(super) fn milliseconds(us: u64) -> String {
    format!("{:.1}", us as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use kvd_timeline::{NodeRecords, Story};

    use super::*;

    fn second(count: u64) -> Vec<Entry> {
        let stages = |factor: u64| {
            let (log, quorum) = (2_000 * factor, 1_000 * factor);
            format!(r#"{{"queue":0,"log":{log},"quorum":{quorum},"apply":0}}"#)
        };
        let line = format!(
            r#"{{"n":1,"t":1,"node":"n1","boot":1,"event":"writes","count":{count},"slowest":{},"sum":{}}}"#,
            stages(5),
            stages(count),
        );
        Story::merge(vec![NodeRecords::parse(
            "n1",
            format!("{line}\n").as_bytes(),
        )])
        .entries
    }

    #[test]
    fn rate_is_that_of_the_last_seconds() {
        let begun = Instant::now();
        let mut meter = Meter::new(begun, Duration::from_secs(1));
        let at = |second: u64| begun + Duration::from_secs(second);
        for now in 1..10 {
            meter.add(at(now), &second(100));
        }
        let writes = meter.add(at(10), &second(100));
        assert_eq!(
            writes.fields(),
            ["100", "3.0", "0.0", "2.0", "1.0", "0.0", "15.0"]
        );
        for now in 11..15 {
            meter.add(at(now), &[]);
        }
        assert_eq!(meter.add(at(15), &[]), Writes::default());
    }
}
