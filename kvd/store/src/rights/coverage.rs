//! The union of spans, and whether it contains other keys.

use bytes::Bytes;
use kvd_api::access::Keys;
use kvd_api::span::Span;

/// No key is empty.
const FIRST_KEY: &[u8] = b"\0";

/// The keys from `start` to just before `end`.
#[derive(Debug)]
pub(super) struct Interval {
    start: Bytes,
    /// `None`: all later keys.
    pub(super) end: Option<Bytes>,
}

/// Intervals in order, with a gap between each two.
#[derive(Debug, Default)]
pub(super) struct Coverage(Vec<Interval>);

impl Interval {
    fn of(span: &Span) -> Interval {
        let end = match span {
            Span::Key(key) => Some([key, FIRST_KEY].concat().into()),
            Span::Between { end, .. } => Some(end.clone()),
            Span::From(_) => None,
        };
        let start = span.start().clone();
        Interval { start, end }
    }

    /// Whether no key between its start and this one is outside of it.
    fn reaches(&self, key: &[u8]) -> bool {
        self.end.as_deref().is_none_or(|end| key <= end)
    }
}

impl Coverage {
    pub(super) fn of<'a>(spans: impl Iterator<Item = &'a Span>) -> Coverage {
        let mut intervals: Vec<Interval> = spans.map(Interval::of).collect();
        intervals.sort_by(|one, other| one.start.cmp(&other.start));
        intervals.dedup_by(|next, kept| {
            let touches = kept.reaches(&next.start);
            if touches {
                kept.end = kept.end.take().zip(next.end.take()).map(|(a, b)| a.max(b));
            }
            touches
        });
        Coverage(intervals)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether every key that can be among `keys` is covered, whether it exists or not.
    pub(super) fn covers(&self, keys: Keys<'_>) -> bool {
        match keys {
            Keys::Key(key) => self.around(key).is_some(),
            Keys::Between(start, end) => {
                start.max(FIRST_KEY) >= end || self.around(start).is_some_and(|it| it.reaches(end))
            }
            // An end that comes after the prefix, and does not have it, comes after all its keys.
            Keys::Prefix(prefix) => self
                .around(prefix)
                .is_some_and(|it| it.end.as_ref().is_none_or(|end| !end.starts_with(prefix))),
            Keys::From(start) => self.around(start).is_some_and(|it| it.end.is_none()),
        }
    }

    /// The start of the first interval after a key.
    pub(super) fn start_after(&self, key: &[u8]) -> Option<&[u8]> {
        let begun = self.0.partition_point(|it| it.start <= key);
        self.0.get(begun).map(|it| &it.start[..])
    }

    /// The interval that contains a key.
    pub(super) fn around(&self, key: &[u8]) -> Option<&Interval> {
        let key = key.max(FIRST_KEY);
        let begun = self.0.partition_point(|it| it.start <= key);
        let last = self.0[..begun].last()?;
        last.end
            .as_deref()
            .is_none_or(|end| key < end)
            .then_some(last)
    }
}
