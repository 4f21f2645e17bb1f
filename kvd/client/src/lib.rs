//! The client of kvd, and the files that create a cluster and describe how to reach it.
//!
//! - [`Client`] finds a node that answers, keeps one connection, and retries unanswered requests in
//!   a way that no write takes effect twice.
//! - [`machine`] sends commands and queries to your own state machines.
//! - [`bootstrap`] creates a cluster. [`bundle`] is the file with which one node joins it.
//! - [`contexts`] is the file in which `kvctl` stores how to reach each cluster.
//! - [`text`] has the text and JSON forms of keys, values and transactions.
//! - [`backup`] stores one consistent state of a cluster in a file.

#![forbid(unsafe_code)]

pub mod authorities;
pub mod backup;
pub mod bootstrap;
pub mod bundle;
pub mod client;
pub mod contexts;
pub mod durable_file;
pub mod events;
pub mod key_pair;
pub mod machine;
pub mod node_dir;
pub mod text;

mod sealed;

pub use client::{Client, ClientError, ClientOptions};
/// Commands, answers and limits.
pub use kvd_api as api;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
