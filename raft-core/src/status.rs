//! The state of a node as plain data.

use alloc::vec::Vec;
use core::fmt;

use crate::types::{write_spaced, write_unless_zero};
use crate::{Configuration, EntryId, LogIndex, NodeId, Term};

/// The role of a node.
///
/// ```
/// # use raft_core::*;
/// # fn example(node: &mut Node<MemoryStorage>) {
/// if node.role() != Role::Leader {
///     println!("send commands to {:?}", node.leader());
/// }
/// # }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether it could win an election.
    PreCandidate,
    /// Stands for election.
    Candidate,
    /// Leads its term.
    Leader,
}

/// The state of a node, for operators and tests.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Status {
    /// The id of this node.
    pub id: NodeId,
    /// The current role.
    pub role: Role,
    /// The current term.
    pub term: Term,
    /// The node's vote in this term.
    pub vote: Option<NodeId>,
    /// The leader of this term, if it is known; this node itself if it leads.
    pub leader: Option<NodeId>,
    /// Commit index.
    pub commit: LogIndex,
    /// Applied index, as the driver reported.
    pub applied: LogIndex,
    /// First index of the log.
    pub first: LogIndex,
    /// Last entry of the log, durable or not.
    pub last: EntryId,
    /// Last index that is durable here.
    pub persisted: LogIndex,
    /// Whether the node leaves elections to others, because it gave up leading with a slow disk or
    /// is unfit.
    pub is_silent: bool,
    /// Last entry of the newest snapshot, if there is one.
    pub snapshot: Option<EntryId>,
    /// Target of a leader transfer under way.
    pub transfer: Option<NodeId>,
    /// Whether an entry of this leader's own term is committed, so that reads are answered.
    pub own_term_committed: bool,
    /// The state of the repair of damaged entries; `None` if the log is intact.
    pub repair: Option<RepairStatus>,
    /// The leader's view of the other members; empty on all other nodes.
    pub progress: Vec<PeerStatus>,
    /// The configuration in force.
    pub configuration: Configuration,
    /// Index of its entry.
    pub configuration_index: LogIndex,
}

/// The leader's view of another member.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct PeerStatus {
    /// The member.
    pub id: NodeId,
    /// Last index it durably acknowledged in this leadership.
    pub matched: LogIndex,
    /// The next index to send.
    pub next: LogIndex,
    /// How entries are sent to it.
    pub state: PeerState,
    /// Whether it was heard since the last quorum check.
    pub recently_active: bool,
    /// How many damaged entries it reported; 0 if its log is intact.
    pub repairing: u64,
    /// Age of its oldest unfinished sync, as far as known. Far above any real age if it is not fit
    /// to lead.
    pub sync_age_ticks: u32,
    /// Whether its log has no room for further entries, as far as known.
    pub lacks_room: bool,
    /// Its priority, as far as known.
    pub priority: u32,
}

/// The state of a node that lost entries and waits for copies.
///
/// Until it has them it grants no vote, does not stand, and acknowledges nothing. It counts for
/// check-quorum and for reads.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct RepairStatus {
    /// How many entries are damaged.
    pub count: u64,
    /// The oldest damaged entry.
    pub first: LogIndex,
    /// The other voters that have not answered that they never had it. One of them may have it, so
    /// the node waits for them, also for those that are down. Empty if all answered: then a damaged
    /// entry may hide a change of members, and only a leader or a snapshot can decide.
    pub waiting_for: Vec<NodeId>,
}

/// How a leader sends entries to a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum PeerState {
    /// One append at a time, to find where the logs agree.
    Probe,
    /// Many appends in flight.
    Replicate {
        /// How many.
        inflight: usize,
    },
    /// A snapshot is on its way.
    Snapshot {
        /// The last index it includes.
        index: LogIndex,
    },
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        })
    }
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PeerState::Probe => f.write_str("probe"),
            PeerState::Replicate { inflight } => write!(f, "replicate, {inflight} in flight"),
            PeerState::Snapshot { index } => write!(f, "snapshot {index}"),
        }
    }
}

impl fmt::Display for PeerStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} match {} next {} {}",
            self.id, self.matched, self.next, self.state
        )?;
        write_unless_zero(f, "repairing", self.repairing)?;
        if self.lacks_room {
            f.write_str(" without room")?;
        } else {
            write_unless_zero(f, "sync age", self.sync_age_ticks)?;
        }
        write_unless_zero(f, "priority", self.priority)
    }
}

impl fmt::Display for RepairStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "repairing {} from {} on", self.count, self.first)?;
        if !self.waiting_for.is_empty() {
            f.write_str(", waiting for ")?;
            write_spaced(f, &self.waiting_for)?;
        }
        Ok(())
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} of term {}", self.id, self.role, self.term)?;
        if let Some(leader) = self.leader.filter(|leader| *leader != self.id) {
            write!(f, " under {leader}")?;
        }
        write!(
            f,
            ", log {}..={} durable {}",
            self.first, self.last, self.persisted
        )?;
        write!(f, ", commit {} applied {}", self.commit, self.applied)?;
        match &self.repair {
            None => Ok(()),
            Some(repair) => write!(f, ", {repair}"),
        }
    }
}
