//! Durations of equal requests, and what they say together.

use std::time::Duration;

use crate::document::checks::Timings;

/// Durations of requests that were answered, and the number of those that were not.
#[derive(Clone, Debug, Default)]
pub(crate) struct Times {
    /// Ascending.
    sorted: Vec<Duration>,
    pub(crate) failed: u64,
}

impl Times {
    pub(crate) fn add(&mut self, time: Duration) {
        let at = self.sorted.partition_point(|other| *other <= time);
        self.sorted.insert(at, time);
    }

    pub(crate) fn count(&self) -> usize {
        self.sorted.len()
    }

    /// The time within which this share of the requests was answered, in percent.
    pub(crate) fn percentile(&self, percent: usize) -> Duration {
        let place = (self.sorted.len() * percent).div_ceil(100);
        let time = self.sorted.get(place.saturating_sub(1));
        time.copied().unwrap_or_default()
    }

    /// The shortest, the median, the 99th percentile and the longest time, in milliseconds.
    pub(crate) fn columns(&self) -> [String; 4] {
        if self.sorted.is_empty() {
            return std::array::from_fn(|_| "-".to_owned());
        }
        [0, 50, 99, 100].map(|percent| milliseconds(self.percentile(percent)))
    }

    pub(crate) fn timings(&self) -> Timings {
        let us = |percent| u64::try_from(self.percentile(percent).as_micros()).unwrap_or(u64::MAX);
        Timings {
            answered: self.count(),
            failed: self.failed,
            min_us: us(0),
            p50_us: us(50),
            p99_us: us(99),
            max_us: us(100),
        }
    }
}

/// Names of [`Times::columns`].
pub(crate) const COLUMNS: [&str; 4] = ["MIN MS", "MEDIAN MS", "P99 MS", "MAX MS"];

fn milliseconds(time: Duration) -> String {
    format!("{:.2}", time.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_measured_times() {
        let mut times = Times::default();
        assert_eq!(times.columns(), ["-"; 4]);
        for ms in [5, 1, 3, 4, 2] {
            times.add(Duration::from_millis(ms));
        }
        assert_eq!(times.columns(), ["1.00", "3.00", "5.00", "5.00"]);
        assert_eq!(times.timings().p50_us, 3_000);
        let many: Vec<u64> = (1..=200).collect();
        let mut times = Times::default();
        many.iter()
            .for_each(|ms| times.add(Duration::from_millis(*ms)));
        assert_eq!(times.percentile(99), Duration::from_millis(198));
    }
}
