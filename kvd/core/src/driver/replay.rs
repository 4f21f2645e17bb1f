//! Keeps a node from serving the past while it replays its log.
//!
//! A node starts from its snapshot, which may be months old. Before its start it may have served any
//! entry of its log, because the stored commit index lags after a crash. Only a leader can tell
//! which of the last entries are committed. Without one the node soon settles for the stored index,
//! so that local reads and backups need no quorum.

use kvd_api::auth::Operation;
use kvd_api::protocol::Refusal;
use kvd_api::table::{Needs, Row};
use raft_core::{LogIndex, ReadState, Storage as _};

use super::replica::Replica;
use super::time::Uptime;

/// Until this uptime a node waits for a leader to commit the last entries of its log.
const LEADER_AWAITED_UNTIL: Uptime = Uptime(2_000);

impl Replica {
    /// Whether the store may be older than one that this node has served, or than its membership.
    pub(super) fn has_old_keys(&self) -> bool {
        self.store.applied_index() < self.replay_end.0
            || self.is_missing_from_applied_members() && !self.is_removed()
    }

    /// Whether the configuration at the applied index lacks this node.
    pub(super) fn is_missing_from_applied_members(&self) -> bool {
        let applied = LogIndex(self.store.applied_index());
        let then = self.node.configuration_at(applied);
        then.is_some_and(|(_, members)| !members.contains(self.id))
    }

    /// Stops waiting for entries that a leader has cut off, or that none has committed in time.
    pub(super) fn bound_replay(&mut self) {
        let bound = if self.uptime() < LEADER_AWAITED_UNTIL {
            self.node.storage().last_index()
        } else {
            self.node.commit_index()
        };
        self.replay_end = self.replay_end.min(bound);
    }

    /// A read index covers all that any node has served.
    pub(super) fn bound_replay_by(&mut self, confirmed: &[ReadState]) {
        let indexes = confirmed.iter().map(|state| state.index);
        self.replay_end = indexes.fold(self.replay_end, Ord::min);
    }

    /// The refusal of a local read or backup during the replay.
    pub(super) fn refusal_in_replay(&self, row: Row<'_>) -> Option<Refusal> {
        if row.needs != Needs::OwnState || !self.has_old_keys() {
            return None;
        }
        let is_refused = match row.access.operation {
            Operation::Read => true,
            // The state before a damaged entry may be all that can be saved.
            Operation::BackUp => self
                .repair_progress()
                .is_none_or(|repair| repair.first > self.store.applied_index() + 1),
            _ => false,
        };
        is_refused.then(|| Refusal::NoLeader {
            detail: "this node is catching up after its start".into(),
        })
    }
}
