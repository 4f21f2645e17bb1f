//! Consistency checkers for recorded histories: they decide whether a store that runs one operation
//! at a time could have given the same answers.
//!
//! - [`history`]: operations of clients with their times and answers, and the
//!   [`Model`](history::Model) of the system.
//! - [`linearizable`]: checks linearizability.
//! - [`kv`]: the model of one key of kvd.
//! - [`serial`]: checks strict serializability of transactions over the whole store.
//! - [`store`]: the model of the whole store of kvd.
//! - [`etcd`]: the model of the commands and views that etcd's API uses.
//! - [`once`]: checks whether each acknowledged write took effect exactly once.
//! - [`leases`]: checks that leases end neither early nor much too late.
//! - [`lock`]: checks that a lock has one holder at each revision.
//! - [`text`]: a text format for histories.
//!
//! The checkers work on plain values and know nothing of clusters. To check another system,
//! implement [`Model`](history::Model) for it.

pub mod etcd;
pub mod history;
pub mod kv;
pub mod leases;
pub mod linearizable;
pub mod lock;
pub mod once;
pub mod serial;
pub mod store;
pub mod text;
