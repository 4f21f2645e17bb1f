//! A summary of the deletions among the revisions that the cluster has dropped by itself.
//!
//! Each replica adds to it while it frees these revisions. So replicas may differ, and no result of
//! an entry depends on it.

use std::ops::Bound;

use bytes::Bytes;
use kvd_api::span::Span;
use serde::{Deserialize, Serialize};

use super::{History, Touched};
use crate::data::Data;
use crate::key::Key;
use crate::map::CowMap;
use crate::record::Record;

/// The size of the summary from which runs are merged: about 2,000 of short keys.
const BYTES_MAX: usize = 256 << 10;

/// What a run counts beside its two keys.
const RUN_BYTES: usize = 64;

/// Ranges that contain all deleted keys. They do not overlap.
#[derive(Debug, Clone)]
pub(crate) struct Deletions {
    /// The revision from which on no deletion is missing, and no client has asked to forget any.
    pub(crate) floor: u64,
    /// By their last keys.
    runs: CowMap<Bytes, Run>,
    bytes: usize,
}

/// Snapshots contain it: never change this type, but add a new one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Run {
    first: Bytes,
    last: Bytes,
    /// The newest deletion of a key from `first` to `last`.
    revision: u64,
}

impl Deletions {
    pub(crate) fn new(floor: u64) -> Deletions {
        Deletions {
            floor,
            runs: CowMap::new(),
            bytes: 0,
        }
    }

    /// Returns `None` unless the runs ascend and do not overlap.
    pub(crate) fn from_runs(floor: u64, runs: Vec<Run>) -> Option<Deletions> {
        let is_valid = runs.iter().all(|run| run.first <= run.last)
            && runs.is_sorted_by(|run, next| run.last < next.first);
        let mut deletions = Deletions::new(floor);
        runs.into_iter().for_each(|run| deletions.add(run));
        is_valid.then_some(deletions)
    }

    /// The runs that a watcher can still ask about, in order.
    pub(crate) fn runs(&self) -> Vec<Run> {
        let all = self.runs.iter().map(|(_, run)| run);
        all.filter(|run| run.revision >= self.floor)
            .cloned()
            .collect()
    }

    /// Watchers from before this revision are told that it is compacted.
    pub(crate) fn raise_floor(&mut self, revision: u64) {
        self.floor = self.floor.max(revision);
    }

    /// The newest revision at which a key of the span may have been deleted.
    pub(super) fn newest_in(&self, span: &Span) -> Option<u64> {
        let later = self.runs.iter_from(Bound::Included(span.start()));
        let runs = later.map(|(_, run)| run);
        let overlapping = runs.take_while(|run| span.contains(span.start().max(&run.first)));
        overlapping.map(|run| run.revision).max()
    }

    /// Takes a key that a dropped revision has changed. `past` must still have all later records.
    pub(super) fn note(
        &mut self,
        key: &Key,
        revision: u64,
        past: &CowMap<(Key, u64), ()>,
        data: &Data,
    ) {
        if revision < self.floor || outlasts(key, revision, past, data) {
            return;
        }
        let key = key.as_slice();
        let next = self.runs.iter_from(Bound::Included(key)).next();
        let (first, last) = match next {
            Some((_, run)) if *run.first <= *key && run.revision >= revision => return,
            Some((_, run)) if *run.first <= *key => (run.first.clone(), run.last.clone()),
            _ => {
                let key = Bytes::copy_from_slice(key);
                (key.clone(), key)
            }
        };
        self.add(Run {
            first,
            last,
            revision,
        });
        while self.bytes > BYTES_MAX {
            self.merge();
        }
    }

    fn add(&mut self, run: Run) {
        let bytes = RUN_BYTES + run.first.len() + run.last.len();
        if self.runs.insert(run.last.clone(), run).is_none() {
            self.bytes += bytes;
        }
    }

    /// Merges neighbouring runs whose common prefix has at least the median length. Keys under one
    /// prefix, such as locks, become one run, and the watchers of other prefixes keep their proof.
    fn merge(&mut self) {
        let common = |run: &Run, next: &Run| {
            let pairs = run.last.iter().zip(&next.first);
            pairs.take_while(|(one, other)| one == other).count()
        };
        let mut runs = self.runs();
        let mut lengths: Vec<_> = runs
            .windows(2)
            .map(|pair| common(&pair[0], &pair[1]))
            .collect();
        lengths.sort_unstable();
        let median = lengths.get(lengths.len() / 2).copied().unwrap_or(0);
        runs.dedup_by(|next, run| {
            let is_near = common(run, next) >= median;
            if is_near {
                run.last = next.last.clone();
                run.revision = run.revision.max(next.revision);
            }
            is_near
        });
        *self = Deletions::new(self.floor);
        runs.into_iter().for_each(|run| self.add(run));
    }
}

/// Whether the key exists after this revision. The record that a deletion has ended is always in
/// `past`, so the next one there belongs to the same life of the key, unless the live one does.
pub(super) fn outlasts(
    key: &Key,
    revision: u64,
    past: &CowMap<(Key, u64), ()>,
    data: &Data,
) -> bool {
    let next_past = || {
        let start = (key.clone(), revision);
        let ((found, _), ()) = past.iter_from(Bound::Excluded(&start)).next()?;
        (found == key).then(|| found.record())
    };
    let exists = |record: &Record| record.numbers().create_revision <= revision;
    data.get(key.as_slice()).is_some_and(exists) || next_past().is_some_and(exists)
}

impl History {
    /// The summary, with the dropped revisions that are not freed yet.
    pub(crate) fn all_deletions(&self, data: &Data) -> Deletions {
        let mut all = self.deletions.clone();
        let changes = self.changes.iter_from(Bound::Included(&all.floor));
        for (revision, change) in changes.take_while(|(revision, _)| **revision < self.first) {
            if !matches!(change.keys, Touched::Overwritten(_)) {
                for key in change.keys.as_slice() {
                    all.note(key, *revision, &self.past, data);
                }
            }
        }
        all
    }
}
