//! Drops the results and sessions that clients have left, before they exceed their share of memory.
//!
//! A client releases a result with its next write, so a finished client never does. The leader
//! releases it on the client's behalf, with the same keep-alive that the client could send. All
//! releases apply that in the same way. The session stays: a late retry is still not applied twice,
//! but its outcome is unknown.

use kvd_api::command::Command;
use kvd_api::envelope::SessionRef;
use kvd_api::limits::SessionLimits;
use raft_core::{EntryId, LogIndex};

use crate::driver::memory::Budgets;
use crate::driver::replica::Replica;
use crate::driver::time::{LogTime, Tick};

/// A session with fewer bytes of results keeps them while any other has more.
const LARGE_BYTES: u64 = 1 << 10;

/// The most entries of one round.
const ROUND_ENTRIES_MAX: usize = 1024;

/// Ticks after a round that dropped nothing.
const IN_VAIN_TICKS: u64 = 10;

/// The upkeep of the results in the table of sessions.
#[derive(Debug, Default)]
pub(crate) struct Results {
    /// The last entry of the round in flight.
    proposed: Option<EntryId>,
    /// No round begins before this tick.
    not_before: Tick,
}

impl Results {
    /// Begins a round if this node leads and one is due. Returns whether it has proposed anything.
    pub(crate) fn advance(&mut self, replica: &mut Replica) -> bool {
        if self.proposed.is_some()
            || replica.now < self.not_before
            || !replica.is_leader()
            || replica.lacks_state()
        {
            return false;
        }
        let (budget, _) = Budgets::of(replica).smallest();
        self.end_sessions(Budgets::of(replica).sessions_max(), replica)
            || self.drop_results(budget.result_bytes(), replica)
    }

    /// Ends idle sessions when seven eighths of the limit are taken, down to three quarters. At its own
    /// limit, the table makes room by itself.
    fn end_sessions(&mut self, limit: usize, replica: &mut Replica) -> bool {
        let limits = SessionLimits::default();
        let is_idle = |ms| LogTime(ms) + limits.kept_at_least_ms <= replica.log_time();
        let used_at_ms = || replica.store.sessions().used_at_ms(limit / 8 * 7);
        limit < limits.count
            && used_at_ms().is_some_and(is_idle)
            && self.keep_sessions(limit as u64 / 4 * 3, replica)
    }

    fn keep_sessions(&mut self, keep: u64, replica: &mut Replica) -> bool {
        if replica.space.has_room_for_internal() {
            // The core refuses during a transfer, or while too much is uncommitted. The next turn tries again.
            self.proposed = replica
                .propose_internal(&Command::EndSessions { keep })
                .ok();
        }
        self.proposed.is_some()
    }

    /// Drops the oldest results when half of the limit is taken, down to three eighths.
    fn drop_results(&mut self, limit: u64, replica: &mut Replica) -> bool {
        let mut kept = replica.store.sessions().kept_bytes();
        if kept <= limit / 2 {
            return false;
        }
        self.not_before = replica.now + 1;
        let sessions = replica.store.sessions().clone();
        let small = sessions
            .large_results(1)
            .filter(|it| it.bytes < LARGE_BYTES);
        for results in sessions
            .large_results(LARGE_BYTES)
            .chain(small)
            .take(ROUND_ENTRIES_MAX)
        {
            if kept <= limit / 8 * 3 || !replica.space.has_room_for_internal() {
                break;
            }
            let session = (SessionRef::Id(results.session), results.next);
            match replica.propose_as(&results.owner, session, &Command::KeepAlive) {
                Ok(entry) => self.proposed = Some(entry),
                // The core refuses during a transfer, or while too much is uncommitted. The next
                // round continues.
                Err(_) => break,
            }
            kept -= results.bytes;
        }
        if self.proposed.is_none() {
            self.not_before = replica.now + IN_VAIN_TICKS;
        }
        self.proposed.is_some()
    }

    /// An entry was applied.
    pub(crate) fn note_applied(&mut self, index: LogIndex) {
        self.proposed.take_if(|entry| entry.index <= index);
    }

    /// Role, term or leader has changed.
    pub(crate) fn leadership_changed(&mut self) {
        self.proposed = None;
    }
}
