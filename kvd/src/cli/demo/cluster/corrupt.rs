//! Damages an entry in the log of a node, as a failing disk does.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use raft_log::{Depth, OsFs, ReadError, inspect};

/// What was damaged.
pub(in crate::cli::demo) struct Damage {
    pub(in crate::cli::demo) index: u64,
    pub(in crate::cli::demo) file: PathBuf,
    pub(in crate::cli::demo) offset: u64,
}

/// Flips a bit in an entry; without an index, in the one in the middle of the log.
pub(super) fn corrupt(log: &Path, index: Option<u64>) -> Result<Damage, String> {
    let said = |error: &dyn std::fmt::Display| format!("{}: {error}", log.display());
    let found = inspect(&OsFs, log, Depth::Headers).map_err(|error| said(&error))?;
    let first = found.reader().first_index();
    let last = found.last_index;
    let index = index.unwrap_or(first.midpoint(last));
    if !(first..=last).contains(&index) {
        return Err(format!("the log has the entries {first}..{last}"));
    }
    let place = found.reader().payload_place(index);
    let (file, payload) = place.map_err(|error| said(&error))?;
    // An entry without a payload is damaged in its header.
    let offset = payload.end - 1;
    // A second flip would undo the first.
    let read = found.reader().entries(index..index + 1, u64::MAX);
    if !matches!(read, Err(ReadError::Corrupt(_))) {
        flip(&file, offset).map_err(|error| said(&error))?;
    }
    Ok(Damage {
        index,
        file,
        offset,
    })
}

fn flip(file: &Path, offset: u64) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(file)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ 1], offset)?;
    file.sync_all()
}
