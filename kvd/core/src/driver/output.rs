//! The outputs of the driver.

use std::collections::BTreeSet;

use kvd_account::Charge;
use kvd_api::protocol::{MemberAddress, ResponseFrame};
use kvd_store::store::{ApplyRefusal, Store};
use kvd_store::view::View;
use raft_core::{EntryId, Envelope, Fetch, LogIndex, NodeId};

#[cfg(doc)]
use super::Input;
use super::{ApplyOrder, BackupOrder, ClientId, SnapshotOrder};
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_worker::LogJob;
use crate::storage::snapshots::Divergence;

/// An action that the caller must carry out, in order.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
    /// The answer to [`Input::Vacate`](super::Input::Vacate).
    Vacated {
        /// The caller's number for the snapshot.
        ticket: u64,
        /// It is dead when the old state is freed. The caller must then stage the snapshot, or end the
        /// node. `None` if the snapshot is not needed, and the state stays.
        family: Option<std::sync::Weak<()>>,
    },
    /// Send to a peer; may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: PeerMessage,
    },
    /// Hand to the log.
    Log(LogJob),
    /// Read old entries from the log.
    Fetch(Fetch),
    /// Answer a client.
    Answer {
        /// The client.
        client: ClientId,
        /// The answer.
        frame: ResponseFrame,
        /// For a read or a watch: the memory of the answer, until the caller has charged it.
        charge: Option<Charge>,
    },
    /// The answer to [`Input::View`].
    View {
        /// The client.
        client: ClientId,
        /// The state.
        view: Box<View>,
    },
    /// Write a snapshot of this view, outside the event loop.
    WriteSnapshot(Box<SnapshotOrder>),
    /// Stream the newest snapshot to a peer, with the envelope first.
    SendSnapshot {
        /// The receiver.
        to: NodeId,
        /// The core's message, to be stepped at the receiver once the data is durable there.
        envelope: Envelope,
    },
    /// Tell the sender of a staged snapshot that it arrived (and was installed, or was not needed).
    SnapshotTaken {
        /// The number under which the caller staged it.
        ticket: u64,
    },
    /// Mark the snapshot directory as suspect: this node's state is not that of the majority.
    Quarantine(Divergence),
    /// The state was rebuilt from the snapshot that ends with this entry, which is in the snapshot
    /// directory: remove all older ones, and then the mark.
    EndQuarantine(EntryId),
    /// Check the whole log at once, and report with [`Input::Answered`].
    Scrub {
        /// The client that asked.
        client: ClientId,
        /// The id of its request.
        id: u64,
    },
    /// An event of the core for the log or the timeline.
    Observe(raft_core::Event),
    /// This program cannot apply a committed entry: the entry is too new, or the user's state
    /// machine failed. The node must stop at once, without applying anything else or writing a
    /// snapshot. If it continued, its state would diverge.
    Halt {
        /// The entry.
        index: LogIndex,
        /// Why the entry cannot be applied.
        refusal: ApplyRefusal,
    },
    /// The members or their addresses have changed. The caller dials new members and refuses removed
    /// ones.
    Members {
        /// All members, this node too unless it was removed.
        members: Vec<MemberAddress>,
        /// The former members.
        removed: BTreeSet<NodeId>,
    },
    /// The hand-over is complete; the caller may close the log and the endpoint.
    Stopped,
    /// Let the log use the reserved disk space. Follows all other jobs of this turn for the log.
    UseReserve,
    /// Write a piece of a backup that a client waits for.
    Backup(BackupOrder),
    /// Dial a member at an address that an administrator has suggested.
    Dial {
        /// The member.
        member: NodeId,
        /// The suggested address.
        address: String,
    },
    /// Carry out the order outside the event loop, and report with [`Input::Applied`].
    Apply(Box<ApplyOrder>),
    /// Drop these stores outside the event loop.
    Discard(Vec<Store>),
}
