//! Maps time to height. All stretches that are shown have one scale; the others are folded.

use crate::course::Course;
use crate::order::Story;
use crate::record::{Event, Role};

/// The height of a typical outage of the story.
const OUTAGE_HEIGHT: f64 = 110.0;
/// The bounds for the length of a typical outage.
const TYPICAL_US: (i64, i64) = (250_000, 2_000_000);
/// The length that counts as typical in a story without an outage.
const DEFAULT_US: i64 = 800_000;
/// Shorter outages are hand-overs, and say nothing about a good scale.
const HAND_OVER_US_MAX: i64 = 100_000;
/// The height that a message of the simulator gets on average, at least.
const MESSAGE_HEIGHT: f64 = 28.0;
/// A taller stretch without a change is folded.
const QUIET_HEIGHT_MAX: f64 = 130.0;
/// The same limit within an outage, whose length should stay visible.
const QUIET_OUTAGE_HEIGHT_MAX: f64 = 330.0;
/// The heights that a folded stretch keeps above and below the fold, as room for labels.
const KEPT: (f64, f64) = (38.0, 20.0);
pub(super) const FOLD_HEIGHT: f64 = 20.0;

/// A stretch of time and its place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch {
    pub(super) from_us: i64,
    pub(super) to_us: i64,
    pub(super) top: f64,
    pub(super) bottom: f64,
    pub(super) is_folded: bool,
}

/// Invariant: there is a stretch, and each begins where the one before it ends.
#[derive(Debug)]
pub(super) struct Scale {
    /// Height of a microsecond outside of folds.
    pub(super) per_us: f64,
    pub(super) stretches: Vec<Stretch>,
}

impl Scale {
    /// The scale for a story whose beginning is at `top`.
    pub(super) fn new(story: &Story, course: &Course, top: f64) -> Scale {
        let mut scale = Scale {
            per_us: height_per_us(story, course),
            stretches: vec![Stretch {
                from_us: course.from_us,
                to_us: course.from_us,
                top,
                bottom: top,
                is_folded: false,
            }],
        };
        for pair in changes(story, course).windows(2) {
            scale.fold_if_long(course, pair[0], pair[1]);
        }
        scale.extend(course.to_us, false);
        scale
    }

    fn fold_if_long(&mut self, course: &Course, from_us: i64, to_us: i64) {
        let mut outages = course.outages.iter();
        let limit = if outages.any(|it| it.from_us <= from_us && to_us <= it.to_us) {
            QUIET_OUTAGE_HEIGHT_MAX
        } else {
            QUIET_HEIGHT_MAX
        };
        if (to_us - from_us) as f64 * self.per_us > limit {
            self.extend(from_us + (KEPT.0 / self.per_us) as i64, false);
            self.extend(to_us - (KEPT.1 / self.per_us) as i64, true);
        }
    }

    fn extend(&mut self, to_us: i64, is_folded: bool) {
        let last = self.stretches[self.stretches.len() - 1];
        let height = if is_folded {
            FOLD_HEIGHT
        } else {
            (to_us - last.to_us) as f64 * self.per_us
        };
        self.stretches.push(Stretch {
            from_us: last.to_us,
            to_us,
            top: last.bottom,
            bottom: last.bottom + height,
            is_folded,
        });
    }

    /// The index of the stretch with this time, or of the nearest one.
    pub(super) fn index_at(&self, at_us: i64) -> usize {
        let before = self.stretches.partition_point(|it| it.to_us < at_us);
        before.min(self.stretches.len() - 1)
    }

    pub(super) fn is_folded(&self, at_us: i64) -> bool {
        self.stretches[self.index_at(at_us)].is_folded
    }

    pub(super) fn y(&self, at_us: i64) -> f64 {
        let it = self.stretches[self.index_at(at_us)];
        let share = at_us.saturating_sub(it.from_us) as f64 / (it.to_us - it.from_us).max(1) as f64;
        it.top + (it.bottom - it.top) * share.clamp(0.0, 1.0)
    }

    /// The top and bottom of a time span.
    pub(super) fn range(&self, from_us: i64, to_us: i64) -> (f64, f64) {
        (self.y(from_us), self.y(to_us))
    }

    pub(super) fn top(&self) -> f64 {
        self.stretches[0].top
    }

    pub(super) fn bottom(&self) -> f64 {
        self.stretches[self.stretches.len() - 1].bottom
    }
}

fn height_per_us(story: &Story, course: &Course) -> f64 {
    let lengths = course.outages.iter().map(|it| it.to_us - it.from_us);
    let mut lengths: Vec<i64> = lengths.filter(|us| *us > HAND_OVER_US_MAX).collect();
    lengths.sort_unstable();
    let median = lengths.get(lengths.len().saturating_sub(1) / 2);
    let whole_us = (course.to_us - course.from_us).max(1);
    let typical_us = median.map_or(DEFAULT_US, |us| (*us).clamp(TYPICAL_US.0, TYPICAL_US.1));
    let entries = story.shown().map(|(_, entry)| entry);
    let messages = entries.filter(|it| matches!(it.record.event, Event::Sent { .. }));
    let for_messages = messages.count() as f64 * MESSAGE_HEIGHT / whole_us as f64;
    for_messages.max(OUTAGE_HEIGHT / typical_us.min(whole_us) as f64)
}

/// The times that must not be folded, ascending.
fn changes(story: &Story, course: &Course) -> Vec<i64> {
    let mut times = vec![course.from_us, course.to_us];
    times.extend(course.reigns.iter().flat_map(|it| [it.from_us, it.to_us]));
    times.extend(course.outages.iter().flat_map(|it| [it.from_us, it.to_us]));
    times.extend(course.marks.iter().flat_map(|it| [it.from_us, it.to_us]));
    let entries = story.shown().map(|(_, entry)| entry);
    let entries = entries.filter(|entry| is_change(&entry.record.event));
    times.extend(entries.map(|entry| entry.at_us));
    times.retain(|at_us| (course.from_us..=course.to_us).contains(at_us));
    times.sort_unstable();
    times.dedup();
    times
}

/// Whether an event changes something. The others repeat as long as a state lasts: a node that is
/// cut off asks for pre-votes again and again.
pub(super) fn is_change(event: &Event) -> bool {
    matches!(
        event,
        Event::Started { .. }
            | Event::Recovered
            | Event::Stopping
            | Event::Role {
                from: Role::Leader,
                ..
            }
            | Event::VoteGranted { .. }
            | Event::Members { .. }
            | Event::SnapshotInstalled { .. }
            | Event::TransferStarted { .. }
            | Event::TransferAborted { .. }
            | Event::Sent { .. }
            | Event::Note { .. }
    )
}
