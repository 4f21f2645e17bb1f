//! One thing that happened in a node.

use std::fmt;

use kvd_api::wording::counted;
use serde::{Deserialize, Serialize};

use crate::window::Presence;
use crate::words::list;

/// One thing that happened in a node: a line of its event file.
///
/// A record is one JSON object. Programs ignore fields and events that they do not know, so records
/// of older and newer releases can be read together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Record {
    /// Number of the record on its node. It grows by one with each, also through restarts.
    pub n: u64,
    /// Microseconds since 1970 by the clock of the node.
    pub t: u64,
    /// Name of the node.
    pub node: String,
    /// How often the node had started by then.
    pub boot: u64,
    /// What happened.
    #[serde(flatten)]
    pub event: Event,
}

/// The part of a node in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether others would vote for it.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads.
    Leader,
    /// A role that this program does not know.
    #[serde(other)]
    Unknown,
}

/// Why a role changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reason {
    /// No leader was heard for an election timeout.
    ElectionTimeout,
    /// An administrator or a stopping leader handed over.
    Transfer,
    /// A quorum would vote for the node.
    PreVoteWon,
    /// A quorum voted for the node.
    ElectionWon,
    /// A quorum refused.
    ElectionLost,
    /// A message of a higher term arrived.
    HigherTerm,
    /// The leader of the term was heard.
    LeaderHeard,
    /// The leader heard no quorum for an election timeout.
    QuorumLost,
    /// The leader was removed from the cluster.
    Removed,
    /// Entries of its log are damaged.
    Damaged,
    /// Its disk is too slow.
    SlowDisk,
    /// Its state has diverged, or its log has no free space.
    Unfit,
    /// A reason that this program does not know.
    #[serde(other)]
    Unknown,
}

/// Why a node should not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Unfitness {
    /// An administrator drained it.
    Drained,
    /// Its log has no free space.
    FullDisk,
    /// Its state differs from that of the majority.
    Diverged,
    /// A reason that this program does not know.
    #[serde(other)]
    Unknown,
}

/// What happened. Members are called by their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "event", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Event {
    /// The node has recovered its log and serves.
    Started {
        /// Version of the program.
        version: String,
        /// Last entry of its log.
        last: u64,
    },
    /// The node has started for the first time since `kvd recover` made it the only member.
    Recovered,
    /// The node stops in good order.
    Stopping,
    /// The role changed, or the term within a role.
    Role {
        /// Before.
        from: Role,
        /// After.
        to: Role,
        /// The term after.
        term: u64,
        /// Why.
        why: Reason,
        /// The member whose message was the reason.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<String>,
    },
    /// The node knows another leader, or none.
    Leader {
        /// The term.
        term: u64,
        /// The leader.
        leader: Option<String>,
    },
    /// The node asks whether others would vote for it.
    PreVotesAsked {
        /// The term that would be.
        term: u64,
    },
    /// The node asks for votes.
    VotesAsked {
        /// The term.
        term: u64,
    },
    /// The node would vote for another.
    PreVoteGranted {
        /// The term that would be.
        term: u64,
        /// Who asked.
        to: String,
    },
    /// The node voted for another.
    VoteGranted {
        /// The term.
        term: u64,
        /// The candidate.
        to: String,
    },
    /// The node refused its vote or pre-vote.
    VoteRefused {
        /// The term.
        term: u64,
        /// The candidate.
        to: String,
        /// Why, for people.
        why: String,
    },
    /// Entries were appended to the log. Those of a tenth of a second make one record.
    Appended {
        /// The first.
        first: u64,
        /// The last.
        last: u64,
        /// The term in which they arrived.
        term: u64,
    },
    /// Entries are known to be committed. Those of a tenth of a second make one record.
    Committed {
        /// The commit index.
        index: u64,
    },
    /// Entries of an earlier leader were replaced.
    Truncated {
        /// The first that is gone.
        from: u64,
    },
    /// A configuration is in force.
    Members {
        /// The entry that brought it.
        index: u64,
        /// Who votes.
        voters: Vec<String>,
        /// Who only receives the log.
        learners: Vec<String>,
    },
    /// A snapshot of this node is complete.
    SnapshotWritten {
        /// The last entry in it.
        index: u64,
        /// How long it took.
        ms: u64,
    },
    /// A snapshot is sent to another member.
    SnapshotSent {
        /// The receiver.
        to: String,
        /// The last entry in it.
        index: u64,
    },
    /// A snapshot of another member has replaced the log.
    SnapshotInstalled {
        /// The last entry in it.
        index: u64,
    },
    /// The leader hands over.
    TransferStarted {
        /// The member that is to lead.
        to: String,
    },
    /// The leader goes on, because the other did not take over.
    TransferAborted {
        /// The member that was to lead.
        to: String,
    },
    /// A write to the log took long.
    SlowSync {
        /// How long.
        ms: u64,
    },
    /// A leader's disk has not finished a write for an election timeout.
    SlowDisk {
        /// For how long.
        ms: u64,
    },
    /// There is a link to another member.
    LinkUp {
        /// The other.
        peer: String,
    },
    /// The link to another member is lost.
    LinkDown {
        /// The other.
        peer: String,
    },
    /// Another member closed its link because it stops in good order.
    PeerStopped {
        /// The other.
        peer: String,
    },
    /// The node runs again. It was paused, or got no processor time.
    Paused {
        /// For how long it did not run.
        ms: u64,
    },
    /// A follower gives up a leader that has fallen silent.
    LeaderUnheard {
        /// The term of that leader.
        term: u64,
        /// The leader.
        leader: String,
        /// Time since its last message.
        ms: u64,
    },
    /// A leader has not heard a majority for half an election timeout.
    MajorityUnheard {
        /// The voters that are silent.
        peers: Vec<String>,
        /// Time since a majority was heard.
        ms: u64,
    },
    /// The leader hears a majority again.
    MajorityHeard,
    /// The leader looks for a successor, because it should not lead.
    Unfit {
        /// Why.
        why: Unfitness,
    },
    /// A sign of life, twice a minute. It tells who leads while nothing happens.
    Alive {
        /// The term.
        term: u64,
        /// The leader that the node knows, which may be itself.
        leader: Option<String>,
        /// For how long it has known this leader, or none.
        ms: u64,
    },
    /// What a reader asked for, and how it found the node. Nodes do not record this;
    /// [`Story::within`](crate::Story::within) adds it.
    Asked {
        /// Start of the window, in microseconds since 1970.
        from_us: i64,
        /// Its end.
        to_us: i64,
        /// The state of the node when it was asked.
        presence: Presence,
    },
    /// Where the writes of about a second spent their time, on the leader.
    Writes {
        /// Answered writes.
        count: u64,
        /// Times of the slowest of them.
        slowest: Stages,
        /// Times of all of them together.
        sum: Stages,
    },
    /// A message to another member. Nodes do not record messages, the simulator does.
    Sent {
        /// The receiver.
        to: String,
        /// The message, for people.
        text: String,
    },
    /// Something else, as a sentence.
    Note {
        /// The sentence.
        text: String,
    },
    /// An event that this program does not know.
    #[serde(other)]
    Unknown,
}

/// Where a write spent its time on the leader, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Stages {
    /// From its arrival until it was proposed.
    pub queue: u64,
    /// Until the leader's own log had it on the disk.
    pub log: u64,
    /// From then until a quorum had it: network and disks of the followers.
    pub quorum: u64,
    /// Until it was applied and answered.
    pub apply: u64,
}

impl Stages {
    /// The whole time.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.queue + self.log + self.quorum + self.apply
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
            Role::Unknown => "unknown role",
        })
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::ElectionTimeout => "election timeout",
            Reason::Transfer => "takes over",
            Reason::PreVoteWon => "won the pre-vote",
            Reason::ElectionWon => "elected",
            Reason::ElectionLost => "lost the election",
            Reason::HigherTerm => "higher term from",
            Reason::LeaderHeard => "heard the leader",
            Reason::QuorumLost => "lost the majority",
            Reason::Removed => "removed from the cluster",
            Reason::Damaged => "its log is damaged",
            Reason::SlowDisk => "its disk is too slow",
            Reason::Unfit => "not fit to lead",
            Reason::Unknown => "unknown reason",
        })
    }
}

impl fmt::Display for Unfitness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unfitness::Drained => "it is drained",
            Unfitness::FullDisk => "its disk is full",
            Unfitness::Diverged => "its state has diverged",
            Unfitness::Unknown => "unknown reason",
        })
    }
}

impl Event {
    /// The other member in this event, if an arrow to that member helps the reader.
    #[must_use]
    pub fn toward(&self) -> Option<&str> {
        match self {
            Event::PreVoteGranted { to, .. }
            | Event::VoteGranted { to, .. }
            | Event::VoteRefused { to, .. }
            | Event::SnapshotSent { to, .. }
            | Event::TransferStarted { to }
            | Event::Sent { to, .. } => Some(to),
            Event::Started { .. }
            | Event::Recovered
            | Event::Stopping
            | Event::Role { .. }
            | Event::Leader { .. }
            | Event::PreVotesAsked { .. }
            | Event::VotesAsked { .. }
            | Event::Appended { .. }
            | Event::Committed { .. }
            | Event::Truncated { .. }
            | Event::Members { .. }
            | Event::SnapshotWritten { .. }
            | Event::SnapshotInstalled { .. }
            | Event::TransferAborted { .. }
            | Event::SlowSync { .. }
            | Event::SlowDisk { .. }
            | Event::LinkUp { .. }
            | Event::LinkDown { .. }
            | Event::PeerStopped { .. }
            | Event::Paused { .. }
            | Event::LeaderUnheard { .. }
            | Event::MajorityUnheard { .. }
            | Event::MajorityHeard
            | Event::Unfit { .. }
            | Event::Alive { .. }
            | Event::Asked { .. }
            | Event::Writes { .. }
            | Event::Note { .. }
            | Event::Unknown => None,
        }
    }

    /// Whether this event is routine in a healthy cluster.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        let is_of_writes = matches!(
            self,
            Event::Appended { .. } | Event::Committed { .. } | Event::Writes { .. }
        );
        is_of_writes || self.is_state()
    }

    /// Whether this event reports the state of a node instead of a change.
    pub(crate) fn is_state(&self) -> bool {
        matches!(self, Event::Alive { .. } | Event::Asked { .. })
    }
}

/// The event in a few words.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |names: &[String]| names.join(" ");
        match self {
            Event::Started { version, last } => {
                write!(f, "started, kvd {version}, log up to {last}")
            }
            Event::Recovered => f.write_str("is the only member after a recovery"),
            Event::Stopping => f.write_str("stops"),
            Event::Role {
                to, term, why, by, ..
            } => {
                if *to == Role::Leader {
                    return write!(f, "leader, term {term}: {why}");
                }
                write!(f, "{why}")?;
                by.iter().try_for_each(|by| write!(f, " {by}"))?;
                write!(f, ", term {term}")
            }
            Event::Leader {
                term,
                leader: Some(leader),
            } => write!(f, "follows {leader}, term {term}"),
            Event::Leader { term, leader: None } => write!(f, "knows no leader, term {term}"),
            Event::PreVotesAsked { term } => write!(f, "asks for pre-votes, term {term}"),
            Event::VotesAsked { term } => write!(f, "asks for votes, term {term}"),
            Event::PreVoteGranted { term, to } => write!(f, "pre-vote for {to}, term {term}"),
            Event::VoteGranted { term, to } => write!(f, "vote for {to}, term {term}"),
            Event::VoteRefused { term, to, why } => write!(f, "refuses {to}, term {term}: {why}"),
            Event::Appended { first, last, .. } if first == last => write!(f, "append {first}"),
            Event::Appended { first, last, .. } => write!(f, "append {first}..{last}"),
            Event::Committed { index } => write!(f, "commit {index}"),
            Event::Truncated { from } => write!(f, "replaces entries from {from}"),
            Event::Members {
                voters, learners, ..
            } => {
                write!(f, "members: {}", names(voters))?;
                if learners.is_empty() {
                    Ok(())
                } else {
                    write!(f, "; learners: {}", names(learners))
                }
            }
            Event::SnapshotWritten { index, ms } => write!(f, "snapshot {index} in {ms} ms"),
            Event::SnapshotSent { to, index } => write!(f, "sends snapshot {index} to {to}"),
            Event::SnapshotInstalled { index } => write!(f, "installs snapshot {index}"),
            Event::TransferStarted { to } => write!(f, "hands over to {to}"),
            Event::TransferAborted { to } => write!(f, "{to} did not take over"),
            Event::SlowSync { ms } => write!(f, "sync took {ms} ms"),
            Event::SlowDisk { ms } => write!(f, "disk has not answered for {ms} ms"),
            Event::LinkUp { peer } => write!(f, "linked to {peer}"),
            Event::LinkDown { peer } => write!(f, "lost the link to {peer}"),
            Event::PeerStopped { peer } => write!(f, "{peer} says that it stops"),
            Event::Paused { ms } => write!(f, "did not run for {ms} ms"),
            Event::LeaderUnheard { leader, ms, .. } => {
                write!(f, "has not heard {leader} for {ms} ms")
            }
            Event::MajorityUnheard { peers, ms } => {
                write!(f, "has not heard {} for {ms} ms", list(peers, "and"))
            }
            Event::MajorityHeard => f.write_str("hears a majority again"),
            Event::Unfit { why } => write!(f, "should not lead: {why}"),
            Event::Alive { term, leader, .. } => {
                let leader = leader.as_deref().unwrap_or("nobody");
                write!(f, "runs; {leader} leads term {term}")
            }
            Event::Asked { .. } => f.write_str("was asked for its records"),
            Event::Writes {
                count: writes,
                slowest,
                ..
            } => {
                let ms = slowest.total() / 1_000;
                write!(f, "{}, the slowest {ms} ms", counted(*writes, "write"))
            }
            Event::Note { text } | Event::Sent { text, .. } => f.write_str(text),
            Event::Unknown => f.write_str("an event of a newer release"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(event: Event) -> Record {
        Record {
            n: 7,
            t: 1_797_000_000_000_000,
            node: "n1".into(),
            boot: 2,
            event,
        }
    }

    /// Files and answers of 0.2 look like this.
    #[test]
    fn records_keep_their_form() {
        let vote = record(Event::VoteGranted {
            term: 3,
            to: "n2".into(),
        });
        let role = record(Event::Role {
            from: Role::Follower,
            to: Role::PreCandidate,
            term: 2,
            why: Reason::ElectionTimeout,
            by: None,
        });
        let front = r#"{"n":7,"t":1797000000000000,"node":"n1","boot":2,"event":"#;
        for (record, rest) in [
            (vote, r#""vote_granted","term":3,"to":"n2"}"#),
            (
                role,
                r#""role","from":"follower","to":"pre_candidate","term":2,"why":"election_timeout"}"#,
            ),
            (record(Event::Stopping), r#""stopping"}"#),
        ] {
            let text = format!("{front}{rest}");
            assert_eq!(serde_json::to_string(&record).unwrap(), text);
            assert_eq!(serde_json::from_str::<Record>(&text).unwrap(), record);
        }
    }

    #[test]
    fn events_and_fields_of_newer_releases_are_read() {
        let newer = r#"{"n":1,"t":2,"node":"n1","boot":1,"event":"teleported","to":"n9","x":1}"#;
        let read: Record = serde_json::from_str(newer).unwrap();
        assert_eq!(read.event, Event::Unknown);
        let more = r#"{"n":1,"t":2,"node":"n1","boot":1,"event":"committed","index":5,"x":1}"#;
        let read: Record = serde_json::from_str(more).unwrap();
        assert_eq!(read.event, Event::Committed { index: 5 });
    }
}
