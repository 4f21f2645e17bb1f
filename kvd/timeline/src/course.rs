//! The course of a story: who led when, when nobody did, and which node was in trouble.

pub(crate) mod absence;
pub(crate) mod index;
mod marks;
pub(crate) mod outage;
pub(crate) mod tenure;

use self::absence::Absences;
use self::index::Index;
use self::outage::Accuracy;
use self::tenure::Tenure;
use crate::order::Story;
use crate::words::length;

/// What a picture of a story shows. Times are those of [`Entry::at_us`](crate::Entry::at_us), and
/// everything is cut to the window.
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

/// The time in which a node took itself for the leader. Reigns overlap in a split brain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reign {
    /// Place of the node in [`Story::lanes`].
    pub lane: usize,
    /// The term.
    pub term: u64,
    /// Its election.
    pub from_us: i64,
    /// When it stepped down or fell silent.
    pub to_us: i64,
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
    pub(crate) accuracy: Accuracy,
}

/// A time in which a node was in trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mark {
    /// Place of the node in [`Story::lanes`].
    pub lane: usize,
    /// What was wrong.
    pub trouble: Trouble,
    /// When it began.
    pub from_us: i64,
    /// When it ended, or the end of the story.
    pub to_us: i64,
}

/// What was wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Trouble {
    /// Its process ended without a stop.
    Crash,
    /// It stopped in good order.
    Stop,
    /// Its process did not run for a while.
    Pause,
    /// It ran, and did not reach a majority.
    Cut,
    /// Its syncs took long.
    SlowDisk,
    /// It was not heard, and the records do not say why.
    Silent,
}

/// What the records say, before it is put into marks and sentences.
pub(crate) struct Facts<'a> {
    pub(crate) index: Index<'a>,
    pub(crate) absences: Absences,
    /// The leaders, by term.
    pub(crate) tenures: Vec<Tenure<'a>>,
}

impl Outage {
    /// The length, with what is certain about it: `540 ms`, `at least 3.2 s`.
    #[must_use]
    pub fn length_in_words(&self) -> String {
        let bound = match self.accuracy {
            Accuracy::About => "",
            Accuracy::AtLeast => "at least ",
            Accuracy::AtMost => "at most ",
        };
        format!("{bound}{}", length(self.to_us - self.from_us))
    }
}

impl<'a> Facts<'a> {
    pub(crate) fn of(story: &'a Story) -> Facts<'a> {
        let index = Index::of(story);
        Facts {
            absences: Absences::of(&index),
            tenures: tenure::tenures(&index),
            index,
        }
    }

    pub(crate) fn course(&self) -> Course {
        let (from_us, to_us) = (self.index.from_us, self.index.to_us);
        // Cuts a span to the window, and says whether something is left.
        let cut = |from: &mut i64, to: &mut i64| {
            (*from, *to) = (from_us.max(*from), to_us.min(*to));
            from <= to
        };
        let mut reigns = self.reigns();
        reigns.retain_mut(|it| cut(&mut it.from_us, &mut it.to_us));
        let gaps = self.gaps().into_iter();
        let mut outages: Vec<Outage> = gaps.filter_map(|gap| gap.outage).collect();
        outages.retain_mut(|it| {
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
            Some(Reign {
                lane: tenure.lane?,
                term: tenure.term,
                from_us: tenure.from_us,
                to_us: to_us.max(tenure.from_us),
            })
        };
        self.tenures.iter().enumerate().filter_map(reign).collect()
    }
}

impl Story {
    /// Who led when, when nobody did, and which node was in trouble.
    #[must_use]
    pub fn course(&self) -> Course {
        Facts::of(self).course()
    }
}
