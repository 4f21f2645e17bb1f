//! Tests the log, backups, and disks that are slow, damaged, copied or lost.

mod backup;
mod copies;
mod damage;
mod discard;
mod diverge;
mod lineage;
mod majority_lost;
mod segments;
pub(crate) mod slow_disk;
mod wal_dump;
