//! Watchers check the safety properties of Raft and kvd while a cluster runs, one property each.
//!
//! Their only input is the events of the nodes ([`NodeEvent`]). They know nothing about the
//! network, the disks or the simulator, so they work with any cluster that reports these events.
//!
//! | watcher | property |
//! |---|---|
//! | [`OneLeader`] | at most one leader in a term |
//! | [`LogMatching`] | entries with the same index and term are equal on all nodes, and so are all entries before them |
//! | [`LeaderCompleteness`] | a new leader holds every committed entry |
//! | [`Agreement`] | all nodes commit the same entries, and the commit index of a process never falls |
//! | [`QuorumDurable`] | an entry is durable on a quorum when it is committed |
//! | [`Votes`] | no node votes for two candidates in a term, even if it restarts |
//! | [`DurableFirst`] | a node sends a vote or an acknowledgement only after its disk has it |
//! | [`NothingLost`] | a restart loses no durable data |
//! | [`SameState`] | the state after entry i equals that of a replay of all entries up to i |
//! | [`Bounds`] | the log does not exceed its size limit |

mod agreement;
mod bounds;
mod durable_first;
mod leader_completeness;
mod log_matching;
mod logs;
mod nothing_lost;
mod one_leader;
mod quorum_durable;
mod same_state;
mod votes;

use std::fmt;

use raft_core::{
    Configuration, Entry, EntryId, Envelope, Event, HardState, LogIndex, NodeId, Persist,
    PersistId, Role, Term,
};

pub use self::agreement::Agreement;
pub use self::bounds::Bounds;
pub use self::durable_first::DurableFirst;
pub use self::leader_completeness::LeaderCompleteness;
pub use self::log_matching::LogMatching;
pub use self::logs::{Copied, Log, Logs};
pub use self::nothing_lost::NothingLost;
pub use self::one_leader::OneLeader;
pub use self::quorum_durable::QuorumDurable;
pub use self::same_state::{Replay, SameState};
pub use self::votes::Votes;

/// An event of a node. Events must be reported in their order.
#[derive(Clone, Copy, Debug)]
pub enum NodeEvent<'a> {
    /// The node has started, with this log on its disk.
    Started {
        /// Term and vote.
        hard_state: HardState,
        /// The entry before the first one.
        floor: EntryId,
        /// All entries after the floor.
        entries: &'a [Entry],
    },
    /// The node gave this to its log for writing.
    Submitted(&'a Persist),
    /// Everything up to this write is durable.
    Durable(PersistId),
    /// The node sends a message.
    Sends(&'a Envelope),
    /// The Raft core reports an event.
    CoreEvent(&'a Event),
    /// The node has finished a turn, and is in this state.
    TurnEnded(State<'a>),
    /// Size of its log on the disk, and the limit, in bytes.
    LogBytes(u64, u64),
}

/// The state of a node after a turn.
#[derive(Clone, Copy, Debug)]
pub struct State<'a> {
    /// Its term.
    pub term: Term,
    /// Its role.
    pub role: Role,
    /// Its commit index.
    pub commit: LogIndex,
    /// The last entry that its state machine has applied.
    pub applied: LogIndex,
    /// Hash of the state machine.
    pub hash: u64,
    /// The configuration in force.
    pub configuration: &'a Configuration,
}

/// The violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the rule, the same for all violations of one kind.
    pub rule: &'static str,
    /// The details.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.text)
    }
}

impl std::error::Error for Violation {}

/// Checks one rule.
pub trait Watcher {
    /// Name of the rule.
    const RULE: &'static str;

    /// Checks an event of a node. `logs` holds the logs of all nodes.
    ///
    /// # Errors
    /// The details of the violation.
    fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>, logs: &Logs) -> Result<(), String>;
}

/// All watchers together.
#[derive(Debug, Default)]
pub struct Watchers<R> {
    logs: Logs,
    one_leader: OneLeader,
    log_matching: LogMatching,
    leader_completeness: LeaderCompleteness,
    agreement: Agreement,
    quorum_durable: QuorumDurable,
    votes: Votes,
    durable_first: DurableFirst,
    nothing_lost: NothingLost,
    same_state: SameState<R>,
    bounds: Bounds,
}

fn check<W: Watcher>(
    watcher: &mut W,
    node: NodeId,
    event: &NodeEvent<'_>,
    logs: &Logs,
) -> Result<(), Violation> {
    watcher
        .observe(node, event, logs)
        .map_err(|text| Violation {
            rule: W::RULE,
            text: format!("{node}: {text}"),
        })
}

impl<R: Replay> Watchers<R> {
    /// Watchers for a new cluster. `replay` is the state machine before the first entry.
    pub fn new(replay: R) -> Watchers<R> {
        Watchers {
            logs: Logs::default(),
            one_leader: OneLeader::default(),
            log_matching: LogMatching::default(),
            leader_completeness: LeaderCompleteness::default(),
            agreement: Agreement::default(),
            quorum_durable: QuorumDurable::default(),
            votes: Votes::default(),
            durable_first: DurableFirst,
            nothing_lost: NothingLost,
            same_state: SameState::new(replay),
            bounds: Bounds,
        }
    }

    /// Checks an event of a node with all watchers.
    ///
    /// # Errors
    /// The first violation.
    pub fn observe(&mut self, node: NodeId, event: &NodeEvent<'_>) -> Result<(), Violation> {
        check(&mut self.nothing_lost, node, event, &self.logs)?;
        self.logs.observe(node, event);
        let logs = &self.logs;
        check(&mut self.one_leader, node, event, logs)?;
        check(&mut self.log_matching, node, event, logs)?;
        // These two run before `logs` records the new commit index.
        check(&mut self.quorum_durable, node, event, logs)?;
        check(&mut self.agreement, node, event, logs)?;
        self.logs.note_commit(node, event);
        let logs = &self.logs;
        check(&mut self.leader_completeness, node, event, logs)?;
        check(&mut self.votes, node, event, logs)?;
        check(&mut self.durable_first, node, event, logs)?;
        check(&mut self.same_state, node, event, logs)?;
        check(&mut self.bounds, node, event, logs)
    }

    /// Records that the disk of a node was copied.
    pub fn copy(&self, node: NodeId) -> Copied {
        self.logs.copy(node)
    }

    /// Records that the disk of a stopped node was replaced by a copy or an empty disk. Data that
    /// is missing there does not count as a violation; everything else is still checked.
    pub fn replace_disk(&mut self, node: NodeId, copied: Copied) {
        self.logs.replace_disk(node, copied);
    }

    /// The logs of all nodes.
    pub fn logs(&self) -> &Logs {
        &self.logs
    }

    /// The state after a replay of all committed entries.
    pub fn replayed(&self) -> &R {
        self.same_state.replayed()
    }
}
