//! Tests of the log through its public interface.
//!
//! They are one program, so that the generic log is compiled once. Tests that measure or restart
//! their process are programs of their own.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod corruption;
mod crash;
mod disk;
mod examples;
mod faults;
mod format;
mod fuzz;
#[path = "../fuzzing/mod.rs"]
mod fuzzing;
mod group;
mod large;
mod mirrored;
mod nonce;
mod preparer_thread;
mod random;
mod recycled;
mod repair;
mod replay;
mod reserve;
mod scrub;
mod seal;
mod sim;
mod snapshot;
#[path = "../support/mod.rs"]
mod support;
mod waldump;
mod zeros;
