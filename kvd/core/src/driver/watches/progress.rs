//! Distinguishes a quiet cluster from a node that receives no more changes.
//!
//! Knowing a leader is not enough. A learner keeps naming a leader from which it is cut off, and a
//! follower whose disk is full or hangs gets heartbeats but no entries. So a node that has watchers
//! and applies nothing asks for a read index, as for a linearizable read. If it has applied that
//! index, it has missed nothing.

use raft_core::{ReadId, ReadState};

use crate::driver::replica::Replica;

/// The reads of clients are numbered from 1.
const PROBE: ReadId = ReadId(0);

/// Election timeouts without progress after which a node is stalled. They leave time for an
/// election, and for probes that get lost.
const STALLED_TIMEOUTS: u64 = 6;

/// Whether the store keeps up with the cluster.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The applied index at the last tick.
    applied: u64,
    /// Ticks since an entry was last being applied, or a probe showed that none is missing.
    quiet_ticks: u64,
    /// The core has not answered the last probe yet.
    is_probing: bool,
}

impl Progress {
    /// Counts a tick, and probes once per election timeout while nothing is applied.
    pub(super) fn tick(&mut self, has_watchers: bool, replica: &mut Replica) {
        let applied = replica.store.applied_index();
        if std::mem::replace(&mut self.applied, applied) != applied || replica.helper.is_busy() {
            self.quiet_ticks = 0;
            return;
        }
        // A stalled node has sent its watchers away, and must still notice when it has recovered.
        if !has_watchers && self.quiet_ticks == 0 {
            return;
        }
        self.quiet_ticks += 1;
        let interval = replica.options.election_timeout_ticks;
        if self.quiet_ticks.is_multiple_of(interval) && !self.is_probing {
            // A probe that is refused, as without a leader, counts like one that got lost.
            self.is_probing = replica.node.read_index(PROBE).is_ok();
        }
    }

    /// Takes the core's answers to all reads.
    pub(super) fn note_reads(&mut self, confirmed: &[ReadState], failed: &[ReadId]) {
        let answer = confirmed.iter().find(|state| state.id == PROBE);
        if answer.is_some() || failed.contains(&PROBE) {
            self.is_probing = false;
        }
        if answer.is_some_and(|state| state.index.0 <= self.applied) {
            self.quiet_ticks = 0;
        }
    }

    pub(super) fn is_stalled(&self, replica: &Replica) -> bool {
        self.quiet_ticks > STALLED_TIMEOUTS * replica.options.election_timeout_ticks
    }
}
