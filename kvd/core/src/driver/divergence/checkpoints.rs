//! Replicas compare their state at checkpoints of the log, to find one that has diverged.
//!
//! ```text
//!  every voter, after a checkpoint:    hash of its state --> StateHash --> leader
//!  leader, once a majority reported:   Command::StateHash --> the log --> every replica compares
//!  a replica that differs:             quarantine, see quarantine.rs
//! ```
//!
//! A minority proves nothing: n1 and n2 of five that agree may be the two that are wrong. So the
//! leader proposes a hash only if a majority of the voters reported it, in each half of a joint
//! configuration. Without a majority there is an alarm, and no replica is rebuilt.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kvd_api::command::{Command, HashAt};
use kvd_store::state_hash::STATE_HASH_ALGORITHM;
use raft_core::{Configuration, Envelope, LogIndex, Message, NodeId, SnapshotAsk};

use crate::driver::replica::Replica;
use crate::driver::time::Tick;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::snapshots::Divergence;

/// How many recent checkpoints are kept, both local and reported. The result of a majority normally
/// arrives within two checkpoints.
const KEPT: usize = 8;

/// Election timeouts after which a report is sent again while no majority is known. Reports that
/// differ for this long raise the alarm.
const PATIENCE_TIMEOUTS: u64 = 5;

/// The comparison of states, as this node sees it.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// Entries between two checkpoints.
    every: u64,
    /// Hashes of this node's state at the last checkpoints, oldest first.
    own: VecDeque<HashAt>,
    /// The newest checkpoint at which a majority is known to have had the same state.
    settled: u64,
    /// The newest checkpoint at which this node is known to have agreed with the majority.
    agreed: u64,
    /// The last report that was sent: to which leader, of which checkpoint, at which tick.
    reported: Option<(NodeId, u64, Tick)>,
    /// On a leader: the reports, by checkpoint.
    reports: BTreeMap<u64, Reports>,
    /// On a leader: the newest checkpoint that it has proposed.
    proposed: u64,
    alarm: Option<String>,
}

/// The reports of one checkpoint.
#[derive(Debug)]
struct Reports {
    since: Tick,
    by: BTreeMap<NodeId, HashAt>,
}

impl Checkpoints {
    pub(crate) fn new(every: u64) -> Checkpoints {
        // Each checkpoint adds an entry, so an interval of 1 would loop for ever.
        assert!(every > 1, "the distance of checkpoints is {every}");
        Checkpoints {
            every,
            own: VecDeque::new(),
            settled: 0,
            agreed: 0,
            reported: None,
            reports: BTreeMap::new(),
            proposed: 0,
            alarm: None,
        }
    }

    pub(crate) fn agreed(&self) -> u64 {
        self.agreed
    }

    pub(crate) fn alarm(&self) -> Option<&String> {
        self.alarm.as_ref()
    }

    /// There is a new link to a peer, which may have restarted and forgotten the last report.
    pub(crate) fn handle_peer_up(&mut self, peer: NodeId) {
        self.reported.take_if(|(to, ..)| *to == peer);
    }

    /// Whether this node is known to have had this state, or to have agreed with the majority at a
    /// later checkpoint.
    fn has_agreed(&self, hash: &HashAt) -> bool {
        self.own.contains(hash) || self.agreed > 0 && self.agreed >= hash.index
    }

    /// Forgets this node's hashes, because its state has diverged.
    pub(crate) fn forget(&mut self) {
        self.own.clear();
        self.agreed = 0;
        self.reset_reports();
    }

    fn reset_reports(&mut self) {
        self.reported = None;
        self.reports.clear();
        self.proposed = 0;
        self.alarm = None;
    }

    fn take_report(&mut self, from: NodeId, hash: HashAt, now: Tick) {
        if hash.index <= self.settled {
            return;
        }
        let new = || Reports {
            since: now,
            by: BTreeMap::new(),
        };
        let reports = self.reports.entry(hash.index).or_insert_with(new);
        reports.by.insert(from, hash);
        while self.reports.len() > KEPT {
            self.reports.pop_first();
        }
    }

    /// A majority is known to have had this state.
    fn settle(&mut self, index: u64) {
        self.settled = self.settled.max(index);
        self.reports = self.reports.split_off(&(self.settled + 1));
        self.alarm = None;
    }

    fn own_at(&self, index: u64) -> Option<HashAt> {
        self.own.iter().find(|own| own.index == index).copied()
    }
}

impl Reports {
    /// The hash that a majority of the voters has reported.
    fn majority(&self, configuration: &Configuration) -> Option<HashAt> {
        let hashes: BTreeSet<u64> = self.by.values().map(|report| report.hash).collect();
        let of = |hash: u64| {
            let same = self.by.iter().filter(|(_, report)| report.hash == hash);
            let voters: BTreeSet<NodeId> = same.clone().map(|(id, _)| *id).collect();
            let first = same.map(|(_, report)| *report).next();
            first.filter(|_| configuration.is_quorum(|id| voters.contains(&id)))
        };
        hashes.into_iter().find_map(of)
    }

    fn differ(&self) -> bool {
        let mut hashes = self.by.values().map(|report| report.hash);
        let first = hashes.next();
        hashes.any(|hash| Some(hash) != first)
    }
}

impl Checkpoints {
    /// Remembers the hash of this node's state if the entry at `index`, which was just applied, is
    /// a checkpoint.
    pub(crate) fn note_applied(&mut self, index: u64, replica: &Replica) {
        if !index.is_multiple_of(self.every)
            || replica.is_quarantined
            || replica.store.has_shed_history()
        {
            return;
        }
        let own = HashAt {
            index,
            algorithm: STATE_HASH_ALGORITHM,
            hash: replica.store.state_hash(),
        };
        self.own.push_back(own);
        if self.own.len() > KEPT {
            self.own.pop_front();
        }
        if replica.is_leader() {
            self.take_report(replica.id, own, replica.now);
        }
    }

    /// Compares this node's state with the majority's hash from the entry that was just applied.
    /// Returns the difference if this replica has diverged.
    pub(crate) fn compare(&mut self, agreed: HashAt) -> Option<Divergence> {
        self.settle(agreed.index);
        // No comparison is possible after a start from a later snapshot, or with a hash of another
        // algorithm.
        let own = self.own_at(agreed.index);
        let own = own.filter(|own| own.algorithm == agreed.algorithm)?;
        if own == agreed {
            self.agreed = self.agreed.max(agreed.index);
            return None;
        }
        let own = own.hash;
        Some(Divergence { agreed, own })
    }

    /// Role, term or leader has changed.
    pub(crate) fn leadership_changed(&mut self, replica: &Replica) {
        self.reset_reports();
        if replica.is_leader() && !replica.is_quarantined {
            for own in self.own.clone() {
                self.take_report(replica.id, own, replica.now);
            }
        }
    }

    /// Takes the report of another voter.
    pub(crate) fn handle_report(&mut self, from: NodeId, hash: HashAt, replica: &Replica) {
        let is_checkpoint =
            hash.index.is_multiple_of(self.every) && hash.index <= replica.node.commit_index().0;
        if replica.is_leader() && is_checkpoint && hash.algorithm == STATE_HASH_ALGORITHM {
            self.take_report(from, hash, replica.now);
        }
    }

    /// Sends this node's newest hash to the leader, and repeats that while no majority is known.
    pub(crate) fn report(&mut self, replica: &mut Replica) {
        let Some(own) = self.own.back().copied() else {
            return;
        };
        let Some(leader) = replica.leader.filter(|leader| *leader != replica.id) else {
            return;
        };
        let was_reported = self.reported.is_some_and(|(to, index, at)| {
            let patience = PATIENCE_TIMEOUTS * replica.options.election_timeout_ticks;
            (to, index) == (leader, own.index) && replica.now < at + patience
        });
        if own.index <= self.settled || was_reported || !replica.links.contains(&leader) {
            return;
        }
        self.reported = Some((leader, own.index, replica.now));
        replica.send(leader, PeerMessage::StateHash(own));
    }

    /// A diverged replica asks for a snapshot. It gets one only if this node is known to have
    /// agreed with the majority.
    pub(crate) fn handle_state_ask(
        &self,
        from: NodeId,
        agreed: HashAt,
        covering: LogIndex,
        replica: &mut Replica,
    ) {
        if replica.is_quarantined || !self.has_agreed(&agreed) {
            tracing::debug!(target: "kvd::driver::checkpoints", %from, "no snapshot for it: this node is not known to have agreed");
            return;
        }
        let ask = Envelope {
            from,
            to: replica.id,
            term: replica.node.term(),
            message: Message::SnapshotAsk(SnapshotAsk { covering }),
        };
        if let Err(rejected) = replica.node.step(ask) {
            tracing::debug!(target: "kvd::driver::checkpoints", %from, %rejected, "no snapshot for it");
        }
    }

    /// Proposes the state that a majority has reported; returns whether it did.
    ///
    /// # Errors
    /// The own state differs, so this leader proposes nothing. The next leader gets the reports
    /// again.
    pub(crate) fn propose(&mut self, replica: &mut Replica) -> Result<bool, Divergence> {
        if !replica.is_leader() || replica.is_quarantined || self.reports.is_empty() {
            return Ok(false);
        }
        let configuration = replica.node.configuration();
        let news = self.reports.range(self.proposed + 1..);
        let mut majorities = news.filter_map(|(_, reports)| reports.majority(configuration));
        let Some(agreed) = majorities.next() else {
            return Ok(false);
        };
        if let Some(own) = self.own_at(agreed.index).filter(|own| *own != agreed) {
            let own = own.hash;
            return Err(Divergence { agreed, own });
        }
        if !replica.space.has_room_for_internal() {
            return Ok(false);
        }
        match replica.propose_internal(&Command::StateHash(agreed)) {
            Ok(entry) => {
                tracing::debug!(target: "kvd::driver::checkpoints", %entry, index = agreed.index, "a majority has the same state");
                self.proposed = agreed.index;
                Ok(true)
            }
            // Refused during a transfer, or while too much is uncommitted.
            // The reports are kept.
            Err(_) => Ok(false),
        }
    }

    /// Raises the alarm if the newest reports differ and no state has a majority.
    pub(crate) fn watch_reports(&mut self, replica: &Replica) {
        let mut newest = self.reports.iter().rev();
        let Some((index, reports)) = newest.find(|(_, reports)| reports.differ()) else {
            return;
        };
        let configuration = replica.node.configuration();
        let mut voters = configuration.voters.union(&configuration.voters_outgoing);
        let all_reported = voters.all(|id| reports.by.contains_key(id));
        let patience = PATIENCE_TIMEOUTS * replica.options.election_timeout_ticks;
        let has_waited = reports.since + patience <= replica.now;
        if !(all_reported || has_waited) || reports.majority(configuration).is_some() {
            return;
        }
        let line = |(id, report): (&NodeId, &HashAt)| {
            format!("{} {:016x}", replica.name_of(*id), report.hash)
        };
        let lines: Vec<String> = reports.by.iter().map(line).collect();
        let alarm = format!(
            "no majority of the voters has the same state at entry {index}: {}",
            lines.join(", ")
        );
        if self.alarm.as_ref() != Some(&alarm) {
            tracing::error!(target: "kvd::driver::checkpoints", "{alarm}; no replica is rebuilt");
            self.alarm = Some(alarm);
        }
    }
}
