//! The keys of an access, and their description for users.

use std::fmt;
use std::ops::Bound;

use crate::command::{KeyRange, prefix_end};
use crate::span::Span;

/// A [`KeyRange`] or a [`Span`], borrowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keys<'a> {
    /// This key.
    Key(&'a [u8]),
    /// All keys that start with these bytes.
    Prefix(&'a [u8]),
    /// All keys from the first one to just before the second one.
    Between(&'a [u8], &'a [u8]),
    /// This key and all after it.
    From(&'a [u8]),
}

impl Keys<'_> {
    /// Every key.
    pub const ALL: Keys<'static> = Keys::Prefix(b"");

    /// Calls `f` with the first key and the upper bound.
    #[doc(hidden)]
    pub fn with_bounds<T>(self, f: impl FnOnce(&[u8], Bound<&[u8]>) -> T) -> T {
        match self {
            Keys::Key(key) => f(key, Bound::Included(key)),
            Keys::Prefix(prefix) => f(prefix, prefix_end(prefix).as_ref().map(|end| &end[..])),
            Keys::Between(start, end) => f(start, Bound::Excluded(end)),
            Keys::From(start) => f(start, Bound::Unbounded),
        }
    }

    /// The same keys, as a prefix if they are one.
    #[must_use]
    pub fn simplified(self) -> Self {
        let ends_prefix =
            |start, end| matches!(prefix_end(start), Bound::Excluded(key) if key == end);
        match self {
            // No key is empty.
            Keys::From(b"" | b"\0") => Keys::ALL,
            Keys::Between(start, end) if ends_prefix(start, end) => Keys::Prefix(start),
            Keys::Key(_) | Keys::Prefix(_) | Keys::Between(..) | Keys::From(_) => self,
        }
    }
}

/// The keys in words, escaped and cut short: "the keys under `app/`".
impl fmt::Display for Keys<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.simplified() {
            Keys::Prefix(b"") => f.write_str("all keys"),
            Keys::Key(key) => write!(f, "the key {}", shown(key)),
            Keys::Prefix(prefix) => write!(f, "the keys under {}", shown(prefix)),
            Keys::Between(start, end) => {
                write!(f, "the keys from {} to before {}", shown(start), shown(end))
            }
            Keys::From(start) => write!(f, "the keys from {} on", shown(start)),
        }
    }
}

fn shown(key: &[u8]) -> String {
    const BYTES_MAX: usize = 200;
    let (start, rest) = key.split_at(key.len().min(BYTES_MAX));
    let text = match std::str::from_utf8(start) {
        Ok(text) => text.escape_debug().to_string(),
        Err(_) => start.escape_ascii().to_string(),
    };
    format!("`{text}{}`", if rest.is_empty() { "" } else { "..." })
}

impl<'a> From<&'a KeyRange> for Keys<'a> {
    fn from(range: &'a KeyRange) -> Keys<'a> {
        match range {
            KeyRange::Key(key) => Keys::Key(key),
            KeyRange::Prefix(prefix) => Keys::Prefix(prefix),
            KeyRange::Between { start, end } => Keys::Between(start, end),
            KeyRange::All => Keys::ALL,
        }
    }
}

impl<'a> From<&'a Span> for Keys<'a> {
    fn from(span: &'a Span) -> Keys<'a> {
        match span {
            Span::Key(key) => Keys::Key(key),
            Span::Between { start, end } => Keys::Between(start, end),
            Span::From(start) => Keys::From(start),
        }
    }
}
