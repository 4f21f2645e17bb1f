//! Commands for locks and leases.

pub(super) mod lease;
pub(super) mod lock;
