//! The replicated store of kvd as a pure library without files, sockets, clocks or threads.
//!
//! Two replicas that apply the same log entries have the same data, sessions and hash, regardless
//! of their hardware and clocks.
//!
//! For one write, a client encodes a [`Command`](kvd_api::command::Command). The leader puts it
//! into a [`CommandEnvelope`](kvd_api::envelope::CommandEnvelope), which is the payload of one log
//! entry. Every replica passes this payload to its [`Store`].
//!
//! ```
//! use kvd_api::auth::{Principal, Role};
//! use kvd_api::command::{Command, Op, RangeQuery, command_crc};
//! use kvd_api::envelope::{CommandEnvelope, SessionRef};
//! use kvd_api::limits::StoreLimits;
//! use kvd_store::{Applied, Store};
//!
//! let command = Command::from(Op::Increment { key: "visits".into(), by: 1 }).encode();
//! let client = Principal::new(Role::Client, "app");
//! let payload = CommandEnvelope {
//!     principal: client.borrowed(),
//!     session: SessionRef::Named(0x5eed),
//!     sequence: 1,
//!     done_below: 1,
//!     log_time_ms: 0,
//!     command_crc: command_crc(&command),
//!     command: &command,
//! }
//! .encode();
//!
//! let mut store = Store::new(StoreLimits::default());
//! let first = store.apply(1, &payload);
//! assert!(matches!(first, Applied::Done { session: 1, .. }));
//! // The client did not receive the answer and sends the write again. The write takes effect once,
//! // and the answer is the same.
//! assert_eq!(store.apply(2, &payload), first);
//! assert_eq!(store.query(&RangeQuery::key("visits")).items[0].value, "1");
//! ```
//!
//! - [`machine`]: your own state machines, which are replicated inside the store.
//! - [`snapshot`]: the whole state as a stream of checksummed blocks.
//! - [`members`], [`session`], [`lease`]: the tables of members, sessions and leases, which are part
//!   of the state.
//! - [`rights`]: users, roles and denied clients, and the decisions that follow from them.
//! - [`history`]: past revisions, and the changes that watchers receive.
//! - [`view`]: a state that another thread reads; [`etcd`]: what only clients of etcd's API need.
//! - [`map`]: the ordered map that holds the state. Its clones are cheap views.
//!
//! The enums of [`kvd_api`] are non-exhaustive. A `match` that applies one of them names all
//! variants, and its wildcard arm stands only for unknown ones. So clippy
//! (`wildcard_enum_match_arm`) reports each place that does not handle a new variant. Both packages
//! are released together and require exactly the same version of each other.

#![forbid(unsafe_code)]
#![warn(clippy::wildcard_enum_match_arm)]

pub mod etcd;
pub mod history;
pub mod lease;
pub mod machine;
pub mod map;
pub mod members;
pub mod rights;
pub mod session;
pub mod snapshot;
pub mod state_hash;
pub mod store;
pub mod view;

mod backup_members;
mod custom;
mod data;
mod first_state;
mod hash;
mod key;
mod mark;
mod nested;
mod outcome;
mod record;
mod recovered_state;
mod transaction;
mod work;

pub use hash::HASH_ALGORITHM;
/// Commands, answers and limits.
pub use kvd_api as api;
pub use snapshot::{
    SnapshotContext, SnapshotError, SnapshotHeader, SnapshotReader, SnapshotWriter,
};
pub use store::{Applied, ApplyRefusal, MachineRefusal, Store};
#[doc(hidden)]
pub use transaction::Room;

/// The wildcard arm for a variant of a command. Skipping it would make replicas differ.
#[track_caller]
fn unknown_variant() -> ! {
    unreachable!("the store knows all variants of its own release of kvd-api")
}

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
