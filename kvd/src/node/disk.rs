//! The threads and tasks that wait for the disk, so that the event loop never does.

pub(crate) mod disk_delay;
pub(crate) mod facts;
pub(crate) mod freshness;
pub(crate) mod log_thread;
pub(crate) mod room;
pub(crate) mod scrub_thread;
pub(crate) mod snapshot_tasks;
