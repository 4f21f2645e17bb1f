//! The time that a story is about, and how its reader found the nodes.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::clocks::TIME_MAX_US;
use crate::order::{Entry, Story};
use crate::record::{Event, Record};

/// The state of a node when its records were read. Records alone do not tell it: a dead node and a
/// quiet one both record nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Presence {
    /// It answered.
    Runs,
    /// It answered, and is the leader of this term.
    Leads(u64),
    /// It did not answer.
    Silent,
    /// The reader knows that its process has ended.
    Ended,
    /// The reader knows that its process is paused.
    Paused,
    /// It was not asked. Any records come from its data directory.
    NotAsked,
}

/// The time of interest, and the state of the nodes, for [`Story::within`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    from_us: i64,
    to_us: i64,
    /// The window ends at the present.
    is_open: bool,
    nodes: Vec<(String, Presence)>,
}

impl Window {
    /// From a time until the present, in microseconds since 1970. Records of a clock that is ahead
    /// of `now_us` belong to the window too.
    #[must_use]
    pub fn since(from_us: i64, now_us: i64) -> Window {
        Window {
            is_open: true,
            ..Window::between(from_us, now_us)
        }
    }

    /// A time in the past.
    #[must_use]
    pub fn between(from_us: i64, to_us: i64) -> Window {
        let to_us = to_us.clamp(0, TIME_MAX_US);
        Window {
            from_us: from_us.clamp(0, to_us),
            to_us,
            is_open: false,
            nodes: Vec::new(),
        }
    }

    /// Sets the state in which the reader found a node. By default a node counts as silent if it
    /// has no records, or if others lost the link to it after its last record.
    #[must_use]
    pub fn with(mut self, node: &str, presence: Presence) -> Window {
        self.nodes.push((node.to_owned(), presence));
        self
    }

    fn presence_of(&self, node: &str) -> Option<Presence> {
        let told = self.nodes.iter().rfind(|(name, _)| name == node);
        told.map(|(_, presence)| *presence)
    }
}

impl Story {
    /// Sets the window of the story, and the states in which the reader found the nodes.
    ///
    /// Give it records from before the window too, at least a minute of them. They stay in
    /// [`Story::entries`], because they tell who led when the window began. Lists and drawings use
    /// [`Story::shown`].
    ///
    /// ```
    /// use kvd_timeline::{NodeRecords, Presence, Story, Window};
    ///
    /// let nodes = vec![NodeRecords::parse("n1", b""), NodeRecords::missing("n2", "no answer")];
    /// let hour = Window::since(0, 3_600_000_000)
    ///     .with("n1", Presence::Leads(5))
    ///     .with("n2", Presence::Silent);
    /// let course = Story::merge(nodes).within(&hour).course();
    /// assert_eq!((course.reigns[0].term, course.reigns[0].to_us), (5, 3_600_000_000));
    /// ```
    #[must_use]
    pub fn within(self, window: &Window) -> Story {
        let mut story = self.filtered(|it| !matches!(it.record.event, Event::Asked { .. }));
        let last_us = story.entries.iter().map(|entry| entry.at_us).max();
        let at_us = window.to_us.max(last_us.unwrap_or(0));
        let to_us = if window.is_open { at_us } else { window.to_us };
        let asked = story.lanes.iter().enumerate().map(|(lane, it)| {
            let told = window.presence_of(&it.node);
            let event = Event::Asked {
                from_us: window.from_us,
                to_us,
                presence: told.unwrap_or_else(|| story.guess_presence(lane)),
            };
            let record = Record {
                n: 0,
                t: at_us.unsigned_abs(),
                node: it.node.clone(),
                boot: 0,
                event,
            };
            Entry {
                lane,
                at_us,
                record,
            }
        });
        let asked: Vec<Entry> = asked.collect();
        story.entries.extend(asked);
        story
    }

    /// What happened in the window, with the places in [`Story::entries`]. Signs of life are left
    /// out.
    pub fn shown(&self) -> impl Iterator<Item = (usize, &Entry)> {
        let (from_us, to_us) = self.span();
        self.entries.iter().enumerate().filter(move |(_, entry)| {
            (from_us..=to_us).contains(&entry.at_us) && !entry.record.event.is_state()
        })
    }

    /// The window, or else the times of the first and the last record.
    pub(crate) fn span(&self) -> (i64, i64) {
        let last = self.entries.last().map(|entry| &entry.record.event);
        if let Some(Event::Asked { from_us, to_us, .. }) = last {
            let to_us = (*to_us).clamp(0, TIME_MAX_US);
            return ((*from_us).clamp(0, to_us), to_us);
        }
        let times = || self.entries.iter().map(|entry| entry.at_us);
        (times().min().unwrap_or(0), times().max().unwrap_or(0))
    }

    /// The state of a node at the end.
    pub(crate) fn presence(&self, lane: usize) -> Presence {
        let mut tail = self.entries.iter().rev().take(self.lanes.len());
        let own = tail.find(|entry| entry.lane == lane);
        if let Some(Event::Asked { presence, .. }) = own.map(|entry| &entry.record.event) {
            return *presence;
        }
        self.guess_presence(lane)
    }

    fn guess_presence(&self, lane: usize) -> Presence {
        let last = self.lanes[lane].silent.last();
        if last.is_some_and(|silent| silent.end == self.entries.len()) {
            Presence::Silent
        } else {
            Presence::Runs
        }
    }
}

/// Converts a time to the unit of windows and stories: microseconds since 1970, or 0 if it is
/// earlier.
#[must_use]
pub fn micros(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}
