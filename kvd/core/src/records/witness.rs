//! What a node notices besides the events of its core: its own pauses, and whom it does not hear.
//! `kvctl why` needs these to tell a crash from a pause or a cut, and to date an outage.

use std::collections::{BTreeMap, BTreeSet};

use kvd_timeline::Event;
use raft_core::{Event as CoreEvent, Message, NodeId, Role};

use super::record_of;
use crate::driver::Driver;
use crate::peers::wire::peer::PeerMessage;

/// Time between two signs of life. In an idle cluster they fill the default event files in about
/// five months.
const ALIVE_US: u64 = 30_000_000;

/// Pre-votes that are recorded in one term without a leader. A node without a majority asks twice a
/// second, and would push the start of the outage out of its records.
const PRE_VOTES_MAX: u32 = 16;

/// Makes the records of one process about leadership. Times are microseconds by any clock that
/// never goes back.
#[derive(Debug, Default)]
pub struct Witness {
    now_us: u64,
    /// The leader that the node knows, which may be itself, and its term.
    leader: Option<(NodeId, u64)>,
    /// Since when it has known this leader, or none.
    since_us: u64,
    /// When each member last spoke as a leader or as a follower.
    heard_us: BTreeMap<NodeId, u64>,
    /// The end of the last pause. Silence before it says nothing about the others.
    woke_us: u64,
    is_isolated: bool,
    alive_us: Option<u64>,
    pre_votes: u32,
}

impl Witness {
    /// A witness of a process that starts at this time.
    pub fn new(now_us: u64) -> Witness {
        Witness {
            now_us,
            since_us: now_us,
            ..Witness::default()
        }
    }

    /// Takes the time, before anything else in a turn. Returns the record of a pause if the node
    /// has missed many ticks.
    pub fn note_time(&mut self, now_us: u64, driver: &Driver) -> Option<Event> {
        let us = now_us.saturating_sub(std::mem::replace(&mut self.now_us, now_us));
        if us < notable_us(driver) {
            return None;
        }
        self.woke_us = now_us;
        Some(Event::Paused { ms: us / 1_000 })
    }

    /// Takes a message that the driver gets.
    pub fn note_message(&mut self, from: NodeId, message: &PeerMessage) {
        let PeerMessage::Raft(envelope) = message else {
            return;
        };
        // A leader that has restarted asks and votes like any node, but does not lead.
        let is_of_election = matches!(
            envelope.message,
            Message::PreVote(_)
                | Message::PreVoteResponse(_)
                | Message::Vote(_)
                | Message::VoteResponse(_)
        );
        if !is_of_election {
            self.heard_us.insert(from, self.now_us);
        }
    }

    /// The records that are due at a tick.
    pub fn tick(&mut self, driver: &Driver) -> impl Iterator<Item = Event> + use<> {
        let records = [self.sign_of_life(driver), self.contact(driver)];
        records.into_iter().flatten()
    }

    /// The records of an event of the core.
    pub fn observe(
        &mut self,
        event: &CoreEvent,
        driver: &Driver,
    ) -> impl Iterator<Item = Event> + use<> {
        let records = [
            self.leave_leader(event, driver),
            self.translate(event, driver),
        ];
        records.into_iter().flatten()
    }

    fn translate(&mut self, event: &CoreEvent, driver: &Driver) -> Option<Event> {
        let node = driver.node();
        if let CoreEvent::LeaderChanged { term, leader } = event {
            self.leader = leader.map(|leader| (leader, term.0));
            (self.since_us, self.is_isolated, self.pre_votes) = (self.now_us, false, 0);
            if *leader == Some(node.id()) {
                // The change of the role says the same.
                return None;
            }
        } else if let CoreEvent::VotesAsked { .. } | CoreEvent::VoteGranted { .. } = event {
            self.pre_votes = 0;
        } else if let CoreEvent::PreVotesAsked { .. } | CoreEvent::PreVoteGranted { .. } = event {
            self.pre_votes = self.pre_votes.saturating_add(1);
            if self.pre_votes > PRE_VOTES_MAX {
                return None;
            }
        } else if let CoreEvent::Unfit { .. } = event {
            let why = driver.unfitness();
            return Some(Event::Unfit { why });
        }
        record_of(event, node.term().0, |id| driver.name_of(*id))
    }

    /// The record of a follower that gives up a silent leader with this event.
    fn leave_leader(&mut self, event: &CoreEvent, driver: &Driver) -> Option<Event> {
        if !matches!(
            event,
            CoreEvent::RoleChanged { .. } | CoreEvent::LeaderChanged { .. }
        ) {
            return None;
        }
        let (leader, term) = self.leader.take()?;
        let us = self.now_us - self.heard_us.get(&leader)?;
        let is_silent = leader != driver.node().id() && us >= notable_us(driver);
        is_silent.then(|| Event::LeaderUnheard {
            term,
            leader: driver.name_of(leader),
            ms: us / 1_000,
        })
    }

    fn sign_of_life(&mut self, driver: &Driver) -> Option<Event> {
        let due_us = self.alive_us.get_or_insert(self.now_us + ALIVE_US);
        if self.now_us < *due_us {
            return None;
        }
        *due_us = self.now_us + ALIVE_US;
        Some(Event::Alive {
            term: self.leader.map_or(driver.node().term().0, |(_, term)| term),
            leader: self.leader.map(|(leader, _)| driver.name_of(leader)),
            ms: (self.now_us - self.since_us) / 1_000,
        })
    }

    /// The record of a leader that has just lost or regained its majority.
    fn contact(&mut self, driver: &Driver) -> Option<Event> {
        let node = driver.node();
        if node.role() != Role::Leader || self.leader.is_none() {
            return None;
        }
        let (own, members) = (node.id(), node.configuration());
        let sides = [&members.voters, &members.voters_outgoing];
        let us = sides
            .iter()
            .map(|it| self.majority_silence(own, it))
            .max()?;
        let is_isolated = us >= notable_us(driver);
        if std::mem::replace(&mut self.is_isolated, is_isolated) == is_isolated {
            return None;
        }
        if !is_isolated {
            return Some(Event::MajorityHeard);
        }
        let voters: BTreeSet<NodeId> = members.all_voters().collect();
        let silent = voters.into_iter().filter(|id| self.silence(own, *id) >= us);
        let mut peers: Vec<String> = silent.map(|id| driver.name_of(id)).collect();
        peers.sort();
        Some(Event::MajorityUnheard {
            peers,
            ms: us / 1_000,
        })
    }

    /// For how long this leader has not heard a majority of these voters.
    fn majority_silence(&self, own: NodeId, voters: &BTreeSet<NodeId>) -> u64 {
        let mut silences: Vec<u64> = voters.iter().map(|id| self.silence(own, *id)).collect();
        silences.sort_unstable();
        silences.get(voters.len() / 2).copied().unwrap_or(0)
    }

    /// For how long this leader has not heard a member.
    fn silence(&self, own: NodeId, member: NodeId) -> u64 {
        let heard_us = self.heard_us.get(&member).copied().unwrap_or(0);
        if member == own {
            0
        } else {
            self.now_us - heard_us.max(self.since_us).max(self.woke_us)
        }
    }
}

/// A pause or silence of this length is recorded: half an election timeout. A shorter one costs no
/// leader its office.
fn notable_us(driver: &Driver) -> u64 {
    /// With the shortest election timeouts, the time between two ticks is no pause yet.
    const LEAST_US: u64 = 50_000;
    (driver.election_timeout_us() / 2).max(LEAST_US)
}
