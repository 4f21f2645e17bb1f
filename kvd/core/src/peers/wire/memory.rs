//! What members tell each other about their memory.

use serde::{Deserialize, Serialize};

/// The memory of one member. Every member gets it, so that a new leader knows it already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryReport {
    /// The most memory that the member may use.
    pub budget_bytes: u64,
    /// Its process uses nearly all of that, whatever the size of the state.
    pub is_exhausted: bool,
    /// It has applied the log up to this index and can go on. A member that stops reports 0.
    pub applied: u64,
}
