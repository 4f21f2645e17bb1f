//! A simulator of kvd clusters, and consistency checkers.
//!
//! - [`check`]: checkers of recorded histories: linearizability, strict serializability,
//!   exactly-once.
//! - [`sim`]: a deterministic simulator of a cluster, with faults of disks, network and clocks.
//! - [`watch`]: checks of safety properties while a cluster runs.
//!
//! This crate is not published and is not part of a running system. Its functions panic with a
//! description of the error, because their callers are tests.

#![forbid(unsafe_code)]

pub mod check;
pub mod sim;
pub mod watch;
