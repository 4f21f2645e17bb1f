//! Recognises losses that the product cannot detect (`docs/dev/design/012`, section 7): a majority
//! of disks was restored to older states that once existed together.
//!
//! Messages carry the history that their senders know. So the simulator can tell at each election
//! whether the new leader could have noticed that one of its voters, or the leader itself, had lost
//! something.

use std::collections::{BTreeMap, BTreeSet};

use kvd_core::peers::lineage::Incarnation;
use raft_core::{EntryId, Envelope, LogIndex, Message, NodeId, Role, Term};

use super::World;
use crate::sim::{Place, node};
use crate::watch::{Log, Violation};

/// Rule name of a run that ended at this limit. It does not count as a failure.
pub(in crate::sim) const WITHIN_LIMIT: &str = "within the stated limit";

/// Rules that a leader violates if its voters have lost an entry, or a vote in its term.
const BY_A_LEADER: [&str; 3] = ["one leader", "leader completeness", "log matching"];

/// State of a voter when its vote arrived.
#[derive(Clone, Debug)]
pub(super) struct Voter {
    starts: BTreeSet<Incarnation>,
    last: LogIndex,
}

/// The votes that each candidate has received.
pub(super) type Ballots = BTreeMap<(Term, NodeId), BTreeMap<NodeId, Voter>>;

impl World {
    pub(super) fn note_vote(&mut self, from: Place, envelope: &Envelope) {
        if let Message::VoteResponse(response) = &envelope.message
            && response.granted
            && !self.identity_is_instant()
        {
            let voter = self.voter(from);
            let votes = self.ballots.entry((envelope.term, envelope.to));
            votes.or_default().entry(node::id(from)).or_insert(voter);
        }
    }

    fn voter(&self, place: Place) -> Voter {
        let log = self.watchers.logs().durable(node::id(place));
        Voter {
            starts: self.nodes[place].directory.starts.clone(),
            last: log.map(|log| log.last()).unwrap_or_default(),
        }
    }

    /// Changes a violation by a leader to [`WITHIN_LIMIT`] if no node could have known better.
    pub(super) fn excuse(&mut self, place: Place, violation: Violation) -> Violation {
        let leads = |status: &raft_core::Status| status.role == Role::Leader;
        let leader = self.status(place).filter(leads);
        let (false, true, Some(leader)) = (
            self.identity_is_instant(),
            BY_A_LEADER.contains(&violation.rule),
            leader,
        ) else {
            return violation;
        };
        let term = leader.term;
        self.timeline.note(self.now, place, &violation.text);
        match self.objection(place, term) {
            None => Violation {
                rule: WITHIN_LIMIT,
                text: violation.text,
            },
            Some(why) => Violation {
                text: format!("{}; {why}", violation.text),
                ..violation
            },
        }
    }

    /// Checks a new leader. A loss that made its election possible may show much later, as another
    /// violation.
    ///
    /// Example: n2 led term 3, and its disk is restored to a copy from term 1. It elects n3 in term
    /// 2, which acknowledges writes. Then n1, whose last entry is of term 3, returns and wins the
    /// next election without these writes.
    pub(super) fn check_election(&mut self, place: Place, term: Term) -> Result<(), Violation> {
        if self.identity_is_instant() || self.objection(place, term).is_some() {
            return Ok(());
        }
        let text = format!("{} leads {term} by forgotten votes", node::name(place));
        self.timeline.note(self.now, place, &text);
        Err(Violation {
            rule: WITHIN_LIMIT,
            text,
        })
    }

    /// Why the election of this leader is not within the limit, or `None` if it is.
    fn objection(&self, place: Place, term: Term) -> Option<String> {
        let leader = node::id(place);
        let process = self.nodes[place].process.as_ref()?;
        let votes = self.ballots.get(&(term, leader));
        let mut voters = votes.cloned().unwrap_or_default();
        voters.insert(leader, self.voter(place));
        let past = process.peers.settled_past(self.now);
        for (id, voter) in &voters {
            if let Some(what) = past.knows_better(*id, &voter.starts, voter.last) {
                return Some(format!("{leader} knew that {id} had forgotten {what}"));
            }
        }
        let founding = |id: &&NodeId| &self.nodes[node::place(**id)].directory.founding;
        if let Some(id) = voters.keys().find(|id| founding(id).is_none()) {
            return Some(format!("{id} belonged to no founded cluster"));
        }
        let matters = voters
            .keys()
            .any(|id| self.has_forgotten(*id, leader, term));
        (!matters).then(|| "no voter had forgotten anything that matters".into())
    }

    /// Whether a voter, when its disk was replaced, lost that it had taken part in this term or a
    /// later one, or lost a committed entry that the leader lacks.
    fn has_forgotten(&self, id: NodeId, leader: NodeId, term: Term) -> bool {
        let logs = self.watchers.logs();
        let had = |log: &Log| {
            let until = log.last().min(logs.committed_index()).0 as usize;
            let committed = logs.committed()[..until].iter().rev();
            let mut ids = committed.map(|entry| EntryId {
                index: entry.index,
                term: entry.term,
            });
            // With log matching, the newest entry stands for all before it.
            ids.find(|entry| log.holds(*entry))
        };
        let mut forgotten = logs.forgotten(id);
        forgotten.any(|(log, before)| {
            let is_lacked = |entry| !logs.submitted(leader).holds(entry);
            before.term >= term || had(log).is_some_and(is_lacked)
        })
    }
}
