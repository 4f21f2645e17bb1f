//! The files of a data directory: identity, log and snapshots, and how they are opened.

pub mod content;
pub mod data_dir;
pub mod freshness;
pub mod identity;
pub mod log_cache;
pub mod log_worker;
pub mod open;
pub mod revoked;
pub mod snapshots;
