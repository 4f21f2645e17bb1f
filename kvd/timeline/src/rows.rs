//! A story and its course as one list, for the diagrams that have a row for each thing.

use crate::course::{Course, Mark, Outage};
use crate::order::{Entry, Story};

/// A shorter time between two rows gets no row of its own.
const LULL_US_MIN: i64 = 2_000_000;

/// One row of a diagram.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Row<'a> {
    Event(&'a Entry),
    Trouble(&'a Mark),
    Outage(&'a Outage),
    /// Nothing happens for this many microseconds.
    Lull(i64),
}

impl Row<'_> {
    /// Whether the row's time is the time of an event, and not a bound or the edge of the window.
    pub(crate) fn is_dated(&self) -> bool {
        match self {
            Row::Event(_) => true,
            Row::Trouble(mark) => mark.is_dated(),
            Row::Outage(outage) => outage.is_dated(),
            Row::Lull(_) => false,
        }
    }
}

/// The rows with their times. Entries keep their order. A trouble or an outage follows the entries
/// of its instant: it begins with the last sign of life.
pub(crate) fn rows<'a>(story: &'a Story, course: &'a Course) -> Vec<(i64, Row<'a>)> {
    let troubles = course.marks.iter().map(|it| (it.from_us, Row::Trouble(it)));
    let outages = course.outages.iter();
    let outages = outages.map(|it| (it.from_us, Row::Outage(it)));
    let mut findings: Vec<_> = troubles.chain(outages).collect();
    findings.sort_by_key(|(at_us, _)| *at_us);
    let mut findings = findings.into_iter().peekable();
    let mut rows = Vec::new();
    for (_, entry) in story.shown() {
        while let Some(finding) = findings.next_if(|(at_us, _)| *at_us < entry.at_us) {
            rows.push(finding);
        }
        rows.push((entry.at_us, Row::Event(entry)));
    }
    rows.extend(findings);
    with_lulls(rows, course)
}

fn with_lulls<'a>(rows: Vec<(i64, Row<'a>)>, course: &Course) -> Vec<(i64, Row<'a>)> {
    let lull = |from_us: i64, to_us: i64| {
        let length = to_us.saturating_sub(from_us);
        (length >= LULL_US_MIN).then_some((from_us + length / 2, Row::Lull(length)))
    };
    let mut all = Vec::new();
    let mut last_us = course.from_us;
    for (at_us, row) in rows {
        all.extend(lull(last_us, at_us));
        all.push((at_us, row));
        last_us = at_us;
    }
    all.extend(lull(last_us, course.to_us));
    all
}
