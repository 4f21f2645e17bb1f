//! User-defined state machines on real nodes in this process, with a real network, real files and
//! crashes.
#![allow(
    clippy::duplicate_mod,
    reason = "each example brings the bank along, as it does when it is built alone"
)]

mod any_node;
mod asker;
mod dropped;
mod examples;
mod first_attempts;
mod nodes;
mod opening;
mod restored;
mod stops;
mod support;
mod types;
mod versions;
