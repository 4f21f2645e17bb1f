//! Tells what a data directory holds.

use std::path::{Path, PathBuf};

use kvd_core::peers::newcomer::Draft;
use kvd_core::storage::data_dir::{IDENTITY, LOG, SNAPSHOTS};
use kvd_core::storage::identity;
use raft_log::fs::OsFs;

use crate::exit::Failure;
use crate::offline::local::in_file;

/// This file exists while the parts of a draft are removed or put in place. Without it, a directory
/// that has merely lost its identity keeps its data.
pub(super) const UNFINISHED: &str = "unfinished";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// Nothing, or some parts of a draft.
    Empty,
    Draft(Draft),
    /// What may have votes or entries.
    Data,
    /// No data of kvd, but this directory of etcd.
    Etcd(PathBuf),
}

impl Content {
    /// Reads a directory without changing it. It may be missing.
    pub(super) fn of(data: &Path) -> Result<Content, Failure> {
        let has = |name| data.join(name).try_exists().map_err(in_file(data));
        let is_unfinished = has(UNFINISHED)?;
        let own = if has(IDENTITY)? {
            match identity::look(&OsFs, data)?.draft() {
                None => return Ok(Content::Data),
                Some(_) if is_unfinished => Content::Empty,
                Some(draft) => Content::Draft(draft),
            }
        } else if !is_unfinished && (has(LOG)? || has(SNAPSHOTS)?) {
            return Ok(Content::Data);
        } else {
            Content::Empty
        };
        Ok(etcd_near(data).map_or(own, Content::Etcd))
    }
}

/// etcd keeps `member` at the root of its volume, which is the directory above that of a node's
/// data, or there in `default.etcd`. Bitnami's image keeps it in `data`.
fn etcd_near(data: &Path) -> Option<PathBuf> {
    let below = |dir: &Path| ["member", "default.etcd/member"].map(|name| dir.join(name));
    let mut members = data.ancestors().take(2).flat_map(below);
    members.find(|member| member.join("wal").is_dir() || member.join("snap").is_dir())
}
