//! Everything that the driver asks for.

use std::collections::BTreeSet;

use kvd_api::protocol::{MemberAddress, ResponseFrame};
use kvd_store::store::ApplyRefusal;
use raft_core::{EntryId, Envelope, Fetch, LogIndex, NodeId};

#[cfg(doc)]
use super::Input;
use super::{BackupOrder, ClientId, SnapshotOrder};
use crate::peers::wire::peer::PeerMessage;
use crate::storage::log_worker::LogJob;
use crate::storage::snapshots::Divergence;

/// What the shell must do, in order.
#[derive(Debug)]
#[non_exhaustive]
pub enum Output {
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
    },
    /// Write a snapshot of this view, elsewhere than in the loop.
    WriteSnapshot(Box<SnapshotOrder>),
    /// Stream the newest snapshot to a peer; the envelope travels in front of it.
    SendSnapshot {
        /// The receiver.
        to: NodeId,
        /// The core's message, to be stepped at the receiver once the data is durable there.
        envelope: Envelope,
    },
    /// Tell the sender of a staged snapshot that it arrived (and was installed, or was not needed).
    SnapshotTaken {
        /// The number under which the shell staged it.
        ticket: u64,
    },
    /// Mark the snapshot directory as suspect: this node's state is not that of the majority.
    Quarantine(Divergence),
    /// The state was rebuilt from the snapshot that ends with this entry, which is in the snapshot
    /// directory: remove all older ones, and then the mark.
    EndQuarantine(EntryId),
    /// Read the log through at once, and report with [`Input::Answered`].
    Scrub {
        /// For whom.
        client: ClientId,
        /// For which of its requests.
        id: u64,
    },
    /// Something worth a line in the log or a place on a timeline.
    Observe(raft_core::Event),
    /// This program cannot apply a committed entry: it is newer, or the user's state machine
    /// failed. The node must stop at once, before it applies anything else, and without a snapshot:
    /// going on would make two histories out of one log.
    Halt {
        /// The entry.
        index: LogIndex,
        /// What this program lacks.
        refusal: ApplyRefusal,
    },
    /// The members or their addresses have changed: links to new ones are to be made, and removed
    /// ones are not let in any more.
    Members {
        /// All members, this node too unless it was removed.
        members: Vec<MemberAddress>,
        /// All that were members once.
        removed: BTreeSet<NodeId>,
    },
    /// All is handed over; the shell may close the log and the endpoint.
    Stopped,
    /// Let the log take the space that should stay free. Follows all jobs that this turn has for
    /// the log.
    UseReserve,
    /// Write a piece of a backup that a client waits for.
    Backup(BackupOrder),
    /// Dial a member at an address that an administrator has told this node.
    Dial {
        /// The member.
        member: NodeId,
        /// Where it is said to be.
        address: String,
    },
}
