//! The certificates of a running node.

pub(crate) mod certificates;
pub(crate) mod certified;
pub(crate) mod expiry;
