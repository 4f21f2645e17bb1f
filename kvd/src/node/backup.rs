//! Backups that clients fetch, and those that the node takes on a schedule.

pub(crate) mod scheduled;
pub(crate) mod series;
pub(crate) mod streams;
