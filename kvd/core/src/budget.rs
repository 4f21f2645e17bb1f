//! Divides the memory budget of a node. See `docs/dev/design/021`.
//!
//! ```text
//!  | buffers and the program | state              | its second copy    |
//!                            | data      |history |
//! ```
//!
//! The second copy is what a snapshot keeps alive while keys are overwritten, a snapshot that is
//! received beside the old state, or the result of a large delete beside the old tree.

use std::fmt;

/// The smallest value of `limits.memory_bytes`.
pub const BUDGET_BYTES_MIN: u64 = 64 << 20;

/// The most memory that a node may use, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Budget(pub u64);

/// A state does not fit into a budget, so the node cannot run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the memory budget of {budget} is too small: it leaves {} for the data, which needs at least {}",
    mebibytes(*.limit),
    mebibytes(.needed.next_multiple_of(1 << 20))
)]
pub struct TooSmall {
    budget: Budget,
    needed: u64,
    limit: u64,
}

impl Budget {
    /// The budget of a driver that was told none.
    pub const UNLIMITED: Budget = Budget(u64::MAX);

    /// For everything but the state. Caches and queues have limits of their own, so a large budget
    /// needs a smaller part.
    fn buffer_bytes(self) -> u64 {
        (self.0 / 8 * 3).min(self.0 / 8 + (256 << 20))
    }

    /// The largest state with which a node runs at all.
    pub(crate) fn state_bytes_max(self) -> u64 {
        self.0 - self.buffer_bytes()
    }

    /// The largest past state that a restart may pass through on its way to one of `present_bytes`.
    /// It fits into this budget, and into every budget that allows the present state.
    pub(crate) fn replay_bytes_max(self, present_bytes: u64) -> u64 {
        let of_any = Budget(BUDGET_BYTES_MIN).state_bytes_max();
        of_any.max(2 * present_bytes).min(self.state_bytes_max())
    }

    /// Checks that a node can hold a state of this size, beside one of `held_bytes`.
    pub fn check(self, needed: u64, held_bytes: u64) -> Result<(), TooSmall> {
        let limit = self
            .state_bytes_max()
            .min(self.0.saturating_sub(held_bytes));
        match needed <= limit {
            true => Ok(()),
            false => Err(TooSmall {
                budget: self,
                needed,
                limit,
            }),
        }
    }

    /// The size within which a leader keeps the state.
    fn state_bytes(self) -> u64 {
        self.state_bytes_max() / 2
    }

    /// The size of the data up to which writes may add to it.
    pub fn data_bytes(self) -> u64 {
        self.state_bytes() / 8 * 7
    }

    /// The room for the history beside this much data.
    pub fn history_bytes(self, data_bytes: u64) -> u64 {
        self.state_bytes() - data_bytes.min(self.data_bytes())
    }

    /// For the results that sessions keep. They count as data.
    pub(crate) fn result_bytes(self) -> u64 {
        self.state_bytes() / 4
    }

    /// For the newest entries of the log.
    pub fn cache_bytes(self) -> u64 {
        self.0 / 16
    }

    /// For the writes that wait for their answers.
    pub fn waiting_bytes(self) -> u64 {
        self.0 / 8
    }

    /// For the large requests that the node reads from its own clients. This leaves room among the
    /// waiting writes for those that other members forward.
    pub fn intake_bytes(self) -> u64 {
        self.waiting_bytes() / 4
    }

    /// For the unfinished requests of the etcd API.
    pub fn etcd_bytes(self) -> u64 {
        self.0 / 8
    }

    /// For what one stream may send ahead, to this node or from it.
    pub fn stream_window_bytes(self) -> u64 {
        (self.0 / 512).max(128 << 10)
    }

    /// For what one client may send ahead.
    pub fn client_window_bytes(self) -> u64 {
        (self.0 / 4096).max(32 << 10)
    }

    /// The measured memory from which a node returns freed memory at once.
    pub fn tight_bytes(self) -> u64 {
        self.0 / 2
    }

    /// The measured memory from which a node asks for no further data.
    pub fn exhausted_bytes(self) -> u64 {
        self.0 / 8 * 7
    }
}

impl fmt::Display for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&mebibytes(self.0))
    }
}

/// A size for people, rounded down.
pub fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}
