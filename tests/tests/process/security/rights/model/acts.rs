//! What callers try to do, whichever way they take.

use bytes::Bytes;
use kvd_api::command::KeyRange;
use kvd_api::span::Span;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

pub(super) type Key = &'static str;

/// The stored keys, which are also the bounds of all ranges. Some end the prefix of another.
pub(super) const KEYS: &[Key] = &["a", "a.1", "a.2", "ab", "b", "b.1", "c", "d"];

/// The kinds that [`Act::random`] makes.
pub(super) const KINDS: &[&str] = &[
    "Get",
    "Count",
    "Past",
    "Watch",
    "Put",
    "Delete",
    "Increment",
    "Txn",
    "Held",
    "Grant",
    "Attach",
    "Renew",
    "Revoke",
    "SeeLease",
    "ListLeases",
    "Machine",
    "Compact",
    "AddRole",
];

pub(super) fn value_of(key: &str) -> String {
    format!("secret-of-{key}-")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Range {
    Key(Key),
    Prefix(Key),
    /// The end comes after the start.
    Between(Key, Key),
    From(Key),
}

#[derive(Debug, Clone)]
pub(super) enum Act {
    Get(Range),
    Count(Range),
    Past(Range),
    Watch(Range),
    Put {
        key: Key,
        previous: bool,
    },
    Delete {
        range: Range,
        previous: bool,
    },
    Increment(Key),
    /// Tests that a key exists, which it does, and then writes another one; else it would read.
    Txn {
        compared: Key,
        put: Key,
        read: Range,
    },
    /// Asks whether the lock is held that the first key of a lease stands for.
    Held,
    Grant,
    Attach(Key),
    Renew,
    Revoke,
    SeeLease,
    ListLeases,
    /// A command for a state machine.
    Machine,
    /// Of a revision that does not exist.
    Compact,
    /// Of an empty name.
    AddRole,
    /// The request with this name, about all keys if it takes keys.
    Request(String),
}

impl Act {
    pub(super) fn random(rng: &mut StdRng) -> Act {
        let (range, key, previous) = (Range::random(rng), any_key(rng), rng.random());
        match *KINDS.choose(rng).expect("a kind") {
            "Get" => Act::Get(range),
            "Count" => Act::Count(range),
            "Past" => Act::Past(range),
            "Watch" => Act::Watch(range),
            "Put" => Act::Put { key, previous },
            "Delete" => Act::Delete { range, previous },
            "Increment" => Act::Increment(key),
            "Txn" => Act::Txn {
                compared: any_key(rng),
                put: key,
                read: range,
            },
            "Held" => Act::Held,
            "Grant" => Act::Grant,
            "Attach" => Act::Attach(key),
            "Renew" => Act::Renew,
            "Revoke" => Act::Revoke,
            "SeeLease" => Act::SeeLease,
            "ListLeases" => Act::ListLeases,
            "Machine" => Act::Machine,
            "Compact" => Act::Compact,
            _ => Act::AddRole,
        }
    }

    pub(super) fn kind(&self) -> String {
        let text = format!("{self:?}");
        text.chars().take_while(char::is_ascii_alphabetic).collect()
    }

    pub(super) fn needs_lease(&self) -> bool {
        matches!(
            self,
            Act::Held | Act::Attach(_) | Act::Renew | Act::Revoke | Act::SeeLease | Act::ListLeases
        )
    }
}

pub(super) fn any_key(rng: &mut StdRng) -> Key {
    KEYS.choose(rng).expect("a key")
}

impl Range {
    pub(super) const ALL: Range = Range::Prefix("");

    pub(super) fn random(rng: &mut StdRng) -> Range {
        let (one, other) = (any_key(rng), any_key(rng));
        match rng.random_range(0..12) {
            0 => Range::ALL,
            1..3 => Range::From(one),
            3..6 if one != other => Range::Between(one.min(other), one.max(other)),
            6..9 => Range::Prefix(one),
            _ => Range::Key(one),
        }
    }

    pub(super) fn has(self, key: &str) -> bool {
        match self {
            Range::Key(own) => key == own,
            Range::Prefix(prefix) => key.starts_with(prefix),
            Range::Between(start, end) => start <= key && key < end,
            Range::From(start) => start <= key,
        }
    }

    pub(super) fn span(self) -> Span {
        match self {
            Range::Key(key) => Span::Key(key.into()),
            Range::Prefix(prefix) => Span::prefix(prefix.into()),
            Range::Between(start, end) => Span::Between {
                start: start.into(),
                end: end.into(),
            },
            Range::From(start) => Span::From(start.into()),
        }
    }

    /// `None` if kvd's own protocol has no such range.
    pub(super) fn key_range(self) -> Option<KeyRange> {
        match self.span() {
            Span::From(_) => None,
            Span::Key(key) => Some(KeyRange::Key(key)),
            span if span == Span::prefix(span.start().clone()) => {
                Some(KeyRange::Prefix(span.start().clone()))
            }
            Span::Between { start, end } => Some(KeyRange::Between { start, end }),
        }
    }

    /// The fields `key` and `range_end` of etcd.
    pub(super) fn ends(self) -> (Bytes, Bytes) {
        match self.span() {
            Span::Key(key) => (key, Bytes::new()),
            Span::Between { start, end } => (start, end),
            Span::From(start) => (start.max("\0".into()), "\0".into()),
        }
    }
}
