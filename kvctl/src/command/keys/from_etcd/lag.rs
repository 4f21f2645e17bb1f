//! Measures how far the cluster is behind etcd.

use std::collections::VecDeque;
use std::time::Instant;

use crate::document::from_etcd::EtcdLag;

/// Revisions of etcd that the cluster lacks, each with the time when it was first seen.
#[derive(Default)]
pub(super) struct LagMeter {
    missing: VecDeque<(u64, Instant)>,
}

impl LagMeter {
    /// The cluster has etcd's `revision`, and etcd is at `etcd_revision`.
    pub(super) fn measure(&mut self, revision: u64, etcd_revision: u64, now: Instant) -> EtcdLag {
        if self
            .missing
            .back()
            .is_none_or(|(seen, _)| *seen < etcd_revision)
        {
            self.missing.push_back((etcd_revision, now));
        }
        self.missing.retain(|(seen, _)| *seen > revision);
        let oldest = self.missing.front().map_or(now, |(_, since)| *since);
        EtcdLag {
            revision,
            etcd_revision,
            lag_revisions: etcd_revision.saturating_sub(revision),
            lag_seconds: (now - oldest).as_secs_f64(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_lag_is_the_age_of_the_oldest_missing_revision() {
        let (mut meter, start) = (LagMeter::default(), Instant::now());
        let samples = [(5, 10), (6, 20), (9, 20), (10, 30), (30, 30)];
        let lags = (0..).zip(samples).map(|(second, (revision, newest))| {
            let lag = meter.measure(revision, newest, start + Duration::from_secs(second));
            (lag.lag_revisions, lag.lag_seconds)
        });
        let expected = [(5, 0.0), (14, 1.0), (11, 2.0), (20, 2.0), (0, 0.0)];
        assert_eq!(lags.collect::<Vec<_>>(), expected);
    }
}
