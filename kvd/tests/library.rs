//! State machines of users on real nodes in this process: over the network, real files, and nodes
//! that die.
#![allow(
    clippy::duplicate_mod,
    reason = "each example brings the bank along, as it does when it is built alone"
)]

mod examples;
mod nodes;
mod restored;
mod stops;
mod support;
