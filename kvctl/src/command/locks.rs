//! Commands for locks, leases and registrations.

pub(super) mod lease;
pub(super) mod lock;
pub(super) mod register;
mod supervised;
