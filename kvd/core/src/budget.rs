//! Divides the memory budget of a node. See `docs/dev/design/021`.
//!
//! ```text
//!  | state          | sessions, caches, clients, old values in views |
//!  | data | history |   short ^  tight ^    exhausted ^   critical ^ |
//! ```

use std::fmt;

use kvd_api::limits::SessionLimits;
use kvd_api::memory::{
    beyond_the_state, data_limit, least_history_bytes, short_bytes, small_state_share, state_share,
};

/// The smallest value of `limits.memory_bytes`.
pub const BUDGET_BYTES_MIN: u64 = 64 << 20;

/// The most memory that a node may use, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Budget(pub u64);

/// The part of a budget within which a leader keeps the data and its history.
#[derive(Clone, Copy, Debug)]
pub struct StateShare(u64);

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

    /// The share of the state.
    pub fn share(self) -> StateShare {
        StateShare(state_share(self.0))
    }

    /// The largest state with which a node runs at all.
    pub(crate) fn state_bytes_max(self) -> u64 {
        (2 * small_state_share(self.0)).max(self.share().0 + self.0 / 16)
    }

    /// The largest past state that a restart may pass through on its way to one of `present_bytes`.
    /// It fits into this budget.
    pub(crate) fn replay_bytes_max(self, present_bytes: u64) -> u64 {
        let of_any = Budget(BUDGET_BYTES_MIN).state_bytes_max();
        of_any.max(2 * present_bytes).min(self.state_bytes_max())
    }

    /// Checks that a node can hold a state of this size.
    pub fn check(self, needed: u64) -> Result<(), TooSmall> {
        let limit = self.state_bytes_max();
        if needed <= limit {
            Ok(())
        } else {
            Err(TooSmall {
                budget: self,
                needed,
                limit,
            })
        }
    }

    /// For the results that sessions keep.
    pub(crate) fn result_bytes(self) -> u64 {
        (self.0 / 16).min(SessionLimits::default().total_result_bytes as u64)
    }

    /// The most sessions. Each takes about 512 bytes, and all of them a sixteenth.
    pub(crate) fn sessions_max(self) -> usize {
        (self.0 / 16 / 512).min(SessionLimits::default().count as u64) as usize
    }

    /// For the newest entries of the log.
    pub fn cache_bytes(self) -> u64 {
        self.0 / 32
    }

    /// For the same while committed entries wait to be applied.
    pub(crate) fn backlog_bytes(self) -> u64 {
        2 * self.cache_bytes()
    }

    /// For the copy of the entries that share a sync of the log. The log keeps that buffer, so it is
    /// bounded in a large budget too.
    pub fn group_bytes(self) -> u64 {
        (self.0 / 32).min(8 << 20)
    }

    /// For the writes that wait for their answers.
    pub(crate) fn waiting_bytes(self) -> u64 {
        self.0 / 8
    }

    /// For the waiting writes while the memory is exhausted. The account gives uploads as much, which
    /// leaves room for the writes that other members forward.
    pub(crate) fn intake_bytes(self) -> u64 {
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

    /// The most connections over QUIC that are opening or closing. Each takes about 32 KiB, and all of
    /// them a sixteenth.
    pub fn unserved_max(self) -> usize {
        (self.0 / 16 / (32 << 10)) as usize
    }

    /// The memory in use from which clients get no more.
    pub fn short_bytes(self) -> u64 {
        short_bytes(self.0)
    }

    /// The memory in use from which old views end.
    pub(crate) fn tight_bytes(self) -> u64 {
        beyond_the_state(self.0, 56)
    }

    /// The memory in use from which writers wait, and the history is shortened.
    pub fn exhausted_bytes(self) -> u64 {
        beyond_the_state(self.0, 62)
    }

    /// The memory in use from which clients are ended at once.
    pub fn critical_bytes(self) -> u64 {
        beyond_the_state(self.0, 75)
    }

    /// The memory in use from which writers wait even if nothing else can be freed. Crowds can leave
    /// gaps up to the critical mark, so this lies above it.
    pub(crate) fn fragmented_bytes_max(self) -> u64 {
        beyond_the_state(self.0, 85)
    }

    /// The room for the history beside this much data and sessions. It is capped in a container unless
    /// somebody has asked for a history, because programs that are run in the same pod need memory faster
    /// than a node can free it.
    pub fn history_room(self, other_bytes: u64, is_capped: bool) -> u64 {
        let room = self.share().history_bytes(other_bytes);
        if is_capped {
            room.min(self.0 / 4)
        } else {
            room
        }
    }

    /// The size to which a history is cut in this room. That begins when it takes seven eighths, so that
    /// writes rarely wait for it.
    pub fn history_cut(history_bytes: u64, room: u64) -> Option<u64> {
        (history_bytes > room / 8 * 7).then_some(Budget::history_after_cut(room))
    }

    /// What such a cut leaves of the history.
    pub(crate) fn history_after_cut(room: u64) -> u64 {
        room / 8 * 5
    }
}

impl StateShare {
    /// Its size.
    pub fn bytes(self) -> u64 {
        self.0
    }

    /// The size of the data up to which writes may add to it.
    pub fn data_bytes(self) -> u64 {
        data_limit(self.0)
    }

    /// The room for the history beside this much data and sessions.
    pub fn history_bytes(self, other_bytes: u64) -> u64 {
        self.0
            .saturating_sub(other_bytes)
            .max(self.least_history_bytes())
    }

    /// The room that the history has in any case.
    pub(crate) fn least_history_bytes(self) -> u64 {
        least_history_bytes(self.0)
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
