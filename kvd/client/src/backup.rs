//! Backups: one consistent state of a cluster in a file.
//!
//! ```text
//!  magic (8)  version (4)  length (4)  CRC of these and the header (4)  header  snapshot
//! ```
//!
//! Numbers are little-endian, and the header is postcard. The [snapshot](kvd_store::snapshot) has
//! the format that nodes store and send: keys with versions and revisions, state machines, sessions
//! and members, with checksums for each block and for the whole.
//!
//! A node produces the backup while clients continue to write. [`save`] receives and checks it.
//! `kvd restore` creates a new cluster from the file.

mod format;
mod save;

pub use format::{BackupError, BackupHeader, BackupScan, BackupSummary, Front};
pub use save::{Draft, Progress, SaveError, inspect, load, read, save};
