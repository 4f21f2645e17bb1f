//! Measures the machine: free disk space, and how long syncs and turns of the loop take.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use raft_log::fs::{Fs, OsFs};

use kvd_core::driver::Facts;
use kvd_core::storage::log_worker::LogReport;

/// Syncs that the percentiles cover.
const SYNCS_MAX: usize = 1024;

/// Measurements for which the longest turn is remembered. There is one measurement a second.
const MEASUREMENTS_MAX: usize = 10;

pub(crate) struct FactFinder {
    data: PathBuf,
    log_bytes: u64,
    sync_us: VecDeque<u32>,
    /// The longest turn between measurements, newest first; the first element is still growing.
    turns: VecDeque<Duration>,
}

impl FactFinder {
    pub(crate) fn new(data: &Path) -> FactFinder {
        FactFinder {
            data: data.to_owned(),
            log_bytes: 0,
            sync_us: VecDeque::new(),
            turns: VecDeque::from([Duration::ZERO]),
        }
    }

    pub(crate) fn note(&mut self, report: &LogReport) {
        self.log_bytes = report.size_bytes;
        if let Some(took) = report.sync_us.filter(|_| report.persisted.is_some()) {
            self.sync_us.truncate(SYNCS_MAX - 1);
            self.sync_us.push_front(took);
        }
    }

    /// Records how long one turn of the loop took.
    pub(crate) fn note_turn(&mut self, took: Duration) {
        let longest = self.turns.front_mut();
        let longest = longest.expect("there is always a newest one");
        *longest = took.max(*longest);
    }

    /// The present measurements. `certificate_ends` is the end of the certificate in use.
    pub(crate) fn find(&mut self, certificate_ends: SystemTime) -> Facts {
        let longest = self.turns.iter().max().copied().unwrap_or_default();
        self.turns.truncate(MEASUREMENTS_MAX - 1);
        self.turns.push_front(Duration::ZERO);
        let mut sorted: Vec<u32> = self.sync_us.iter().copied().collect();
        sorted.sort_unstable();
        let percentile = |percent: usize| {
            let position = (sorted.len() * percent / 100).min(sorted.len().saturating_sub(1));
            sorted.get(position).map_or(0, |took| u64::from(*took))
        };
        Facts {
            log_bytes: self.log_bytes,
            sync_p50_us: percentile(50),
            sync_p99_us: percentile(99),
            // Shown as 0 if the file system does not report it. That only brings snapshots forward.
            disk_free_bytes: OsFs.available_bytes(&self.data).unwrap_or(0),
            certificate_expires: humantime::format_rfc3339_seconds(certificate_ends).to_string(),
            longest_turn_us: u64::try_from(longest.as_micros()).unwrap_or(u64::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_turn_is_remembered_for_some_measurements_and_then_forgotten() {
        let mut facts = FactFinder::new(Path::new("/"));
        for ms in [3, 20, 1] {
            facts.note_turn(Duration::from_millis(ms));
        }
        for measurement in 0..MEASUREMENTS_MAX {
            let found = facts.find(SystemTime::UNIX_EPOCH);
            assert_eq!(found.longest_turn_us, 20_000, "measurement {measurement}");
            facts.note_turn(Duration::from_millis(2));
        }
        let found = facts.find(SystemTime::UNIX_EPOCH);
        assert_eq!(found.longest_turn_us, 2_000);
    }
}
