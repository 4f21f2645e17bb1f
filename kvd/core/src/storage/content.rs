//! Tells whether a data directory may be made again.

use std::path::Path;

use raft_log::Fs;

use super::data_dir::{IDENTITY, LOG, SNAPSHOTS, UNFINISHED};
use super::identity::{self, IdentityError};
use crate::peers::newcomer::Draft;

/// What a data directory holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Nothing, or some parts of a draft.
    Empty,
    /// A directory that no cluster has accepted.
    Draft(Draft),
    /// What may have votes or entries.
    Data,
}

impl Content {
    /// Reads a directory without changing it. It may be missing.
    ///
    /// # Errors
    /// The file system failed, or the identity cannot be read.
    pub fn of(fs: &impl Fs, data: &Path) -> Result<Content, IdentityError> {
        let has = |name| fs.exists(&data.join(name)).map_err(IdentityError::io(data));
        let is_unfinished = has(UNFINISHED)?;
        Ok(if has(IDENTITY)? {
            match identity::look(fs, data)?.draft() {
                None => Content::Data,
                Some(_) if is_unfinished => Content::Empty,
                Some(draft) => Content::Draft(draft),
            }
        } else if !is_unfinished && (has(LOG)? || has(SNAPSHOTS)?) {
            Content::Data
        } else {
            Content::Empty
        })
    }
}
