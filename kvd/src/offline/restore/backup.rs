//! Reads the backup that a new cluster starts from.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use kvd_api::limits::StoreLimits;
use kvd_client::backup::{BackupError, BackupHeader, Front};
use kvd_store::{SnapshotReader, Store};

use super::PIECE_BYTES;
use crate::exit::{ExitCode, Failure};

/// Reads a backup into a store.
pub(crate) fn read(file: &Path) -> Result<(BackupHeader, Store), Failure> {
    let unreadable = |error: io::Error| match error.kind() == io::ErrorKind::NotFound {
        true => Failure::new(ExitCode::Usage, error).in_file(file),
        false => Failure::storage(file, &error),
    };
    let damaged = |error: BackupError| {
        let code = match error.is_newer() {
            true => ExitCode::FormatNewer,
            false => ExitCode::DataDamaged,
        };
        Failure::new(code, error).in_file(file)
    };
    let handle = File::open(file).map_err(unreadable)?;
    let mut reader = BufReader::with_capacity(PIECE_BYTES, handle);
    let mut front = Front::default();
    let mut snapshot = SnapshotReader::new(StoreLimits::default());
    loop {
        let piece = reader.fill_buf().map_err(unreadable)?;
        if piece.is_empty() {
            break;
        }
        front
            .feed(piece, |state| snapshot.push(state))
            .map_err(damaged)?;
        let bytes = piece.len();
        reader.consume(bytes);
    }
    let (header, begins) = front.finish().map_err(damaged)?;
    match snapshot.finish() {
        Ok((_, store)) => Ok((header, store)),
        Err(error) => Err(damaged(BackupError::Snapshot { begins, error })),
    }
}

/// Reads only the beginning of a backup.
pub(crate) fn read_header(file: &Path) -> anyhow::Result<BackupHeader> {
    let (mut beginning, mut front) = (Vec::new(), Front::default());
    File::open(file)?
        .take(PIECE_BYTES as u64)
        .read_to_end(&mut beginning)?;
    front.push(&beginning)?;
    Ok(front.finish()?.0)
}

/// A text that tells one backup from all others.
pub(crate) fn describe(header: &BackupHeader) -> String {
    let BackupHeader {
        cluster_name,
        node,
        made_unix_ms,
        keys,
        ..
    } = header;
    format!("{keys} keys of {cluster_name}, saved by {node} at {made_unix_ms}")
}
