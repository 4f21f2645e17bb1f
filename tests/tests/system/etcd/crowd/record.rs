//! What the clients saw, as `scripts/crowd.py` writes it.

use std::fmt;

use kvd_sim::check::kv::KeyHistory;
use kvd_sim::check::text::{self, Body};
use serde::Deserialize;

#[derive(Clone, Deserialize)]
pub(super) struct Record {
    /// Reads and writes of single keys, in the format of [`text`].
    pub(super) operations: Vec<String>,
    /// All changes of the store, read at the end.
    pub(super) changes: Vec<Change>,
    pub(super) watches: Vec<Watch>,
    pub(super) resumed_watches: u64,
    pub(super) leases: Vec<Lease>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Change {
    pub(super) revision: u64,
    pub(super) key: String,
    /// `None` for a delete.
    pub(super) value: Option<String>,
}

#[derive(Clone, Deserialize)]
pub(super) struct Watch {
    pub(super) prefix: String,
    pub(super) seen: Vec<Change>,
}

/// A lease that has expired. The times are those of the clients.
#[derive(Clone, Deserialize)]
pub(super) struct Lease {
    /// The key that was attached to it.
    pub(super) key: String,
    /// One time to live after its last acknowledged grant or renewal was sent.
    pub(super) due_us: u64,
    /// When a client first learned of its end.
    pub(super) ended_us: u64,
}

impl Record {
    pub(super) fn history(&self) -> KeyHistory {
        let text = format!("good record\nmodel kv\n{}", self.operations.join("\n"));
        match text::parse(&text).expect("valid operations").body {
            Body::Kv(history) => history,
            _ => unreachable!("the model is kv"),
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unknown = self.operations.iter().filter(|it| !it.contains("->"));
        let events: usize = self.watches.iter().map(|watch| watch.seen.len()).sum();
        writeln!(f, "operations: {}", self.operations.len())?;
        writeln!(f, "operations without an answer: {}", unknown.count())?;
        writeln!(f, "changes: {}", self.changes.len())?;
        writeln!(f, "expired leases: {}", self.leases.len())?;
        writeln!(f, "events of all watches: {events}")?;
        write!(f, "resumed watches: {}", self.resumed_watches)
    }
}
