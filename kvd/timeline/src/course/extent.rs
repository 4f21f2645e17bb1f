//! The whole time of an outage or a trouble, and what is certain about it.

use super::outage::Accuracy;
use crate::words::{length, moment};

/// A time span that is not cut to the window. Sentences use it, so that they never state the edge
/// of the window or a guess as a fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
    /// Whether it ended at `to_us`. Otherwise `to_us` is the end of the story.
    pub(crate) is_over: bool,
    /// How well `from_us` is known; `None` if it is not even a bound.
    pub(crate) accuracy: Option<Accuracy>,
}

impl Extent {
    /// `540 ms`, `at least 3.2 s`, `an unknown time`
    pub(crate) fn length(&self) -> String {
        let bound = match self.accuracy {
            Some(Accuracy::About) => "",
            Some(Accuracy::AtLeast) => "at least ",
            Some(Accuracy::AtMost) => "at most ",
            None => return "an unknown time".to_owned(),
        };
        format!("{bound}{}", length(self.to_us - self.from_us))
    }

    /// `18:49:45`, `18:49:45 or later`
    pub(crate) fn start(&self, now_us: i64) -> Option<String> {
        let bound = match self.accuracy? {
            Accuracy::About => "",
            Accuracy::AtLeast => " or earlier",
            Accuracy::AtMost => " or later",
        };
        Some(format!("{}{bound}", moment(self.from_us, now_us)))
    }

    /// `for 3.0 s from 18:49:45`, `since 18:49:45`, `for an unknown time`
    pub(crate) fn in_words(&self, now_us: i64) -> String {
        match self.start(now_us) {
            Some(start) if self.is_over => format!("for {} from {start}", self.length()),
            Some(start) => format!("since {start}"),
            None => format!("for {}", self.length()),
        }
    }

    /// Whether it is known to begin at this time.
    pub(crate) fn begins_at(&self, at_us: i64) -> bool {
        self.from_us == at_us && self.accuracy == Some(Accuracy::About)
    }

    /// Whether it may have begun after `from_us`.
    pub(crate) fn is_unsure(&self) -> bool {
        matches!(self.accuracy, Some(Accuracy::AtMost) | None)
    }
}
