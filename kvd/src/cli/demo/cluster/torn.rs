//! Leaves half of a write at the end of a stopped node's log, as a power cut does.

use std::collections::BTreeMap;
use std::fs::{File, read, read_dir};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use raft_log::{Depth, EntryRef, Options, OsFs, StoredEntry, Tail, Wal, inspect};

/// What is left of the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::demo) struct Torn {
    /// The entry that was being written.
    pub(in crate::cli::demo) index: u64,
    /// How many bytes of it were to be written.
    pub(in crate::cli::demo) bytes: usize,
    /// How many of them are on the disk.
    pub(in crate::cli::demo) kept: usize,
}

/// Writes an entry with the code that the node uses, and then gives half of the written bytes their
/// old content back. The control file gets all of it back: it is written after the sync that a
/// power cut prevents.
pub(super) fn tear(log: &Path, options: Options, entry: &StoredEntry) -> Result<Torn, String> {
    let said = |error: &dyn std::fmt::Display| format!("{}: {error}", log.display());
    let found = inspect(&OsFs, log, Depth::Headers).map_err(|error| said(&error))?;
    let opened = Wal::open(&OsFs, log, found.binding, options);
    let (mut wal, opened) = opened.map_err(|error| said(&error))?;
    if opened.term < entry.term {
        // A node stores the term of a leader before its entries.
        let stored = wal.set_hard_state(entry.term, None);
        stored.map_err(|error| said(&error))?;
    }
    let before = contents(log).map_err(|error| said(&error))?;
    let written = wal.append(&[EntryRef {
        index: entry.index,
        term: entry.term,
        kind: entry.kind,
        payload: &entry.payload,
        payload_crc: entry.payload_crc,
    }]);
    let written = written.and_then(|()| wal.sync());
    written.map_err(|error| said(&error))?;
    drop(wal);
    let after = contents(log).map_err(|error| said(&error))?;
    if !before.keys().eq(after.keys()) {
        return Err("no write was torn, because the entry went into a new file; try again".into());
    }
    let mut torn = None;
    for (path, old) in &before {
        let Some(changed) = changed(old, &after[path]) else {
            continue;
        };
        let is_segment = path.file_name().is_some_and(|name| name != "control");
        let kept = if is_segment { changed.len() / 2 } else { 0 };
        let lost = changed.start + kept..changed.end;
        let file = File::options().write(true).open(path);
        let undone = file.and_then(|file| {
            file.write_all_at(&old[lost.clone()], lost.start as u64)?;
            file.sync_all()
        });
        undone.map_err(|error| said(&error))?;
        if is_segment {
            torn = Some(Torn {
                index: entry.index,
                bytes: changed.len(),
                kept,
            });
        }
    }
    let tail = inspect(&OsFs, log, Depth::Records)
        .map_err(|error| said(&error))?
        .tail;
    match (torn, tail) {
        (Some(torn), Tail::TornDropped { .. }) => Ok(torn),
        (_, tail) => Err(format!("no write was torn; the log ends so: {tail:?}")),
    }
}

/// The files of a log. They are small in a demo.
fn contents(log: &Path) -> std::io::Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in read_dir(log)? {
        let path = entry?.path();
        files.insert(path.clone(), read(path)?);
    }
    Ok(files)
}

/// From the first to the last byte that differs.
fn changed(old: &[u8], new: &[u8]) -> Option<std::ops::Range<usize>> {
    let differs = |(old, new): (&u8, &u8)| old != new;
    let first = old.iter().zip(new).position(differs)?;
    let last = old.iter().zip(new).rposition(differs)?;
    Some(first..last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use raft_log::Binding;
    use raft_log::record::payload_checksum;

    fn entry(index: u64, payload: &'static str) -> StoredEntry {
        StoredEntry {
            index,
            term: 1,
            kind: 2,
            payload: Bytes::from_static(payload.as_bytes()),
            payload_crc: payload_checksum(7, payload.as_bytes()),
        }
    }

    #[test]
    fn the_log_keeps_half_of_the_last_write_and_drops_it_when_it_is_opened() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let binding = Binding {
            cluster: 7,
            node: 1,
        };
        let options = Options {
            segment_bytes: 64 << 10,
            max_bytes: 1 << 20,
            reserve_bytes: 0,
            ..Options::default()
        };
        Wal::create(&OsFs, &log, binding, &options).unwrap();
        let (mut wal, _) = Wal::open(&OsFs, &log, binding, options.clone()).unwrap();
        let first = entry(1, "first");
        wal.append(&[EntryRef {
            index: 1,
            term: 1,
            kind: 2,
            payload: &first.payload,
            payload_crc: first.payload_crc,
        }])
        .unwrap();
        wal.sync().unwrap();
        drop(wal);
        let torn = tear(&log, options.clone(), &entry(2, "the second entry")).unwrap();
        assert_eq!((torn.index, torn.kept), (2, torn.bytes / 2));
        let (wal, opened) = Wal::open(&OsFs, &log, binding, options).unwrap();
        assert_eq!((opened.last_index, &opened.faulty[..]), (1, &[][..]));
        assert!(
            matches!(opened.tail, Tail::TornDropped { .. }),
            "{opened:?}"
        );
        assert_eq!(
            &wal.reader().entries(1..2, u64::MAX).unwrap()[0].payload[..],
            b"first"
        );
    }
}
