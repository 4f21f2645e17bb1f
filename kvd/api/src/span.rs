//! Sets of keys that may have no upper end.

use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::KeyRange;

/// A set of keys. In contrast to [`KeyRange`] it may reach from a key to the end.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Span {
    /// This key.
    Key(Bytes),
    /// All keys of `start..end`; none if `end` does not come after `start`.
    Between {
        /// The first key.
        start: Bytes,
        /// The first key after the span.
        end: Bytes,
    },
    /// This key and all after it.
    From(Bytes),
}

impl Span {
    /// All keys that start with these bytes.
    pub fn prefix(prefix: Bytes) -> Span {
        match KeyRange::Prefix(prefix.clone()).bounds() {
            (_, Bound::Excluded(end)) => Span::Between { start: prefix, end },
            (_, Bound::Included(_) | Bound::Unbounded) => Span::From(prefix),
        }
    }

    /// The first key.
    pub fn start(&self) -> &Bytes {
        match self {
            Span::Key(start) | Span::Between { start, .. } | Span::From(start) => start,
        }
    }

    /// The upper bound.
    pub fn end(&self) -> Bound<&[u8]> {
        match self {
            Span::Key(key) => Bound::Included(key),
            Span::Between { end, .. } => Bound::Excluded(end),
            Span::From(_) => Bound::Unbounded,
        }
    }

    /// Whether the key is in the span.
    pub fn contains(&self, key: &[u8]) -> bool {
        let bounds = (Bound::Included(&self.start()[..]), self.end());
        RangeBounds::<[u8]>::contains(&bounds, key)
    }

    /// Whether no key can be in the span.
    pub fn is_empty(&self) -> bool {
        !self.contains(self.start())
    }
}

impl From<&KeyRange> for Span {
    fn from(range: &KeyRange) -> Span {
        match range.clone() {
            KeyRange::Key(key) => Span::Key(key),
            KeyRange::Prefix(prefix) => Span::prefix(prefix),
            KeyRange::Between { start, end } => Span::Between { start, end },
            KeyRange::All => Span::From(Bytes::new()),
        }
    }
}
