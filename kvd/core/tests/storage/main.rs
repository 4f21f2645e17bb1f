//! The storage side of a node: what survives crashes, power cuts, rot and full disks.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(
    unreachable_pub,
    reason = "the modules of one test share their helpers"
)]

mod cache;
mod crash;
mod recover;
mod repair;
mod room;
mod snapshots;
mod support;
mod suspect;
mod twice;
mod worker;
