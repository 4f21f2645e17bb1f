//! Lets a cluster whose disks are full store the entries that free space.
//!
//! Such an entry goes into the remaining room of the log. If there is none, or if earlier entries
//! wait for space, the nodes that the quorum needs take a segment from the reserve. See
//! `docs/dev/design/008`.

use std::collections::BTreeSet;

use kvd_api::feature::Feature;
use raft_core::{LogIndex, NodeId, PeerStatus, Storage as _, quorum_size};

use super::replica::Replica;
use crate::peers::wire::peer::PeerMessage;

/// Ticks between two attempts to get space from the reserve.
const RETRY_TICKS: u64 = 10;

/// Election timeouts without a commit after which even the reserves count as used up.
const PATIENCE_TIMEOUTS: u64 = 10;

/// The use of the reserve of this node.
#[derive(Debug, Default)]
pub(super) struct Reserve {
    /// Whether the log has a reserve.
    pub(super) exists: bool,
    /// An order for the log that the shell has not taken yet.
    is_ordered: bool,
    /// No further order is given before this tick.
    not_before: u64,
    /// The commit index at which an entry that frees space had to wait, and since which tick.
    waiting: Option<(LogIndex, u64)>,
}

impl Reserve {
    /// Takes the order for the log. With `must_wait` the order is dropped and soon given again;
    /// that time does not count as waiting in vain.
    pub(super) fn take_order(&mut self, must_wait: bool) -> bool {
        if !self.exists {
            return false;
        }
        if must_wait {
            self.waiting = None;
        }
        std::mem::take(&mut self.is_ordered) && !must_wait
    }
}

impl Replica {
    /// The bytes of space-freeing entries that this leader may propose while no quorum has room. It
    /// orders a segment from the reserve if `needed_bytes` do not fit.
    ///
    /// Nothing is proposed while entries are uncommitted. The followers may have no room for them,
    /// and more entries would use up the room that the next leader needs.
    pub(super) fn room_to_free(&mut self, needed_bytes: u64) -> u64 {
        let left = match self.has_uncommitted() {
            true => 0,
            false => self.space.left_to_free(),
        };
        if left >= needed_bytes {
            self.reserve.waiting = None;
            return left;
        }
        let commit = self.node.commit_index();
        self.reserve.waiting.take_if(|(at, _)| *at != commit);
        self.reserve.waiting.get_or_insert((commit, self.now));
        if !self.has_uncommitted() {
            self.order_reserve();
        }
        0
    }

    /// Whether entries that free space have waited for so long that no room is expected any more.
    pub(super) fn is_reserve_used_up(&self) -> bool {
        let patience = PATIENCE_TIMEOUTS * self.options.election_timeout_ticks;
        let waiting = self.reserve.waiting;
        waiting.is_some_and(|(_, since)| since + patience <= self.now)
    }

    /// Called at each tick. Stores waiting entries if the cluster cannot continue without them.
    pub(super) fn unblock(&mut self) {
        if self.leader.is_none() {
            // A vote is sent only when everything before it is stored.
            self.store_waiting_entries();
        } else if self.is_leader()
            && self.now.is_multiple_of(RETRY_TICKS)
            && self.has_uncommitted()
            && !self.node.quorum_has_room()
        {
            self.store_waiting_entries();
            for peer in self.needed_full_voters() {
                self.send(peer, PeerMessage::UseReserve);
            }
        }
    }

    /// Uses the reserve if entries wait for space.
    pub(super) fn store_waiting_entries(&mut self) {
        if self.is_blocked() {
            self.order_reserve();
        }
    }

    fn order_reserve(&mut self) {
        if self.now >= self.reserve.not_before {
            self.reserve.not_before = self.now + RETRY_TICKS;
            self.reserve.is_ordered = true;
        }
    }

    fn has_uncommitted(&self) -> bool {
        self.node.storage().last_index() > self.node.commit_index()
    }

    /// The voters with a full log, among the most advanced linked voters that form a quorum with
    /// this leader.
    ///
    /// A voter that is further behind keeps its free space. It needs that for the snapshot with
    /// which it catches up.
    fn needed_full_voters(&self) -> BTreeSet<NodeId> {
        let mut peers = self.node.status().progress;
        peers.retain(|peer| self.links.contains(&peer.id));
        peers.sort_by_key(|peer| std::cmp::Reverse(peer.matched));
        let mut needed = BTreeSet::new();
        for voters in self.node.configuration().voter_sets() {
            let count = quorum_size(voters.len()) - usize::from(voters.contains(&self.id));
            let voting = peers.iter().filter(|peer| voters.contains(&peer.id));
            let Some(last) = voting.clone().take(count).last() else {
                continue;
            };
            let is_needed = |peer: &&PeerStatus| peer.lacks_room && peer.matched >= last.matched;
            needed.extend(voting.filter(is_needed).map(|peer| peer.id));
        }
        needed.retain(|peer| self.versions.peer_knows(*peer, Feature::RESERVE));
        needed
    }

    /// Whether this node has lacked room recently, or leads and knows of a member that lacks room.
    pub(super) fn knows_of_a_full_disk(&self) -> bool {
        let is_full = |peer: &PeerStatus| peer.lacks_room;
        self.space.was_short_lately(self.now) || self.node.status().progress.iter().any(is_full)
    }
}
