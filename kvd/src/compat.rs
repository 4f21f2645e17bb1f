//! Paths that releases have made public. They are hidden from the documentation.

pub use crate::cli::demo;
pub use crate::node::observe::records as events;
pub use crate::peers::{addresses, admission, lineage};
pub use crate::storage::open as recover;
pub use crate::storage::{data_dir, freshness, identity, log_cache, log_worker, snapshots};
