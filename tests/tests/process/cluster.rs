//! Tests elections, replication and changes of members, while nodes stop and die.

mod catch_up;
mod kill;
mod learner_bundles;
mod likeness;
mod lost_disk;
mod moves;
mod quorum;
pub(crate) mod rolling;
mod stopping;
mod stress;
mod token;
mod transfer;
mod tunnels;
