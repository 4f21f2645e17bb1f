//! The records of one node, thinned so that they fit into memory and still explain what happened.
//!
//! Some events repeat many times a second: commits, slow syncs, the pre-votes of a node without a
//! majority. A *series* is a run of such records of one kind. Any event that does not repeat ends
//! it. The first and last record of a series are kept, because they date an incident. The records
//! between them are sampled, and expire.

use std::collections::{BTreeMap, HashMap};
use std::mem::{Discriminant, discriminant};
use std::ops::Bound;

use kvd_timeline::{Event, Record};

use kvd_core::peers::wire::records::RecordPlace;

/// How long samples are kept: the longest time that the live page shows.
pub(crate) const WINDOW_US: u64 = 15 * 60 * SECOND_US;

/// The most samples: enough for the writes and the slow syncs of every second of the window.
const SAMPLES_MAX: usize = 3_072;

/// The most lasting records.
const LASTING_MAX: usize = 1_024;

const SECOND_US: u64 = 1_000_000;

/// What is kept of the records of one node.
#[derive(Debug, Default)]
pub(super) struct Digest {
    lasting: BTreeMap<RecordPlace, Record>,
    samples: BTreeMap<RecordPlace, Record>,
    series: HashMap<Discriminant<Event>, Series>,
    /// The newest records of the role, the leader and the members. They hold until they are
    /// replaced, however much else happens.
    standing: HashMap<Discriminant<Event>, Record>,
    last: RecordPlace,
}

#[derive(Debug)]
struct Series {
    sampled_us: u64,
    last: Record,
}

impl Digest {
    /// The place of the newest record.
    pub(super) fn last(&self) -> RecordPlace {
        self.last
    }

    /// Adds a record. One that is not newer than all others is ignored.
    pub(super) fn note(&mut self, record: &Record) {
        if place(record) <= self.last {
            return;
        }
        self.last = place(record);
        match spacing_us(&record.event) {
            Some(spacing_us) => self.note_repeated(record, spacing_us),
            None => self.note_single(record),
        }
        self.trim(record.t);
    }

    fn note_repeated(&mut self, record: &Record, spacing_us: u64) {
        let kind = discriminant(&record.event);
        let sampled_us = match self.series.get(&kind) {
            None => {
                self.lasting.insert(place(record), record.clone());
                record.t
            }
            Some(series) if record.t.abs_diff(series.sampled_us) >= spacing_us => {
                self.samples.insert(place(record), record.clone());
                record.t
            }
            Some(series) => series.sampled_us,
        };
        let last = record.clone();
        self.series.insert(kind, Series { sampled_us, last });
    }

    fn note_single(&mut self, record: &Record) {
        for (_, series) in self.series.drain() {
            self.lasting.insert(place(&series.last), series.last);
        }
        self.lasting.insert(place(record), record.clone());
        let event = &record.event;
        if let Event::Role { .. } | Event::Leader { .. } | Event::Members { .. } = event {
            self.standing.insert(discriminant(event), record.clone());
        }
    }

    fn trim(&mut self, now_us: u64) {
        while self.lasting.len() > LASTING_MAX {
            self.lasting.pop_first();
        }
        while let Some((_, oldest)) = self.samples.first_key_value()
            && (self.samples.len() > SAMPLES_MAX || now_us.saturating_sub(oldest.t) > WINDOW_US)
        {
            self.samples.pop_first();
        }
    }

    /// The kept records after a place, in order.
    pub(super) fn after(&self, after: RecordPlace) -> impl Iterator<Item = &Record> {
        let newer = (Bound::Excluded(after), Bound::Unbounded);
        let listed = self.lasting.range(newer).chain(self.samples.range(newer));
        let ends = self.series.values().map(|series| &series.last);
        let all = listed.map(|(_, record)| record);
        let all = all.chain(ends).chain(self.standing.values());
        let all = all.filter(|record| place(record) > after);
        let ordered: BTreeMap<_, _> = all.map(|record| (place(record), record)).collect();
        ordered.into_values()
    }
}

fn place(record: &Record) -> RecordPlace {
    RecordPlace {
        boot: record.boot,
        n: record.n,
    }
}

/// Whether events of this kind come in series.
pub(crate) fn repeats(event: &Event) -> bool {
    spacing_us(event).is_some()
}

/// The least time between two samples of an event that repeats. `None` for other events.
fn spacing_us(event: &Event) -> Option<u64> {
    let is_election = matches!(
        event,
        Event::PreVotesAsked { .. } | Event::PreVoteGranted { .. } | Event::VoteRefused { .. }
    );
    if let Event::Writes { .. } | Event::SnapshotWritten { .. } = event {
        Some(0)
    } else if let Event::SlowSync { .. } = event {
        // Slow syncs that are more than a second apart get separate marks.
        Some(SECOND_US / 2)
    } else {
        (is_election || event.is_routine()).then_some(10 * SECOND_US)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Notes events a tenth of a second apart.
    fn note(digest: &mut Digest, events: impl IntoIterator<Item = Event>) {
        for event in events {
            let n = digest.last().n + 1;
            digest.note(&Record {
                n,
                t: n * SECOND_US / 10,
                node: "n1".into(),
                boot: 1,
                event,
            });
        }
    }

    fn commits(indexes: std::ops::Range<u64>) -> impl Iterator<Item = Event> {
        indexes.map(|index| Event::Committed { index })
    }

    fn texts(digest: &Digest) -> Vec<String> {
        let all = digest.after(RecordPlace::default());
        all.map(|record| record.event.to_string()).collect()
    }

    #[test]
    fn ends_of_a_series_outlast_its_samples() {
        let mut digest = Digest::default();
        note(&mut digest, commits(0..150));
        note(&mut digest, [Event::Stopping]);
        assert_eq!(
            texts(&digest),
            ["commit 0", "commit 100", "commit 149", "stops"]
        );
        note(&mut digest, commits(150..100_000));
        let kept = texts(&digest);
        assert_eq!(kept[..4], ["commit 0", "commit 149", "stops", "commit 150"]);
        assert_eq!(kept.last().unwrap(), "commit 99999");
        assert!(kept.len() < 100, "{}", kept.len());
    }

    #[test]
    fn flood_of_other_events_is_bounded_and_leaves_the_leader() {
        let mut digest = Digest::default();
        let leader = Some("n2".to_owned());
        note(&mut digest, [Event::Leader { term: 2, leader }]);
        note(
            &mut digest,
            (0..5_000).map(|from| Event::Truncated { from }),
        );
        let snapshot = |index| Event::SnapshotWritten { index, ms: 1 };
        note(&mut digest, (0..5_000).map(snapshot));
        let kept = texts(&digest);
        assert_eq!(kept[0], "follows n2, term 2");
        assert_eq!(kept.len(), 1 + LASTING_MAX + SAMPLES_MAX);
    }

    #[test]
    fn records_that_come_twice_count_once_and_a_new_start_may_reuse_numbers() {
        let mut digest = Digest::default();
        for (boot, n) in [(1, 7), (1, 8), (1, 7), (1, 8), (2, 8)] {
            digest.note(&Record {
                n,
                t: 0,
                node: "n1".into(),
                boot,
                event: Event::Stopping,
            });
        }
        let newer = digest.after(RecordPlace { boot: 1, n: 7 });
        let newer: Vec<_> = newer.map(|it| (it.boot, it.n)).collect();
        assert_eq!(newer, [(1, 8), (2, 8)]);
    }
}
