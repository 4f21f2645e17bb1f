//! A node of kvd without threads, sockets and clocks.
//!
//! The crate `kvd` runs this code on a real machine, and `kvd-sim` over a simulated disk, network
//! and time. Depend on one of those: the items here may change in any release, unless `kvd` exports
//! them.
//!
//! Log lines name their module under `kvd`, such as `kvd::driver`, because users filter by it.

#![forbid(unsafe_code)]

pub mod budget;
pub mod driver;
#[doc(hidden)]
pub mod overload;
pub mod peers;
pub mod records;
pub mod storage;
pub mod tick;
