//! Counts durations in buckets, for the histograms of the metrics.

/// The upper bound of the first bucket, in microseconds. Each further one is twice as large.
const FIRST_US: u64 = 100;
/// Buckets with a bound: 0.1 ms to 13 s. The last one takes everything longer.
const BOUNDED: usize = 18;

/// The number of durations in each bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Durations {
    counts: [u64; BOUNDED + 1],
    sum_us: u64,
}

impl Durations {
    /// Adds `count` times the same duration.
    pub fn add(&mut self, us: u64, count: u64) {
        let bounds = us.div_ceil(FIRST_US).max(1).next_power_of_two();
        let bucket = (bounds.trailing_zeros() as usize).min(BOUNDED);
        self.counts[bucket] += count;
        self.sum_us += us * count;
    }

    /// Adds the durations of `other`.
    pub fn merge(&mut self, other: &Durations) {
        for (own, others) in self.counts.iter_mut().zip(other.counts) {
            *own += others;
        }
        self.sum_us += other.sum_us;
    }

    /// The number of durations.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Their sum, in microseconds.
    pub fn sum_us(&self) -> u64 {
        self.sum_us
    }

    /// The upper bound of each bucket in microseconds, `None` for the last one, and its count.
    pub fn buckets(&self) -> impl Iterator<Item = (Option<u64>, u64)> {
        let bound = |bucket: usize| (bucket < BOUNDED).then(|| FIRST_US << bucket);
        let counts = self.counts.into_iter().enumerate();
        counts.map(move |(bucket, count)| (bound(bucket), count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_counted_in_the_first_bucket_that_holds_them() {
        let mut durations = Durations::default();
        for us in [0, 100, 101, 200, 201, 13_107_200, 13_107_201, 90_000_000] {
            durations.add(us, 1);
        }
        durations.add(150, 10);
        let filled: Vec<_> = durations
            .buckets()
            .filter(|(_, count)| *count > 0)
            .collect();
        let expected = [
            (Some(100), 2),
            (Some(200), 12),
            (Some(400), 1),
            (Some(13_107_200), 1),
            (None, 2),
        ];
        assert_eq!(filled, expected);
        assert_eq!(durations.count(), 18);
        let mut twice = durations;
        twice.merge(&durations);
        assert_eq!(
            (twice.count(), twice.sum_us()),
            (36, 2 * durations.sum_us())
        );
    }
}
