//! Lets a cluster whose disks are full store the entries that free space.
//!
//! These entries use the remaining room of the log. The nodes that the quorum needs take a segment
//! from the reserve if no room is left, or if earlier entries wait for space. See
//! `docs/dev/design/008`.

use std::collections::BTreeSet;

use raft_core::{LogIndex, NodeId, PeerStatus, Storage as _, quorum_size};

use crate::driver::replica::Replica;
use crate::driver::time::Tick;
use crate::peers::wire::peer::PeerMessage;

/// Ticks between two attempts to get space from the reserve.
const RETRY_TICKS: u64 = 10;

/// Election timeouts without a commit after which even the reserves count as used up.
const PATIENCE_TIMEOUTS: u64 = 10;

/// The use of the reserve of this node.
#[derive(Debug, Default)]
pub(crate) struct Reserve {
    /// Whether the log has a reserve.
    pub(crate) exists: bool,
    /// An order for the log that the caller has not taken yet.
    is_ordered: bool,
    /// No further order is given before this tick.
    not_before: Tick,
    /// The commit index at which an entry that frees space had to wait, and since which tick.
    waiting: Option<(LogIndex, Tick)>,
}

impl Reserve {
    fn order(&mut self, now: Tick) {
        if now >= self.not_before {
            self.not_before = now + RETRY_TICKS;
            self.is_ordered = true;
        }
    }

    /// Takes the order for the log. With `must_wait` the order is dropped and soon given again;
    /// that time does not count as waiting in vain.
    pub(crate) fn take_order(&mut self, must_wait: bool) -> bool {
        if !self.exists {
            return false;
        }
        if must_wait {
            self.waiting = None;
        }
        std::mem::take(&mut self.is_ordered) && !must_wait
    }
}

/// The bytes of space-freeing entries that this leader may propose while no quorum has room. It
/// orders a segment from the reserve if `needed_bytes` do not fit.
///
/// Nothing is proposed while entries are uncommitted. The followers may have no room for them,
/// and more entries would use up the room that the next leader needs.
pub(crate) fn room_to_free(needed_bytes: u64, replica: &mut Replica) -> u64 {
    let left = if has_uncommitted(replica) {
        0
    } else {
        replica.space.left_to_free()
    };
    if left >= needed_bytes {
        replica.space.reserve.waiting = None;
        return left;
    }
    let commit = replica.node.commit_index();
    let waiting = &mut replica.space.reserve.waiting;
    waiting.take_if(|(at, _)| *at != commit);
    waiting.get_or_insert((commit, replica.now));
    if !has_uncommitted(replica) {
        replica.space.reserve.order(replica.now);
    }
    0
}

/// Whether entries that free space have waited for so long that no room is expected any more.
pub(crate) fn is_used_up(replica: &Replica) -> bool {
    let patience = PATIENCE_TIMEOUTS * replica.options.election_timeout_ticks;
    let waiting = replica.space.reserve.waiting;
    waiting.is_some_and(|(_, since)| since + patience <= replica.now)
}

/// Called at each tick. Stores waiting entries if the cluster cannot continue without them.
pub(crate) fn unblock(replica: &mut Replica) {
    if replica.leader.is_none() {
        // A vote is sent only when everything before it is stored.
        store_waiting_entries(replica);
    } else if replica.is_leader()
        && replica.now.0.is_multiple_of(RETRY_TICKS)
        && has_uncommitted(replica)
        && !replica.node.quorum_has_room()
    {
        store_waiting_entries(replica);
        for peer in needed_full_voters(replica) {
            replica.send(peer, PeerMessage::UseReserve);
        }
    }
}

/// Uses the reserve if entries wait for space.
pub(crate) fn store_waiting_entries(replica: &mut Replica) {
    if replica.space.is_blocked(replica.now) {
        replica.space.reserve.order(replica.now);
    }
}

fn has_uncommitted(replica: &Replica) -> bool {
    replica.node.storage().last_index() > replica.node.commit_index()
}

/// The voters with a full log, among the most advanced linked voters that form a quorum with
/// this leader.
///
/// A voter that is further behind keeps its free space. It needs that for the snapshot with
/// which it catches up.
fn needed_full_voters(replica: &Replica) -> BTreeSet<NodeId> {
    let mut peers = replica.node.status().progress;
    peers.retain(|peer| replica.links.contains(&peer.id));
    peers.sort_by_key(|peer| std::cmp::Reverse(peer.matched));
    let mut needed = BTreeSet::new();
    for voters in replica.node.configuration().voter_sets() {
        let count = quorum_size(voters.len()) - usize::from(voters.contains(&replica.id));
        let voting = peers.iter().filter(|peer| voters.contains(&peer.id));
        let Some(last) = voting.clone().take(count).last() else {
            continue;
        };
        let is_needed = |peer: &&PeerStatus| peer.lacks_room && peer.matched >= last.matched;
        needed.extend(voting.filter(is_needed).map(|peer| peer.id));
    }
    needed
}
