//! The certificates of a running node.

pub(crate) mod certificates;
mod changes;
pub(super) mod client_expiry;
pub(crate) mod expiry;
pub(crate) mod revocations;
pub(super) mod source;
