//! The certificates of a running node.

pub(crate) mod certificates;
pub(crate) mod certified;
mod changes;
pub(crate) mod expiry;
pub(crate) mod revocations;
