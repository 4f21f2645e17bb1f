//! What this node has fetched from another member.

use kvd_timeline::Record;

use super::digest::Digest;
use kvd_core::peers::wire::records::RecentRecords;

/// Clocks that differ less count as equal. An answer that took longer says nothing about them.
const CLOCK_TOLERANCE_US: u64 = 1_000_000;

/// The records of another member. They stay when it dies.
#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) digest: Digest,
    /// How far its clock is ahead of ours.
    pub(super) ahead_us: i64,
    /// When it was last asked for records and sent all that it had, by our clock.
    pub(super) fetched_us: u64,
}

impl Peer {
    /// Takes an answer that arrived at `now_us`. Lines that are not records are left out.
    pub(super) fn take(&mut self, answer: &RecentRecords, now_us: u64) {
        let trip_us = now_us.checked_sub(answer.asked_us);
        if let Some(trip_us) = trip_us.filter(|trip_us| *trip_us < CLOCK_TOLERANCE_US) {
            self.note_clock(answer.clock_us, now_us - trip_us / 2);
        }
        if !answer.more {
            self.fetched_us = answer.asked_us.min(now_us);
        }
        for line in answer.lines.split(|byte| *byte == b'\n') {
            if let Ok(record) = serde_json::from_slice::<Record>(line) {
                self.digest.note(&record);
            }
        }
    }

    /// Keeps the estimate while it is about right, so that the past does not jitter.
    fn note_clock(&mut self, its_us: u64, ours_us: u64) {
        let ahead_us = its_us.wrapping_sub(ours_us).cast_signed();
        if ahead_us.unsigned_abs() <= CLOCK_TOLERANCE_US / 2 {
            self.ahead_us = 0;
        } else if ahead_us.abs_diff(self.ahead_us) > CLOCK_TOLERANCE_US {
            self.ahead_us = ahead_us;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_is_compared_only_by_quick_answers() {
        let mut peer = Peer::default();
        let mut answer_at = |clock_s: u64, now_ms: u64| {
            let answer = RecentRecords {
                asked_us: 100_000_000,
                clock_us: clock_s * 1_000_000,
                ..RecentRecords::default()
            };
            peer.take(&answer, now_ms * 1_000);
            peer.ahead_us
        };
        assert_eq!(answer_at(130, 130_000), 0, "it was paused");
        assert_eq!(answer_at(40, 100_002), -60_001_000);
        assert_eq!(answer_at(40, 100_080), -60_001_000);
        assert_eq!(answer_at(100, 100_002), 0);
    }
}
