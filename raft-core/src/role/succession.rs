//! Choosing the next leader, and deciding when a leader hands over by itself.

use super::Next;
use super::leader::Leader;
use crate::core::Core;
use crate::leader_fitness;
use crate::progress::Progress;
use crate::{Event, LogIndex, NodeId, PeerState, Reason, Storage};

/// What a leader has done about its slow disk, or because it is unfit.
///
/// ```text
///                       a voter is healthier            an election timeout later
///    NotNeeded -- slow ----------------------------> Sought --------------------> steps down
///        ^          \                                 ^  |
///        |           \-- no voter is --> Nobody ------+  | no voter is any more
///        |                                 ^ |           |
///        |                                 +-|-----------+
///        +------------ not slow any more ----+
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Relief {
    /// The disk is healthy, and the node is fit to lead.
    #[default]
    NotNeeded,
    /// No other voter is in a better state. A slow leader is better than none: when all disks hang
    /// because they share one storage, stepping down would cause an outage.
    Nobody,
    /// A transfer was begun this many ticks ago.
    Sought { elapsed: u32 },
}

/// How many times longer our own disk must hang for a voter whose disk hung lately to be the better
/// leader.
const FAR_BETTER: u32 = 4;

/// How well a voter would lead; the fields in the order in which they count.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct SuccessorRank {
    disk_is_healthy: bool,
    is_caught_up: bool,
    priority: u32,
    matched: LogIndex,
}

impl Leader {
    /// The voter in reach that would be the best leader. A voter that repairs its log would refuse
    /// to stand, so it is left out.
    pub(super) fn best_successor<S: Storage>(&self, core: &Core<S>) -> Option<NodeId> {
        self.successors(core)
            .max_by_key(|(_, rank)| *rank)
            .map(|(peer, _)| peer)
    }

    /// The best voter to which handing over would help: its disk is healthy, and it holds the log.
    /// Otherwise the transfer would be given up before it had the log.
    fn healthier_voter<S: Storage>(&self, core: &Core<S>) -> Option<NodeId> {
        self.successors(core)
            .filter(|(_, rank)| rank.disk_is_healthy && rank.is_caught_up)
            .max_by_key(|(_, rank)| *rank)
            .map(|(peer, _)| peer)
    }

    fn successors<S: Storage>(
        &self,
        core: &Core<S>,
    ) -> impl Iterator<Item = (NodeId, SuccessorRank)> {
        self.peers
            .iter()
            .filter(|(peer, progress)| {
                core.membership.current().is_voter(*peer)
                    && progress.is_in_reach()
                    && progress.repairing == 0
            })
            .map(|(peer, progress)| (peer, rank(core, progress)))
    }

    /// Whether a quorum can store further entries. Without a voter that lacks room this is true,
    /// whoever is in reach: missing voters are the subject of the quorum check.
    pub(crate) fn quorum_has_room<S: Storage>(&self, core: &Core<S>) -> bool {
        let is_voter = |peer| core.membership.current().is_voter(peer);
        let mut voters = self.peers.iter().filter(|(peer, _)| is_voter(*peer));
        if !core.fitness.lacks_room() && !voters.any(|(_, progress)| progress.lacks_room()) {
            return true;
        }
        let can_store = |voter| match self.peers.get(voter) {
            Some(progress) => progress.can_store(),
            None => voter == core.id() && !core.fitness.lacks_room(),
        };
        core.membership.quorum().is_met_by(can_store)
    }

    /// Hands over to a better voter if this leader's disk has not synced for more than an election
    /// timeout, or if it is unfit for another reason. If the transfer does not succeed within
    /// another election timeout, something seems to hamper it: the leader steps down and leaves the
    /// election to the others.
    ///
    /// While no quorum has room the leader stays. n1 and n2 are full, and n1 hands over to n3: the
    /// first entry of n3's term is never committed, so n3 cannot answer the reads that n1 could.
    pub(super) fn tick_relief<S: Storage>(&mut self, core: &mut Core<S>) -> Next {
        let timeout = core.config.election_timeout_ticks;
        if !core.fitness.should_hand_over(timeout) {
            self.relief = Relief::NotNeeded;
            return Next::Stay;
        }
        let successor = self
            .healthier_voter(core)
            .filter(|_| self.quorum_has_room(core));
        let Some(successor) = successor else {
            if self.relief != Relief::Nobody {
                self.relief = Relief::Nobody;
                core.event(why_relieved(core, None));
            }
            return Next::Stay;
        };
        match self.relief {
            Relief::NotNeeded | Relief::Nobody => {
                self.seek_relief(core, successor);
                Next::Stay
            }
            Relief::Sought { elapsed } if elapsed + 1 < timeout => {
                self.relief = Relief::Sought {
                    elapsed: elapsed + 1,
                };
                Next::Stay
            }
            Relief::Sought { .. } if core.fitness.is_unfit() => Next::Follow(Reason::Unfit),
            Relief::Sought { .. } => Next::Follow(Reason::SlowDisk {
                age_ticks: core.fitness.age_ticks(),
            }),
        }
    }

    /// Begins one transfer, not one per tick, because proposals are refused during a transfer. If
    /// the driver has asked for another transfer, that one is awaited first.
    fn seek_relief<S: Storage>(&mut self, core: &mut Core<S>, to: NodeId) {
        if self.transfer_target().is_some() {
            return;
        }
        core.event(why_relieved(core, Some(to)));
        self.begin_transfer(core, Some(to))
            .expect("a voter, and no other transfer");
        self.relief = Relief::Sought { elapsed: 0 };
    }

    /// Whether this node leaves the next elections to others if its leadership ends now, by a
    /// transfer or otherwise: it sought relief because of its disk or because it is unfit.
    pub(super) fn leaves_elections_to_others(&self) -> bool {
        matches!(self.relief, Relief::Sought { .. })
    }
}

fn why_relieved<S: Storage>(core: &Core<S>, successor: Option<NodeId>) -> Event {
    if core.fitness.is_unfit() {
        Event::Unfit { successor }
    } else {
        Event::SlowDisk {
            age_ticks: core.fitness.age_ticks(),
            successor,
        }
    }
}

/// Whether the disk of a voter is healthy enough to hand over to it.
///
/// A disk that hangs over and over looks healthy in between. All disks need five election timeouts
/// for a sync: n2 has just finished one when n1's is late. If n1 handed over to it, no node would
/// lead for as long as the votes take to reach the disks, and n2 would then be where n1 is. So the
/// worst recent sync counts, unless our own disk is far worse. A leader that is unfit for another
/// reason cannot be so choosy.
fn has_healthy_disk<S: Storage>(core: &Core<S>, progress: &Progress) -> bool {
    let timeout = core.config.election_timeout_ticks;
    let (now, worst) = (progress.sync_age_ticks, progress.worst_sync_age_ticks());
    let is_better = core.fitness.is_unfit()
        || leader_fitness::is_healthy(worst, timeout)
        || worst <= core.fitness.age_ticks() / FAR_BETTER;
    leader_fitness::is_healthy(now, timeout) && is_better
}

fn rank<S: Storage>(core: &Core<S>, progress: &Progress) -> SuccessorRank {
    SuccessorRank {
        disk_is_healthy: has_healthy_disk(core, progress),
        is_caught_up: is_caught_up(core, progress),
        priority: progress.priority,
        matched: progress.matched,
    }
}

/// Whether the transfer will wait for at most one round trip: the follower holds everything that is
/// committed, or everything it lacks is in flight. To ask for our own last index would be too much,
/// because under load something is always in flight; and if our own disk hangs, other voters hold
/// everything that is committed.
fn is_caught_up<S: Storage>(core: &Core<S>, progress: &Progress) -> bool {
    let is_replicating = matches!(progress.state(), PeerState::Replicate { .. });
    let lacks_nothing_committed = progress.matched >= core.log.committed();
    let was_sent_all = progress.next > core.log.last_index();
    is_replicating && (lacks_nothing_committed || was_sent_all)
}
