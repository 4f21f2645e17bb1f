//! The recent records that members fetch from each other for their live pages.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Identifies a record of a node by start and number. The number alone is not enough: a crash loses
/// the last records, and the next start uses their numbers again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RecordPlace {
    /// How often the node had started.
    pub boot: u64,
    /// The number of the record.
    pub n: u64,
}

/// Asks for the records that the sender lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsAsk {
    /// The last record that the sender has.
    pub after: RecordPlace,
    /// The clock of the sender, in microseconds since 1970.
    pub clock_us: u64,
}

/// The answer to a [`RecordsAsk`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentRecords {
    /// [`RecordsAsk::clock_us`] of the question.
    pub asked_us: u64,
    /// The clock of the sender, in microseconds since 1970.
    pub clock_us: u64,
    /// Records, as the lines of an event file.
    pub lines: Bytes,
    /// Further records did not fit.
    pub more: bool,
}
