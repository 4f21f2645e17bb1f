//! The Raft consensus algorithm as a pure state machine: no I/O, no clock, no threads.
//!
//! Inputs are calls on a [`Node`]: [`tick`](Node::tick) for the passing of time,
//! [`step`](Node::step) for a message, [`propose`](Node::propose),
//! [`read_index`](Node::read_index), and reports about what the caller has done
//! ([`on_persisted`](Node::on_persisted), [`on_applied`](Node::on_applied) and others). The output
//! is one [`Ready`] batch: state to write, messages to send, entries to apply, reads to answer. The
//! same calls give the same output on every machine; all randomness comes from a seed in
//! [`Config`].
//!
//! The crate implements:
//!
//! * elections with pre-vote, check-quorum, priorities and leader transfer;
//! * pipelined replication with a window in appends and in bytes, which finds the point of a
//!   conflict a term at a time, and snapshots for followers that lag;
//! * linearizable reads without a log entry, by a round of messages or by lease;
//! * bounded proposals, and storage that completes later;
//! * learners and joint quorums;
//! * leaders that hand over when their disk is slow ([`Node::report_sync_age`]).
//!
//! Members change with [`Node::plan_configuration`] and [`Node::propose_configuration`] (thesis
//! chapter 4): by one entry if at most one voter comes or goes, otherwise by a joint configuration.
//! The driver ends that with a second entry, when [`Node::pending_leave`] returns it.
//!
//! A node whose disk lost entries gets them back from the other nodes ([`InitialState::faulty`],
//! [`Node::on_faulty`], [`Status::repair`]). Until it has them it makes no promise that depends on
//! them.
//!
//! The crate does not contain the log on disk, the network, or a clock. The caller keeps the log
//! behind [`Storage`], carries [`Envelope`]s, and calls `tick`. Messages may be lost, repeated,
//! delayed and reordered. They must not be altered, so use an authenticated transport.
//!
//! "Thesis" in these pages is Diego Ongaro's *Consensus: Bridging Theory and Practice*.
//!
//! # Guarantees
//!
//! * There is at most one leader per term, logs match, and committed entries never change, as long
//!   as the disk keeps what was synced and the caller keeps the order that [`Ready`] describes. No
//!   clock is part of that; only reads with [`Config::lease_reads`] depend on clocks.
//! * A message that promises durable state is never handed out before that state.
//!   [`Ready::messages`] may leave at once, [`Ready::messages_after_sync`] only after the state is
//!   on disk.
//! * Messages that make no sense are refused with a typed error ([`Rejected`]). The node's own
//!   state is asserted, also in release builds: a contradiction there causes a panic, because going
//!   on could lose data.
//!
//! # Example
//!
//! A cluster of one node, with the loop that every caller has:
//!
//! ```
//! use raft_core::{Config, MemoryStorage, Node, NodeId, Proposal};
//!
//! let me = NodeId(1);
//! let mut node = Node::new(Config::new(me, 42), MemoryStorage::new([me]))?;
//! let mut applied = Vec::new();
//! node.campaign();
//! for round in 0.. {
//!     while node.has_ready() {
//!         let ready = node.ready();
//!         for _message in ready.messages {
//!             // Send it.
//!         }
//!         if let Some(persist) = ready.persist {
//!             let id = persist.id;
//!             node.storage_mut().persist(persist); // Write and sync.
//!             node.on_persisted(id);
//!         }
//!         for _message in ready.messages_after_sync {
//!             // Send it now that `ready.after_sync` is on disk.
//!         }
//!         if let Some(last) = ready.committed.last().map(|entry| entry.index) {
//!             applied.extend(ready.committed.into_iter().map(|entry| entry.payload));
//!             node.on_applied(last);
//!         }
//!     }
//!     if round == 0 {
//!         node.propose([Proposal::new("hello")])?;
//!     } else {
//!         break;
//!     }
//! }
//! // The no-op with which the term began, and the command.
//! assert_eq!(applied, ["", "hello"]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The examples show more: `replicated_list` sends messages between three nodes,
//! `replicated_counter` has a state machine with commands of its own, reads at a follower and a
//! snapshot, and `changing_members` adds and removes servers. `examples/driver/server.rs` is a loop
//! that carries out everything a [`Ready`] asks for.
#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::wildcard_enum_match_arm)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod ballot;
mod config;
mod core;
mod error;
mod event;
mod inflights;
mod invariants;
mod leader_fitness;
mod log;
mod membership;
mod message;
mod node;
mod outbox;
mod persistence;
mod progress;
mod quorum;
mod read_index;
mod ready;
mod repair;
mod rng;
mod role;
mod status;
mod step;
mod storage;
pub mod testing;
mod types;

#[doc = include_str!("../docs/rules.md")]
pub mod rules {}

pub use config::Config;
pub use error::{
    ChangeError, ConfigError, ConfigurationError, MalformedAppend, ProposeError, ReadError,
    Rejected, TransferError,
};
pub use event::{Event, Reason, VoteRefusal};
pub use membership::{Configuration, ConfigurationChange, MemberChange};
pub use message::{
    Append, AppendResponse, Commit, Envelope, Heartbeat, HeartbeatResponse, InstallSnapshot,
    Message, ReadIndex, ReadIndexResponse, RepairAnswer, RepairAsk, RepairOutcome, Repairing,
    SnapshotAsk, SnapshotResponse, VoteRequest, VoteResponse,
};
pub use node::Node;
pub use quorum::quorum_size;
pub use ready::{Fetch, FetchPurpose, Persist, Proposal, ReadState, Ready, SnapshotOutcome};
pub use status::{PeerState, PeerStatus, RepairStatus, Role, Status};
pub use storage::{FaultyEntry, InitialState, MemoryStorage, SnapshotMeta, Storage, StorageError};
pub use types::{
    Entry, EntryId, EntryKind, HardState, LogIndex, NodeId, PersistId, ReadId, RepairId, Term,
    UnknownEntryKind,
};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
