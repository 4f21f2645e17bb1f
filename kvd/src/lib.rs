//! A replicated, strongly consistent key-value store: the embeddable node, and the client that
//! talks to a cluster.
//!
//! The pure parts never touch a file, a clock or a socket: bytes, time and chance come in as
//! arguments.
//!
//! - [`machine`]: state machines of your own, replicated as the store is;
//! - [`kv`]: what is replicated - commands, the envelope around them in the log, the store,
//!   sessions, snapshots;
//! - [`wire`]: requests of clients and messages between nodes as bytes.
//!
//! A counter of three nodes in one process, each with a directory, a certificate and a log:
//!
//! ```no_run
//! # #[cfg(feature = "server")] {
//! use std::time::Duration;
//! use kvd::machine::{Never, State, StateMachine, View};
//! use kvd::{bootstrap::NewCluster, join::join, node::Node};
//!
//! struct Counter;
//!
//! impl StateMachine for Counter {
//!     const NAME: &'static str = "counter";
//!     type Command = u64;
//!     type Answer = u64;
//!     type Rejection = Never;
//!     type Question = ();
//!     type Reply = u64;
//!
//!     fn apply(&self, state: &mut State<'_>, add: u64) -> Result<u64, Never> {
//!         let sum = state.load("sum").unwrap_or(0) + add;
//!         state.store("sum", &sum);
//!         Ok(sum)
//!     }
//!
//!     fn query(&self, view: &View<'_>, (): ()) -> u64 {
//!         view.load("sum").unwrap_or(0)
//!     }
//! }
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let dir = std::path::Path::new("/tmp/counter");
//! let mut nodes = Vec::new();
//! for bundle in NewCluster::on_loopback("counter", 3)?.write(&dir.join("keys"))? {
//!     let config = join(&bundle, Some(&dir.join(&bundle.node)))?.config; // Once; later: Config::below.
//!     nodes.push(Node::start_with(config, Counter)?);
//! }
//! let counter = nodes[2].client(Duration::from_secs(5)).machine::<Counter>();
//! assert_eq!(counter.submit(&7).await?, 7); // On a majority's disks, once, whoever leads.
//! assert_eq!(counter.ask(&()).await?, 7); // Linearizable.
//! # Ok(())
//! # }
//! # }
//! ```
//!
//! Feature `client` alone gives what a program needs to talk to a cluster; feature `server`
//! (default) is the node.

#![forbid(unsafe_code)]

pub mod kv;
pub mod machine;
mod peers;
pub use kvd_api::names;
pub use kvd_client::{backup, bootstrap, contexts, durable_file};
pub use peers::wire;

/// The file with which one node joins a cluster: [`kvd_client::bundle`].
pub mod bundle {
    pub use kvd_client::bundle::*;

    /// The old name of [`MemberAddress`](kvd_api::members::MemberAddress).
    #[deprecated(note = "use `kvd::wire::client::MemberAddress`")]
    pub type BundleMember = kvd_api::members::MemberAddress;
}

/// The client: [`kvd_client::client`].
pub mod client {
    pub use kvd_client::client::*;

    // An alias with `type` would not let programs import the variants of an enum.
    /// The old name of [`Reachability`].
    pub use kvd_client::client::Reachability as Found;

    /// The old name of [`ClusterStatus`].
    #[deprecated(note = "use `ClusterStatus`")]
    pub type Survey = ClusterStatus;

    /// The old name of [`MemberList`].
    #[deprecated(note = "use `MemberList`")]
    pub type MemberTable = MemberList;
}

/// The old name of [`bootstrap`].
#[deprecated(note = "use `kvd::bootstrap`")]
pub mod found {
    pub use crate::bootstrap::*;
    pub use crate::bootstrap::{BootstrapError as FoundError, NewCluster as Founding};
}

#[cfg(feature = "server")]
pub mod cli;
#[cfg(feature = "server")]
mod compat;
#[cfg(feature = "server")]
pub mod config;
#[cfg(feature = "server")]
pub mod driver;
#[cfg(feature = "server")]
pub mod exit;
#[cfg(feature = "server")]
pub mod node;
#[cfg(feature = "server")]
mod offline;
#[cfg(feature = "server")]
mod storage;
#[cfg(feature = "server")]
mod tick;

#[cfg(feature = "server")]
#[doc(hidden)]
pub use compat::*;
#[cfg(feature = "server")]
pub use offline::{join, lost_quorum, restore};

#[cfg(all(doctest, feature = "server"))]
#[doc = include_str!("../README.md")]
struct Readme;
