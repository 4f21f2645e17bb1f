//! Decides whether the disk of this node counts as slow.
//!
//! A busy machine has an occasional slow sync, so a single one counts only if it is very slow. Fast
//! syncs end the verdict. It also expires, because an idle node makes no syncs.

use std::collections::VecDeque;

use kvd_api::health::SLOW_SYNC;

use crate::driver::time::Tick;
use crate::tick::TICK_MS;

const SLOW_MS: u64 = SLOW_SYNC.as_millis() as u64;
/// A single sync of this length makes the disk slow, even before it has finished.
const VERY_SLOW_MS: u64 = 1_000;
/// The number of recent syncs that are judged. The disk is slow if most of them are.
const SYNCS_MAX: usize = 5;
/// Ticks after the last slow sync at which the verdict ends.
const MEMORY_TICKS: u64 = 10_000 / TICK_MS;

/// The durations of the newest syncs.
#[derive(Debug, Default)]
pub(crate) struct SlowDisk {
    /// Newest first.
    durations_ms: VecDeque<u64>,
    /// The tick at which the last slow sync ended.
    last_slow_at: Tick,
}

impl SlowDisk {
    pub(crate) fn note_sync(&mut self, ms: u64, now: Tick) {
        self.durations_ms.truncate(SYNCS_MAX - 1);
        self.durations_ms.push_front(ms);
        if ms >= SLOW_MS {
            self.last_slow_at = now;
        }
    }

    /// How long a sync takes, if the disk is slow. `open_ms`: the age of the oldest unfinished one.
    pub(crate) fn slow_sync_ms(&self, open_ms: u64, now: Tick) -> Option<u64> {
        let is_recent = now < self.last_slow_at + MEMORY_TICKS;
        let finished = self.finished_ms().filter(|_| is_recent);
        finished.max(Some(open_ms).filter(|ms| *ms >= VERY_SLOW_MS))
    }

    fn finished_ms(&self) -> Option<u64> {
        let newest = *self.durations_ms.front()?;
        let mut slow = self.durations_ms.iter().filter(|ms| **ms >= SLOW_MS);
        let is_slow = newest >= VERY_SLOW_MS || slow.clone().count() > SYNCS_MAX / 2;
        slow.next().copied().filter(|_| is_slow)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(durations_ms: &[u64]) -> SlowDisk {
        let mut disk = SlowDisk::default();
        durations_ms
            .iter()
            .for_each(|ms| disk.note_sync(*ms, Tick(7)));
        disk
    }

    #[test]
    fn disk_is_slow_after_several_slow_syncs_or_a_very_slow_one() {
        for (durations_ms, expected) in [
            (&[][..], None),
            (&[1, 999], None),
            (&[300, 1, 1, 300], None),
            (&[100, 1, 300, 200], Some(200)),
            (&[1, 1, 2_000], Some(2_000)),
            (&[1, 2_000, 1], None),
            (&[300, 300, 300, 1, 1], Some(300)),
            (&[300, 300, 300, 1, 1, 1], None),
        ] {
            let found = after(durations_ms).slow_sync_ms(0, Tick(7));
            assert_eq!(found, expected, "{durations_ms:?}");
        }
    }

    #[test]
    fn open_sync_counts_and_finished_ones_are_forgotten() {
        let (disk, end) = (after(&[2_000]), 7 + MEMORY_TICKS);
        assert_eq!(disk.slow_sync_ms(0, Tick(end - 1)), Some(2_000));
        assert_eq!(disk.slow_sync_ms(999, Tick(end)), None);
        assert_eq!(disk.slow_sync_ms(1_000, Tick(end)), Some(1_000));
    }
}
