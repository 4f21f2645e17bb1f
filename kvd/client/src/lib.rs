//! The client of kvd, and the files that create a cluster and describe how to reach it.
//!
//! ```no_run
//! # async fn example() -> Result<(), kvd_client::Error> {
//! let kv = kvd_client::Kv::from_context("demo")?;
//! kv.put("color", "red").await?;
//! assert_eq!(kv.get_text("color").await?.as_deref(), Some("red"));
//! # Ok(())
//! # }
//! ```
//!
//! - [`Kv`] reads, writes and watches keys, and has leases, locks and elections. It finds a node
//!   that answers, and retries unanswered requests in a way that no write takes effect twice.
//! - [`blocking::Kv`] has the same calls for programs without a runtime.
//! - [`Client`] manages the cluster: its members, users, certificates and backups.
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
#[doc(hidden)]
pub mod durable_file;
pub mod events;
#[doc(hidden)]
pub mod key_pair;
pub mod machine;
#[doc(hidden)]
pub mod node_dir;
pub mod text;

mod sealed;

#[doc(no_inline)]
pub use bytes::Bytes;
#[doc(inline)]
pub use client::{
    CertificateFiles, Change, Client, ClientError, ClientOptions, Consistency, ContextError,
    CredentialError, Credentials, Election, Entries, Entry, Error, KeyChange, KeyRange, KeyValue,
    Kv, KvTransaction, Lease, Lock, Mirror, Observer, RangeQuery, Refusal, Revision, Snapshot,
    TransactionResult, Watch, blocking,
};
/// Commands, answers and limits.
pub use kvd_api as api;
pub use kvd_api::transaction::Condition;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
