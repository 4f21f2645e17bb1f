//! Which members can take a write. The warnings of `status` and `health`, and the guards against
//! losing the quorum, all rest on [`Replica::hindrance`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kvd_api::cause::Phrase;
use kvd_api::protocol::Quorum;
use raft_core::{Configuration, LogIndex, NodeId, PeerStatus, quorum_size};

use crate::driver::replica::Replica;
use crate::driver::time::Tick;
use crate::tick::TICK_MS;

/// Ticks between two checks of the other members' progress.
const LOOK_TICKS: u64 = 1_000 / TICK_MS;
/// Ticks without a new acknowledgement after which a lagging member counts as stalled.
const STILL_TICKS: u64 = 10_000 / TICK_MS;
/// Election timeouts after which a sync or an answer hangs, and is not just slow.
const HANGING_TIMEOUTS: u64 = 10;

/// Why a member cannot take a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hindrance {
    NoSpace,
    HangingSync,
    Repairing,
    Behind {
        matched: LogIndex,
        commit: LogIndex,
    },
    /// It has a link, but answers no heartbeat. A disk that hangs while a new term is stored holds
    /// up all answers.
    Silent,
    NoLink,
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hindrance::NoSpace => f.write_str("no space left for its log"),
            Hindrance::HangingSync => f.write_str(Phrase::HangingSync.text()),
            Hindrance::Repairing => f.write_str("it repairs its log"),
            // A new leader does not know a member's match index until the member acknowledges
            // something.
            Hindrance::Behind { matched, .. } if matched.0 == 0 => {
                f.write_str("behind without progress: it has acknowledged nothing to this leader")
            }
            Hindrance::Behind { matched, commit } => {
                write!(f, "behind without progress: at entry {matched} of {commit}")
            }
            Hindrance::Silent => f.write_str("it does not answer the leader; its disk may hang"),
            Hindrance::NoLink => f.write_str("no link"),
        }
    }
}

impl Replica {
    /// Why this member cannot take a write, as far as this node knows. A follower knows only
    /// whether it has a link to another member.
    pub(crate) fn hindrance(&self, id: NodeId) -> Option<Hindrance> {
        let status = self.node.status();
        if id == self.id {
            let age_ticks = self.space.syncs.age_ticks(self.now);
            return self.of_disk(self.space.is_short(), age_ticks, status.repair.is_some());
        }
        // What a member reported before it lost its link may be out of date.
        if !self.reaches(id) {
            return Some(Hindrance::NoLink);
        }
        let peer = status.progress.iter().find(|peer| peer.id == id)?;
        self.of_peer(peer, status.commit)
    }

    fn of_peer(&self, peer: &PeerStatus, commit: LogIndex) -> Option<Hindrance> {
        // A node that should not lead, such as a drained one, reports this in place of an age.
        let age_ticks = Some(peer.sync_age_ticks).filter(|age| *age != u32::MAX);
        let matched = peer.matched;
        let stands_still = self.laggards.stands_still(peer.id, matched, self.now);
        let heard = self.laggards.heard.get(&peer.id);
        let is_silent = heard.is_some_and(|at| *at + self.hanging_ticks() <= self.now);
        self.of_disk(peer.lacks_room, age_ticks.unwrap_or(0), peer.repairing > 0)
            .or_else(|| stands_still.then_some(Hindrance::Behind { matched, commit }))
            .or_else(|| is_silent.then_some(Hindrance::Silent))
    }

    fn hanging_ticks(&self) -> u64 {
        HANGING_TIMEOUTS * self.options.election_timeout_ticks
    }

    fn of_disk(&self, lacks_room: bool, age_ticks: u32, is_repairing: bool) -> Option<Hindrance> {
        if lacks_room {
            Some(Hindrance::NoSpace)
        } else if u64::from(age_ticks) >= self.hanging_ticks() {
            Some(Hindrance::HangingSync)
        } else {
            is_repairing.then_some(Hindrance::Repairing)
        }
    }

    /// How many of these voters can take a write.
    pub(crate) fn available_count(&self, voters: &BTreeSet<NodeId>) -> usize {
        let available = voters.iter().filter(|id| self.hindrance(**id).is_none());
        available.count()
    }

    /// The size of the quorum, and the number of voters that can take a write.
    pub(crate) fn quorum_of(&self, configuration: &Configuration) -> Quorum {
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let voters = &configuration.voters;
        Quorum {
            voters: number(voters.len()),
            quorum: number(quorum_size(voters.len())),
            reachable: number(self.available_count(voters)),
            learners: number(configuration.learners.len()),
        }
    }

    /// Checks at each tick which members answer, and once a second how far they are. Only a leader
    /// knows that.
    pub(crate) fn watch_progress(&mut self) {
        if !self.is_leader() {
            self.laggards = Laggards::default();
            return;
        }
        let status = self.node.status();
        let heard = &mut self.laggards.heard;
        for peer in &status.progress {
            if peer.recently_active || !heard.contains_key(&peer.id) {
                heard.insert(peer.id, self.now);
            }
        }
        heard.retain(|peer, _| self.links.contains(peer));
        if self.now.0.is_multiple_of(LOOK_TICKS) {
            let progress = status.progress.iter();
            let lacking = progress.filter(|peer| peer.matched < status.commit);
            let behind = lacking.map(|peer| (peer.id, peer.matched)).collect();
            self.laggards.look(&behind, self.now);
        }
    }
}

/// A leader's observations of lagging members.
#[derive(Debug, Default)]
pub(crate) struct Laggards {
    /// For each lagging member: its match index, and the tick since which that is unchanged.
    behind: BTreeMap<NodeId, (LogIndex, Tick)>,
    /// For each member with a link: the last tick at which it counted as active.
    heard: BTreeMap<NodeId, Tick>,
}

impl Laggards {
    /// Records the match index of each lagging member.
    fn look(&mut self, behind: &BTreeMap<NodeId, LogIndex>, now: Tick) {
        self.behind.retain(|member, _| behind.contains_key(member));
        for (member, matched) in behind {
            let since = self.behind.entry(*member).or_insert((*matched, now));
            if since.0 != *matched {
                *since = (*matched, now);
            }
        }
    }

    /// Whether this member has been at `matched` for too long.
    fn stands_still(&self, member: NodeId, matched: LogIndex, now: Tick) -> bool {
        let seen = self.behind.get(&member);
        seen.is_some_and(|(at, since)| *at == matched && *since + STILL_TICKS <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_stands_still_when_it_lacks_entries_and_acknowledges_nothing_for_long() {
        let mut laggards = Laggards::default();
        let n2 = NodeId(2);
        let at = |index| BTreeMap::from([(n2, LogIndex(index))]);
        laggards.look(&at(5), Tick(0));
        laggards.look(&at(5), Tick(STILL_TICKS - 1));
        assert!(!laggards.stands_still(n2, LogIndex(5), Tick(STILL_TICKS - 1)));
        assert!(laggards.stands_still(n2, LogIndex(5), Tick(STILL_TICKS)));
        // A single new acknowledgement is progress, and a member with all entries is not behind.
        assert!(!laggards.stands_still(n2, LogIndex(6), Tick(STILL_TICKS)));
        laggards.look(&at(6), Tick(STILL_TICKS));
        assert!(!laggards.stands_still(n2, LogIndex(6), Tick(STILL_TICKS)));
        laggards.look(&BTreeMap::new(), Tick(STILL_TICKS + 1));
        assert!(!laggards.stands_still(n2, LogIndex(6), Tick(9 * STILL_TICKS)));
    }
}
