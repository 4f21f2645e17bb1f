//! Finds a replica whose state or log differs from that of the cluster, and takes it out of service.

pub(super) mod checkpoints;
mod conflict;
pub(super) mod quarantine;
