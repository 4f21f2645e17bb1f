//! Serves etcd's v3 API from a kvd node: gRPC, the JSON gateway, and the endpoints for probes.
//!
//! This package only translates. A [`Node`] gives it views of the store and takes its commands, and
//! whoever accepts the connections hands them to [`Server::serve`]. Run it on a thread of its own:
//! it builds all answers, however large, and the node's loop only hands out views.
//!
//! ```text
//!   server --> routes --> dispatch --> service/*  --> writer --> commands, in sessions
//!                 |          |             |      --> views  --> reads
//!                 |          +--> rules    |      --> hub    --> watches, locks
//!                 +--> probes, caller      +--> wire: answers in slices, as protobuf or JSON
//! ```

#![forbid(unsafe_code)]

mod call;
mod caller;
mod dispatch;
mod hub;
mod metrics;
mod node;
mod phase;
mod probes;
#[doc(hidden)]
pub mod profile;
mod refusals;
mod repetition;
mod routes;
mod rules;
mod server;
mod service;
mod shared;
#[cfg(test)]
mod tests;
mod to_the_end;
mod upkeep;
mod views;
mod wire;
mod writer;

pub use caller::{Caller, Waiting};
pub use node::{BoxFuture, Connection, LoginFailure, Node, Share, Standing};
pub use phase::Phase;
pub use server::Server;

/// The release of etcd whose answers are given. Clients choose their features by it.
///
/// ```
/// assert!(kvd_etcd::ETCD_VERSION.starts_with("3."));
/// ```
pub const ETCD_VERSION: &str = "3.7.0";

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
