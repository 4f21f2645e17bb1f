//! The service loses no acknowledged command.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod kills;
mod power_cuts;
mod store;
