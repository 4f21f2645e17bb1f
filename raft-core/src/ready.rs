//! The output batch and the order in which it must be carried out.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use bytes::Bytes;

use crate::{
    Entry, Envelope, Event, HardState, LogIndex, NodeId, PersistId, ReadId, RepairAsk, SnapshotMeta,
};

/// Everything that a node asks its driver to do. Taken with [`Node::ready`](crate::Node::ready).
///
/// What must keep its order, and what may run in parallel:
///
/// 1. [`persist`](Ready::persist) parts are executed strictly one after the other, in the order in
///    which they were handed out. When one is on disk, the driver calls
///    [`Node::on_persisted`](crate::Node::on_persisted). More parts may be taken and queued before
///    the first is done. One exception: while a part waits for room, the repaired entries in it and
///    in the parts behind it, up to the first part with a snapshot, may be written and reported
///    with [`Node::on_repaired`](crate::Node::on_repaired).
/// 2. [`messages`](Ready::messages) may leave at once, even before the persist part is begun.
/// 3. [`messages_after_sync`](Ready::messages_after_sync) promise durable state. They leave only
///    after the part [`after_sync`](Ready::after_sync) is on disk. After a restart of the process
///    they must not be sent any more.
/// 4. [`committed`](Ready::committed) entries are applied in order and reported with
///    [`Node::on_applied`](crate::Node::on_applied). They need not wait for the persist part,
///    because a quorum holds them. A snapshot in the persist part replaces the state machine;
///    entries after it are handed out only once the part is reported done.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Ready {
    /// Write and sync this, then call `on_persisted` with its id.
    pub persist: Option<Persist>,
    /// Messages that may leave now.
    pub messages: Vec<Envelope>,
    /// Messages that may leave once `after_sync` is on disk.
    pub messages_after_sync: Vec<Envelope>,
    /// The newest persist part handed out so far, including the one in this batch.
    pub after_sync: PersistId,
    /// Apply in order, then call `on_applied` with the last index.
    pub committed: Vec<Entry>,
    /// Reads that may be served as soon as the given index is applied.
    pub read_states: Vec<ReadState>,
    /// Reads that will not be answered.
    pub read_failures: Vec<ReadId>,
    /// Requests for entries that the storage did not have in memory.
    pub fetches: Vec<Fetch>,
    /// For logs, metrics and timelines.
    pub events: Vec<Event>,
}

impl Ready {
    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.persist.is_none()
            && self.messages.is_empty()
            && self.messages_after_sync.is_empty()
            && self.committed.is_empty()
            && self.read_states.is_empty()
            && self.read_failures.is_empty()
            && self.fetches.is_empty()
            && self.events.is_empty()
    }

    /// Drops everything that is left, and keeps the memory.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.events.clear(); // Callers only read them, so there mostly are some.
        // Mostly the caller took everything else.
        if self.is_empty() {
            return;
        }
        self.persist = None;
        self.messages.clear();
        self.messages_after_sync.clear();
        self.committed.clear();
        self.read_states.clear();
        self.read_failures.clear();
        self.fetches.clear();
    }
}

/// The state that must reach the disk.
///
/// Write it in this order: term and vote, the snapshot, the repaired entries, the new entries. They
/// may share one sync.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Persist {
    /// The id of this part.
    pub id: PersistId,
    /// New term and vote.
    pub hard_state: Option<HardState>,
    /// Install this snapshot. Its data was staged before the driver stepped the message. It
    /// replaces the state machine and the whole log, which is empty afterwards, unless
    /// `snapshot_keeps_log` is true. (For a snapshot that agrees with an intact log nothing needs
    /// to be installed: the core commits up to it.)
    pub snapshot: Option<Box<SnapshotMeta>>,
    /// The snapshot replaces damaged entries only. It replaces the state machine, and the log is
    /// purged up to its index. The entries after it must stay on disk all the time.
    pub snapshot_keeps_log: bool,
    /// Write copies in place of these damaged entries, and leave the entries around them as they
    /// are. Skip entries that were purged meanwhile.
    pub repaired: Vec<Entry>,
    /// Consecutive entries. If the first index is not above the stored last index, the stored
    /// entries from there on are truncated first.
    pub entries: Vec<Entry>,
}

/// A read that may be served once `index` is applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadState {
    /// The read.
    pub id: ReadId,
    /// What must be applied before it is served.
    pub index: LogIndex,
}

/// A request for entries that are not in memory. The driver answers it with
/// [`Node::on_fetched`](crate::Node::on_fetched) or
/// [`Node::on_fetch_failed`](crate::Node::on_fetch_failed).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fetch {
    /// Who needs them.
    pub purpose: FetchPurpose,
    /// The entries; a non-empty prefix is enough.
    pub range: Range<LogIndex>,
    /// Maximum bytes of useful entries.
    pub max_bytes: u64,
}

/// What fetched entries are for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FetchPurpose {
    /// The leader sends them to this follower.
    Peer(NodeId),
    /// They go to this node, which requested copies of entries that it lost.
    Repair(NodeId, RepairAsk),
    /// They are committed and go to the state machine.
    Apply,
}

/// One command for the log.
///
/// ```
/// # use raft_core::*;
/// # fn example(node: &mut Node<MemoryStorage>) {
/// let batch = ["set x 1", "set y 2"].map(Proposal::new);
/// let last = node.propose(batch);
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal {
    /// The command. The core does not interpret it.
    pub payload: Bytes,
    /// Checksum of the payload, stored and sent with it; 0 for an empty payload. The core only
    /// carries it, so a caller that needs none uses [`Proposal::new`].
    pub checksum: u32,
}

/// How the transfer of a snapshot ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotOutcome {
    /// The receiver has the data; it may not have installed it yet.
    Delivered,
    /// The receiver does not have the data. The core tries again when it hears the follower.
    Failed,
}

impl Proposal {
    /// A proposal without a checksum, for a log and a transport that protect the bytes themselves.
    ///
    /// ```
    /// let proposal = raft_core::Proposal::new("set x 1");
    /// assert_eq!(proposal.payload, "set x 1");
    /// ```
    pub fn new(payload: impl Into<Bytes>) -> Proposal {
        Proposal {
            payload: payload.into(),
            checksum: 0,
        }
    }
}

impl fmt::Display for Persist {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        if let Some(hard_state) = self.hard_state {
            write!(f, " {hard_state}")?;
        }
        if let Some(snapshot) = &self.snapshot {
            write!(f, " {snapshot}")?;
            f.write_str(if self.snapshot_keeps_log {
                " before its log"
            } else {
                ""
            })?;
        }
        if !self.repaired.is_empty() {
            f.write_str(" repaired [")?;
            crate::types::write_spaced(f, &self.repaired)?;
            f.write_str("]")?;
        }
        if !self.entries.is_empty() {
            f.write_str(" [")?;
            crate::types::write_spaced(f, &self.entries)?;
            f.write_str("]")?;
        }
        Ok(())
    }
}

impl fmt::Display for ReadState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.id, self.index)
    }
}

impl fmt::Display for Fetch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.purpose {
            FetchPurpose::Peer(peer) => {
                write!(f, "{}..{} for {peer}", self.range.start, self.range.end)
            }
            FetchPurpose::Repair(peer, _) => write!(
                f,
                "{}..{} to repair {peer}",
                self.range.start, self.range.end
            ),
            FetchPurpose::Apply => write!(f, "{}..{} to apply", self.range.start, self.range.end),
        }
    }
}
