//! The inputs of the driver.

mod notes;

use std::sync::Arc;

use kvd_api::auth::Principal;
use kvd_api::limits::CommandLimits;
use kvd_api::protocol::{RequestFrame, ResponseFrame};
use kvd_store::view::Freshness;
use raft_core::{Entry, EntryId, Fetch, LogIndex, NodeId};

use super::{ApplyOutcome, ClientId, Facts, StagedSnapshot, WrittenSnapshot};
#[cfg(doc)]
use super::{BackupOrder, Output, TICK_MS, TURN_APPLY_KEYS};
use crate::peers::lineage::{Line, Outsiders};
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_worker::LogReport;

/// An input to the driver.
#[derive(Debug)]
#[non_exhaustive]
pub enum Input {
    /// Due every [`TICK_MS`]. Missed ticks are left out: a burst would look like an election timeout.
    Tick,
    /// A message came from a peer whose certificate says that it is `from`.
    Peer {
        /// The authenticated sender.
        from: NodeId,
        /// The message.
        message: PeerMessage,
    },
    /// A link to a peer is up.
    PeerUp {
        /// The peer.
        peer: NodeId,
        /// How often the peer has started.
        boot_counter: u64,
        /// The newest protocol version that the peer announced in the handshake.
        protocol: u16,
    },
    /// The link to a peer is gone.
    PeerDown {
        /// The peer.
        peer: NodeId,
    },
    /// A client asks for something.
    Request {
        /// Where the answer goes.
        client: ClientId,
        /// The client's identity, from its certificate.
        principal: Arc<Principal>,
        /// The request.
        frame: RequestFrame,
    },
    /// A part of the node asks for the whole state, to answer its clients from it. It gets an
    /// [`Output::View`], or a refusal in an [`Output::Answer`].
    View {
        /// Where the answer goes. Each request needs an id of its own.
        client: ClientId,
        /// How recent the state must be.
        freshness: Freshness,
        /// How long the node may wait for such a state.
        timeout_ms: u32,
    },
    /// The client is gone; its requests need no answers.
    ClientGone(ClientId),
    /// Report of the log.
    Log(LogReport),
    /// An answer to [`Output::Fetch`]. It has no entries if they were purged, or are damaged;
    /// [`Input::Faulty`] reports damage first.
    Fetched {
        /// The request.
        fetch: Fetch,
        /// The entries that were read.
        entries: Option<Vec<Entry>>,
    },
    /// Stored entries turned out to be damaged.
    Faulty(Vec<LogIndex>),
    /// An answer to [`Output::WriteSnapshot`]: the newest snapshot that is durable and verified,
    /// and the oldest one that is kept. `None`: it could not be written.
    SnapshotWritten(Option<WrittenSnapshot>),
    /// A snapshot from the leader is complete, verified and durable in the snapshot directory.
    SnapshotStaged(Box<StagedSnapshot>),
    /// A snapshot from a peer is durable, but does not fit into memory beside the present state. The
    /// answer is [`Output::Vacated`].
    Vacate {
        /// The caller's number for the snapshot.
        ticket: u64,
        /// The last entry that it covers.
        index: LogIndex,
    },
    /// An answer to [`Output::SendSnapshot`].
    SnapshotSent {
        /// The receiver.
        to: NodeId,
        /// Whether the receiver has confirmed all of it.
        outcome: raft_core::SnapshotOutcome,
    },
    /// An answer to [`Output::Quarantine`]: whether the mark is durable.
    Quarantined(bool),
    /// An answer to [`Output::EndQuarantine`]: whether the mark was durably removed.
    QuarantineEnded(bool),
    /// The snapshot of this entry, which was to be sent, is damaged. Comes before the
    /// [`Input::SnapshotSent`] that says so.
    SnapshotDamaged(EntryId),
    /// An answer to [`Output::Scrub`], or to a [`BackupOrder`].
    Answered(ClientId, ResponseFrame),
    /// The caller's measurements of the machine, for `status`.
    Facts(Facts),
    /// A peer refuses this node, because this node was removed from the cluster.
    Removed {
        /// The peer.
        by: NodeId,
    },
    /// Hand leadership over, refuse new work, and then return [`Output::Stopped`].
    Shutdown,
    /// A setting, or a fact about the surroundings.
    Note(Note),
    /// An answer to [`Output::Apply`].
    Applied(Box<ApplyOutcome>),
}

/// A setting, or a fact about the surroundings. Unlike other inputs, a note may also be given while
/// the outputs of a turn are carried out.
#[derive(Debug)]
#[non_exhaustive]
pub enum Note {
    /// Microseconds since the driver was made, by a monotonic clock. Deadlines and leases follow it;
    /// without this note they count ticks.
    ///
    /// Give it before the inputs of a turn, and again after them. A lease that began at an earlier
    /// time than its request would end early.
    Clock(u64),
    /// The time in milliseconds since 1970. It dates changes and ends join tokens. Without this
    /// note, changes have neither author nor time.
    TimeOfDay(u64),
    /// Why a peer cannot be dialled, such as a name that does not resolve; `None` when that is over.
    AddressProblem(NodeId, Option<String>),
    /// An earlier start has applied a change of the rights at this index.
    RightsSeenAt(u64),
    /// The cluster was founded with plain HTTP closed. As its leader, this node writes that into the log.
    FoundedWithHttpClosed,
    /// Whether a member's address is beyond loopback. If nobody has decided about plain HTTP, this
    /// node then closes it as the leader, once all members know version 10.
    BeyondLoopback(bool),
    /// The members that the admission of peers keeps out, for `status`, `health` and refusals.
    Outsiders(Outsiders),
    /// This peer runs on another data directory than the member. All promises of its process are
    /// discarded.
    PeerRefused(NodeId),
    /// A member answers at another address. A leader changes the table of members if that still has
    /// the old one.
    MemberMoved {
        /// The member.
        member: NodeId,
        /// The old address.
        from: String,
        /// The new address.
        to: String,
    },
    /// The line of this node, for clients.
    Line(Option<Line>),
    /// The alarm about another, halted line, for `status`.
    OtherLine(Option<String>),
    /// The alarm about a second cluster with the same secret or CA, for `status` and `health`.
    OtherCluster(Option<String>),
    /// The cluster has a second history. This node takes no part until its next start, for this
    /// reason.
    SecondHistory(String),
    /// Warnings about certificates and listeners, for `health`.
    CertificateWarnings(Vec<String>),
    /// The warning about the memory of this node, for `health`.
    MemoryWarning(Option<String>),
    /// Why the last scheduled backup of this node failed, if it did, for `status` and `health`.
    BackupFailure(Option<String>),
    /// Whether this node takes scheduled backups. Repeat it: the cluster may miss one.
    BackupSchedule(bool),
    /// The log can take space from a reserve. Without this note the driver returns no
    /// [`Output::UseReserve`].
    HasReserve,
    /// How the node behaves. It is given once, at the start.
    Profile(&'static kvd_api::profile::Profile),
    /// All founders have just agreed, and this one campaigns without waiting for a timeout.
    FirstFounder,
    /// The caller has threads for [`Output::Apply`] and [`Output::Discard`]. Without this note the
    /// driver returns neither, and a turn takes as long as its entries need.
    HasHelper {
        /// Keys that the entries of one turn may change or compare, see [`TURN_APPLY_KEYS`].
        turn_keys: u64,
    },
    /// The longest command that this node takes. It must fit into a segment of the log.
    RequestBytesMax(u64),
    /// The memory of this node. Without this note it has no budget.
    Memory {
        /// The most memory that the node may use.
        budget_bytes: u64,
        /// The process uses nearly all of that, whatever the size of the state.
        is_exhausted: bool,
    },
    /// A measurement of the memory in use.
    Usage(super::Usage),
    /// The node has closed its ports, and is about to stop.
    #[doc(hidden)]
    Leaving,
    /// Ends the paged reads that began before this [turnover](super::Driver::turnover).
    EndViews(u64),
    /// The memory is fragmented: all records are to be moved, a few at each tick.
    Repack,
    /// Clients need the memory of past revisions beyond this many bytes.
    ShortenHistory(u64),
    /// The budget that a member had before this node started.
    LastBudget(NodeId, u64),
    /// The state is too large for this node, which is about to stop. It applies nothing more.
    Outgrown,
    /// The most bytes that the log has room for between two snapshots. Without this note, a large
    /// state is written as often as a small one.
    LogBytesBetweenSnapshots(u64),
    /// The bounds for watchers and leases.
    Coordination {
        /// Requests that may wait for changes on this node.
        watchers: usize,
        /// The number of leases in the cluster at which this node refuses new ones.
        leases: usize,
    },
    /// The options that a running node can change.
    Options {
        /// They apply only to new requests, never to entries of the log, so the nodes of a cluster
        /// may differ in them.
        limits: CommandLimits,
        /// Bytes applied since the last snapshot after which the next one is written.
        snapshot_every_bytes: u64,
    },
    /// The version of the program with its commit, for `status`.
    Version(&'static str),
    /// As a leader, this node takes no new key once keys and values have this many bytes.
    Quota(u64),
    /// `--auto-compaction-retention`.
    #[doc(hidden)]
    Retention(kvd_api::history::Retention),
}

impl From<Note> for Input {
    fn from(note: Note) -> Input {
        Input::Note(note)
    }
}
