//! The types that the nodes and clients of kvd exchange, and their encoding.
//!
//! - [`command`]: writes, reads and their results. [`transaction`], [`lease`] and [`history`] have
//!   the types for transactions, leases and past revisions.
//! - [`envelope`]: a command in the log, with its principal and session.
//! - [`protocol`]: requests and responses of clients. [`status`]: the status of a node.
//!   [`control`]: what an administrator tells one node.
//! - [`cause`]: the causes of refusals and failures that travel as text.
//! - [`table`]: the properties of each request. [`access`]: its operation and its keys.
//! - [`health`]: whether a cluster is healthy, degraded or unavailable.
//! - [`members`], [`names`], [`auth`]: the members of a cluster, valid names and addresses,
//!   principals.
//! - [`rights`]: users, roles and denied clients.
//! - [`limits`]: the largest commands, answers and sessions.
//! - [`memory`]: what takes the memory of a node.
//! - [`lock`]: which keys take part in a lock, and which of them holds it.
//! - [`wording`]: numbers in sentences for users.
//!
//! This package is pure code without files, sockets or clocks. Decoders never panic, and the memory
//! that they allocate is bounded by the size of their input.

#![forbid(unsafe_code)]
#![warn(clippy::wildcard_enum_match_arm)]

pub mod access;
#[doc(hidden)]
pub mod audit;
pub mod auth;
pub mod bounded;
pub mod cause;
pub mod codec;
pub mod command;
pub mod control;
pub mod envelope;
pub mod etcd;
#[doc(hidden)]
pub mod feature;
pub mod health;
pub mod history;
pub mod lease;
pub mod limits;
pub mod lock;
pub mod members;
pub mod memory;
pub mod names;
pub mod nested;
#[doc(hidden)]
pub mod past;
#[doc(hidden)]
pub mod profile;
pub mod protocol;
#[doc(hidden)]
pub mod quota;
pub mod rights;
#[doc(hidden)]
pub mod settings;
pub mod span;
pub mod status;
pub mod table;
pub mod transaction;
pub mod wording;

#[cfg(any(test, feature = "testing"))]
pub mod golden;

pub use codec::DecodeError;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
