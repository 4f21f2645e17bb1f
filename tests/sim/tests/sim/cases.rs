//! Tests of one behaviour each on simulated clusters, with many seeds.
//!
//! The general checks (`kvd_sim::watch`, and those at the end of a run) apply to every run; each
//! test adds its own. A failure prints the scenario with its seed. `KVD_TEST_LONG=1` selects the
//! long forms.

mod copies;
mod disks;
mod elections;
mod hashes;
mod kept;
mod leases;
mod members;
mod networks;
mod reads;
mod repair;
mod scenarios;
mod sessions;
mod shared;
mod snapshots;
