//! Changes of the state that only clients of etcd's API need.

use serde::{Deserialize, Serialize};

use crate::command::Command;
use crate::history::HistoryLimits;

/// The history of a cluster that serves etcd's API, unless other limits were set. Its clients
/// expect a revision to stay until they compact it.
pub const HISTORY_LIMITS: HistoryLimits = HistoryLimits {
    max_age_ms: 100 * 365 * 24 * 3_600_000,
    max_bytes: 512 << 20,
};

/// The longest URL of a member.
pub const URL_BYTES_MAX: usize = 512;

/// The highest revision that can be asked for. Clients of etcd hold revisions in signed numbers.
pub const REVISION_MAX: u64 = 1 << 62;

/// A change of that state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EtcdChange {
    /// States where clients reach a member.
    Publish {
        /// The id of the member.
        member: u64,
        /// The URL.
        url: String,
    },
    /// Drops the history before a revision. It is undone if the revision does not exist yet, or if
    /// an earlier such change has named it or a later one.
    Compact {
        /// The oldest revision that is kept.
        revision: u64,
    },
    /// Raises or clears an alarm by hand.
    Alarm {
        /// The id of the member that the alarm is about.
        member: u64,
        /// The kind of the alarm.
        alarm: Alarm,
        /// Raise it; otherwise clear it.
        raise: bool,
    },
    /// Raises the revision of the store, and drops the history before it. A store that has reached
    /// the revision stays as it is.
    RaiseRevision {
        /// The revision.
        to: u64,
    },
}

/// The kinds of alarms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Alarm {
    /// The API refuses puts and new leases.
    NoSpace,
    /// The API refuses reads and writes.
    Corrupt,
}

impl From<EtcdChange> for Command {
    fn from(change: EtcdChange) -> Command {
        Command::Etcd(change)
    }
}
