//! The course of a story: who led when, when nobody did, and which node was in trouble.

pub(crate) mod absence;
pub(crate) mod extent;
pub(crate) mod index;
mod marks;
mod membership;
pub(crate) mod outage;
pub(crate) mod tenure;

use self::absence::Absences;
use self::extent::Extent;
use self::index::Index;
use self::membership::Membership;
use self::outage::Accuracy;
use self::tenure::{End, Tenure};
use crate::order::Story;
use crate::window::Presence;

/// The contents of the picture of a story. Times are on the scale of
/// [`Entry::at_us`](crate::Entry::at_us) and are cut to the window. Lengths in words are not cut.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Course {
    /// Start of the window.
    pub from_us: i64,
    /// End of the window.
    pub to_us: i64,
    /// The reigns, by term.
    pub reigns: Vec<Reign>,
    /// The times without a leader, the oldest first.
    pub outages: Vec<Outage>,
    /// The troubles of nodes, by their start.
    pub marks: Vec<Mark>,
}

/// The time in which a node considered itself the leader. Reigns overlap in a split brain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reign {
    /// Index of the node in [`Story::lanes`].
    pub lane: usize,
    /// The term.
    pub term: u64,
    /// Its election.
    pub from_us: i64,
    /// When it stepped down or fell silent.
    pub to_us: i64,
    pub(crate) whole: Extent,
}

/// A time without a leader that a majority follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outage {
    /// When the old leader and its majority last heard each other.
    pub from_us: i64,
    /// The next election, or the end of the story.
    pub to_us: i64,
    /// Whether a leader was elected at `to_us`.
    pub is_over: bool,
    /// How well `from_us` is known.
    pub accuracy: Accuracy,
    /// The whole outage, before it was cut to the window. Set when it is cut.
    pub(crate) uncut: Option<Extent>,
}

/// A time in which a node was in trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mark {
    /// Index of the node in [`Story::lanes`].
    pub lane: usize,
    /// What was wrong.
    pub trouble: Trouble,
    /// When it began, or a bound for that: see [`Mark::is_dated`].
    pub from_us: i64,
    /// When it ended, or the end of the story.
    pub to_us: i64,
    pub(crate) whole: Extent,
}

/// What was wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Trouble {
    /// Its process ended without a clean stop.
    Crash,
    /// It stopped cleanly.
    Stop,
    /// Its process did not run for a while.
    Pause,
    /// It ran, and did not reach a majority.
    Cut,
    /// Its syncs took long.
    SlowDisk,
    /// It was not heard, and the records do not say why.
    Silent,
    /// It was removed from the cluster.
    Removed,
}

/// The facts in the records, from which marks and sentences are made.
pub(crate) struct Facts<'a> {
    pub(crate) index: Index<'a>,
    pub(crate) absences: Absences,
    pub(crate) membership: Membership,
    /// The leaders, by term.
    pub(crate) tenures: Vec<Tenure<'a>>,
}

impl Outage {
    /// The length, with what is certain about it: `540 ms`, `at least 3.2 s`.
    #[must_use]
    pub fn length_in_words(&self) -> String {
        self.whole().length()
    }

    /// Whether it began at `from_us`. Otherwise that is a bound, or the start of the window.
    #[must_use]
    pub fn is_dated(&self) -> bool {
        self.whole().begins_at(self.from_us)
    }

    pub(crate) fn whole(&self) -> Extent {
        self.uncut.unwrap_or(Extent {
            from_us: self.from_us,
            to_us: self.to_us,
            is_over: self.is_over,
            accuracy: Some(self.accuracy),
        })
    }
}

impl Mark {
    /// The length, with what is certain about it: `at most 3.2 s`, `an unknown time`.
    #[must_use]
    pub fn length_in_words(&self) -> String {
        self.whole.length()
    }

    /// Whether it began at `from_us`. Otherwise that is a bound, or the start of the window.
    #[must_use]
    pub fn is_dated(&self) -> bool {
        self.whole.begins_at(self.from_us)
    }
}

impl<'a> Facts<'a> {
    pub(crate) fn of(story: &'a Story) -> Facts<'a> {
        let index = Index::of(story);
        Facts {
            absences: Absences::of(&index),
            membership: Membership::of(&index),
            tenures: tenure::tenures(&index),
            index,
        }
    }

    pub(crate) fn course(&self) -> Course {
        let (from_us, to_us) = (self.index.from_us, self.index.to_us);
        // Cuts a span to the window, and returns whether a part of it remains.
        let cut = |from: &mut i64, to: &mut i64| {
            (*from, *to) = (from_us.max(*from), to_us.min(*to));
            from <= to
        };
        let mut reigns = self.reigns();
        reigns.retain_mut(|it| cut(&mut it.from_us, &mut it.to_us));
        let gaps = self.gaps().into_iter();
        let mut outages: Vec<Outage> = gaps.filter_map(|gap| gap.outage).collect();
        outages.retain_mut(|it| {
            it.uncut = Some(it.whole());
            it.is_over &= it.to_us <= to_us;
            cut(&mut it.from_us, &mut it.to_us)
        });
        let mut marks = self.marks();
        marks.retain_mut(|it| cut(&mut it.from_us, &mut it.to_us));
        Course {
            from_us,
            to_us,
            reigns,
            outages,
            marks,
        }
    }

    fn reigns(&self) -> Vec<Reign> {
        let reign = |(number, tenure): (usize, &Tenure<'_>)| {
            let to_us = self.end_of_reign(tenure, self.tenures.get(number + 1));
            let to_us = to_us.min(self.known_until(tenure).unwrap_or(to_us));
            let (from_us, to_us) = (tenure.from_us, to_us.max(tenure.from_us));
            let accuracy = if tenure.is_dated {
                Accuracy::About
            } else {
                Accuracy::AtLeast
            };
            Some(Reign {
                lane: tenure.lane?,
                term: tenure.term,
                from_us,
                to_us,
                whole: self.extent(from_us, to_us, Some(accuracy)),
            })
        };
        self.tenures.iter().enumerate().filter_map(reign).collect()
    }

    /// The time until which a leader is known to have run: the end of its process, or the end of
    /// all records if it was not asked.
    fn known_until(&self, tenure: &Tenure<'_>) -> Option<i64> {
        let index = &self.index;
        if let Some(death) = self.death(tenure) {
            let has_ended = matches!(death.trouble, Trouble::Crash | Trouble::Stop);
            return (has_ended && death.accuracy.is_some()).then_some(death.from_us);
        }
        let is_unasked = |lane: usize| index.story.presence(lane) == Presence::NotAsked;
        let last = index.lanes().filter_map(|lane| index.own(lane).last());
        let last_us = last.map(|place| index.at(*place)).max();
        last_us.filter(|_| tenure.end == End::Open && index.lanes().all(is_unasked))
    }

    /// The extent of a time span. It counts as over unless it lasts to the end of the story.
    fn extent(&self, from_us: i64, to_us: i64, accuracy: Option<Accuracy>) -> Extent {
        Extent {
            from_us,
            to_us,
            is_over: to_us < self.index.end_us,
            accuracy,
        }
    }
}

impl Story {
    /// Who led when, when nobody did, and which node was in trouble.
    #[must_use]
    pub fn course(&self) -> Course {
        Facts::of(self).course()
    }
}

#[cfg(test)]
mod tests;
