//! Drops large results that clients have left in their sessions, before they fill the table.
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
use crate::driver::time::Tick;

/// A session with fewer bytes of results keeps them. A full table of such sessions takes at most a
/// quarter of the limit.
const LARGE_BYTES: u64 = 1 << 10;

/// The most entries of one round.
const ROUND_ENTRIES_MAX: usize = 1024;

/// Ticks after a round that dropped nothing. Small results alone can fill a small memory budget.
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
    /// Begins a round if this node leads and more than half of the limit is taken. The round drops
    /// the oldest results, down to three eighths. Returns whether it has proposed anything.
    pub(crate) fn advance(&mut self, replica: &mut Replica) -> bool {
        let share = Budgets::of(replica).smallest().0.result_bytes();
        let limit = share.min(SessionLimits::default().total_result_bytes as u64);
        let mut kept = replica.store.sessions().kept_bytes();
        if kept <= limit / 2
            || self.proposed.is_some()
            || replica.now < self.not_before
            || !replica.is_leader()
            || replica.is_quarantined
        {
            return false;
        }
        self.not_before = replica.now + 1;
        let sessions = replica.store.sessions().clone();
        for results in sessions.large_results(LARGE_BYTES).take(ROUND_ENTRIES_MAX) {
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
