//! Finds the revision that a time of day stands for: the one before the first change with a later time.
//!
//! The leader's clock may step back, so the times of the changes ascend only between its *peaks*.
//! Nothing here is a part of the replicated state.

use std::ops::Bound;

use kvd_api::past::SKEW_MS_MIN;

use super::{Change, History};
use crate::map::CowMap;
use crate::store::Store;

/// All times are milliseconds since 1970. A change without a time counts as the earliest.
#[derive(Debug, Clone, Default)]
pub(crate) struct Times {
    /// The time of the newest change.
    newest: u64,
    /// The kept revisions whose next change has an earlier time, with both times.
    peaks: CowMap<u64, (u64, u64)>,
    /// The newest dropped revision, with its time. In a quiet store it may stand for many days.
    /// Snapshots contain it.
    pub(crate) dropped: Option<(u64, u64)>,
}

impl Change {
    pub(super) fn unix_ms(&self) -> Option<u64> {
        let offset_ms = self.signature.as_ref()?.clock_offset_ms;
        Some(self.dated.log_time_ms.saturating_add_signed(offset_ms))
    }
}

impl Times {
    /// Takes the changes in their order.
    pub(super) fn add(&mut self, revision: u64, change: &Change) {
        let time = change.unix_ms().unwrap_or(0);
        if time < self.newest {
            self.peaks.insert(revision - 1, (self.newest, time));
        }
        self.newest = time;
    }

    /// Forgets this change, and all before it.
    pub(super) fn drop_through(&mut self, revision: u64, change: &Change) {
        self.dropped = change.unix_ms().map(|time| (revision, time));
        self.peaks.drop_before(&(revision + 1));
    }
}

impl History {
    /// The time of a kept revision, or of the one before the oldest.
    fn time_of(&self, revision: u64) -> Option<u64> {
        if revision >= self.first {
            return self.changes.get(&revision)?.unix_ms();
        }
        let dropped = self
            .times
            .dropped
            .filter(|(dropped, _)| *dropped == revision);
        dropped.map(|(_, time)| time)
    }

    /// The first kept revision with a later time, or the next revision.
    fn first_after(&self, unix_ms: u64) -> u64 {
        let mut peaks = self.times.peaks.iter();
        let peak = peaks.find(|(_, (time, _))| *time > unix_ms);
        let end = peak.map_or(self.end(), |(revision, _)| *revision);
        self.first_among(self.first..end, |change| change.unix_ms() > Some(unix_ms))
    }
}

#[doc(hidden)]
impl Store {
    /// The revision that a time stands for. `None` if that is not known, because changes were dropped or
    /// have no time.
    pub fn revision_at(&self, unix_ms: u64) -> Option<u64> {
        let history = self.history.as_ref()?;
        let revision = history.first_after(unix_ms).max(history.first) - 1;
        // An empty store has revision 1 once it serves etcd's API.
        let is_unwritten = revision <= u64::from(self.etcd().is_some());
        let time = history.time_of(revision);
        let is_known = time.map_or(is_unwritten, |time| time <= unix_ms);
        is_known.then_some(revision)
    }

    /// Whether the clock has since shown a clearly earlier time than that of the first change after `unix_ms`.
    pub fn has_clock_stepped_back(&self, unix_ms: u64, now_ms: u64) -> bool {
        let Some(history) = &self.history else {
            return false;
        };
        let first = history.first_after(unix_ms);
        let peaks = history.times.peaks.iter_from(Bound::Included(&first));
        let earliest = peaks.map(|(_, (_, next))| *next).fold(now_ms, u64::min);
        history.time_of(first) >= Some(earliest.saturating_add(SKEW_MS_MIN))
    }

    /// The time from which on the history has all changes.
    pub fn history_since(&self) -> Option<u64> {
        let history = self.history.as_ref()?;
        let dropped = history.time_of(history.first - 1);
        dropped.or_else(|| history.time_of(history.first_after(0)))
    }
}
