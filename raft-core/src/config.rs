//! Options of a node. Each has its unit in its name.

use crate::{ConfigError, NodeId};

/// Options of a node.
///
/// [`Config::new`] sets the defaults; [`Node::new`](crate::Node::new) checks the values.
///
/// ```
/// # use raft_core::*;
/// let mut config = Config::new(NodeId(1), 7);
/// config.lease_reads = true;
/// config.check()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The id of this node. Not 0.
    pub id: NodeId,
    /// Seed of all random choices of this node: the jitter of its election timeouts and the ids of
    /// its read and repair requests. Choose another seed at each start of a real node, or it could
    /// take an answer meant for its previous incarnation for a new one.
    pub seed: u64,
    /// A follower that hears no leader for this long, and up to twice this long by chance,
    /// campaigns. Also how long a leader may go without hearing a quorum.
    pub election_timeout_ticks: u32,
    /// How often a leader sends heartbeats. Set it well below the election timeout, or one lost
    /// message costs the leadership.
    pub heartbeat_ticks: u32,
    /// Before a node raises its term, it asks whether it could win the election. So a node that was
    /// cut off does not depose a working leader when it returns (thesis 9.6).
    pub pre_vote: bool,
    /// A leader steps down when it does not hear a quorum, and a node that hears a leader refuses
    /// its vote to others (thesis 6.2).
    pub check_quorum: bool,
    /// The priority of this node as leader; a node with a higher one is preferred. Use it for nodes
    /// with better machines or nearer to the clients.
    ///
    /// The preferred node does not always lead. A voter refuses a candidate of lower priority than
    /// its own whose log is no better, as long as it may stand itself and for at most three
    /// election timeouts without a leader. A leader that hands over without a named target chooses
    /// the highest priority among voters that are equally fit. But voters of equal priority may
    /// have a quorum without the preferred node, and a leader is not deposed because a better one
    /// comes back: call [`transfer_leader`](crate::Node::transfer_leader) for that.
    pub priority: u32,
    /// A leader that a quorum answered lately serves reads at its commit index at once, instead of
    /// asking the quorum again for each round of reads (thesis 6.4.1). This needs check-quorum and
    /// must be on at **all** nodes or at none: a node without it would vote for another candidate
    /// while a leader relies on its lease.
    ///
    /// Reads, and only reads, then depend on clocks. The assumptions:
    ///
    /// * No node's clock runs more than a tenth faster than another's.
    /// * The driver calls `tick` before anything else: at each call to a node it was ticked as
    ///   often as its clock says, or once less. A node that was stopped for a while catches up with
    ///   its ticks before it handles messages and reads. Otherwise a leader would believe in a
    ///   lease that is over, and a follower that caught up after it had answered an old heartbeat
    ///   would believe that it has kept its promise for long enough.
    ///
    /// A node does not vote or stand within the first election timeout after its start: it does not
    /// know which heartbeats it answered before. Election timeouts below 5 ticks leave no time for
    /// leases, and with longer timeouts a greater part of them is lease.
    pub lease_reads: bool,
    /// Maximum bytes of entries in one append; a single larger entry is sent alone.
    pub max_append_bytes: u64,
    /// Maximum number of appends in flight to one follower.
    pub max_inflight_appends: usize,
    /// Maximum bytes of entries in flight to one follower.
    pub max_inflight_bytes: u64,
    /// Maximum bytes of payloads that a leader proposes ahead of the commit index; beyond it
    /// proposals are refused.
    pub max_uncommitted_bytes: u64,
    /// Maximum bytes of committed entries that are handed out and not yet applied; a single larger
    /// entry is handed out alone.
    pub max_apply_bytes: u64,
    /// Maximum number of reads that wait for an answer; beyond it reads are refused.
    pub max_pending_reads: usize,
}

impl Config {
    /// The defaults: an election timeout of 10 ticks and a heartbeat at each tick, pre-vote and
    /// check-quorum on, lease reads off, priority 0, appends of at most 1 MiB with 256 of them or 4
    /// MiB in flight, 64 MiB uncommitted, 4 MiB handed out for applying.
    ///
    /// ```
    /// # use raft_core::*;
    /// let seed = 0x5eed; // Another one on each node, so that their timeouts differ.
    /// assert!(Config::new(NodeId(1), seed).check().is_ok());
    /// ```
    pub fn new(id: NodeId, seed: u64) -> Config {
        Config {
            id,
            seed,
            election_timeout_ticks: 10,
            heartbeat_ticks: 1,
            pre_vote: true,
            check_quorum: true,
            priority: 0,
            lease_reads: false,
            max_append_bytes: 1 << 20,
            max_inflight_appends: 256,
            max_inflight_bytes: 4 << 20,
            max_uncommitted_bytes: 64 << 20,
            max_apply_bytes: 4 << 20,
            max_pending_reads: 65_536,
        }
    }

    /// Refuses options that cannot work.
    ///
    /// # Errors
    /// The first option that is wrong.
    pub fn check(&self) -> Result<(), ConfigError> {
        let (election, heartbeat) = (self.election_timeout_ticks, self.heartbeat_ticks);
        if self.id == NodeId(0) {
            return Err(ConfigError::NodeIdZero);
        }
        if heartbeat == 0 || election <= heartbeat || election > ELECTION_TIMEOUT_TICKS_MAX {
            return Err(ConfigError::Timeouts {
                election,
                heartbeat,
            });
        }
        if self.lease_reads && !self.check_quorum {
            return Err(ConfigError::LeaseWithoutCheckQuorum);
        }
        let limits = [
            ("max_append_bytes", self.max_append_bytes),
            ("max_inflight_appends", self.max_inflight_appends as u64),
            ("max_inflight_bytes", self.max_inflight_bytes),
            ("max_uncommitted_bytes", self.max_uncommitted_bytes),
            ("max_apply_bytes", self.max_apply_bytes),
            ("max_pending_reads", self.max_pending_reads as u64),
        ];
        match limits.into_iter().find(|(_, limit)| *limit == 0) {
            Some((option, _)) => Err(ConfigError::ZeroLimit { option }),
            None => Ok(()),
        }
    }
}

/// Far above any useful value; twice as many ticks still fit into the counter.
const ELECTION_TIMEOUT_TICKS_MAX: u32 = 1_000_000_000;
