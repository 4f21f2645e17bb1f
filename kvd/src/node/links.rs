//! The links to other nodes: who is admitted, where they are, and how they are doing.

pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod knocks;
pub(crate) mod overview;
pub(crate) mod probes;
pub(crate) mod questions;
pub(crate) mod refusals;
pub(crate) mod survey;
