//! Reading synced entries, from any thread.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use crate::error::{Corruption, IoFault, ReadError};
use crate::format::{BadRecord, Check, Fault, HEAD_BYTES, PREFIX_BYTES, Stored, decode_stored};
use crate::fs::{Fs, Map};
use crate::view::{Part, Shared};

/// An entry as it was stored. Its checksum is the original one, and was verified by this read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredEntry {
    /// Position in the log.
    pub index: u64,
    /// Term of the entry.
    pub term: u64,
    /// Kind of the entry, defined by the caller.
    pub kind: u8,
    /// Payload.
    pub payload: Bytes,
    /// Checksum of the payload, as [`payload_checksum`](crate::record::payload_checksum) makes it.
    pub payload_crc: u32,
}

/// Reads synced entries, also while the writer is working.
///
/// Cheap to clone. Readers and writer share one mutex. It is held to look up places or to publish
/// synced entries, never while a file is read or written.
#[derive(Debug)]
pub struct Reader<F: Fs> {
    pub(crate) shared: Arc<Shared<F>>,
}

impl<F: Fs> Clone for Reader<F> {
    fn clone(&self) -> Reader<F> {
        Reader {
            shared: Arc::clone(&self.shared),
        }
    }
}

/// Records that were found and not yet read. Their bytes do not change as long as it exists.
#[derive(Debug)]
pub struct Held<F: Fs> {
    parts: Vec<Part<F>>,
    cluster: u32,
}

impl<F: Fs> Reader<F> {
    /// Reads entries from the start of `range` on: as many as have at most `max_bytes` stored
    /// bytes, but at least one. The result ends before a damaged entry, so it may be shorter than
    /// the range whatever `max_bytes` is. To read a whole range, use [`replay`](Reader::replay).
    ///
    /// Every checksum is verified on the copy that is returned.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let (dir, binding) = (tempfile::tempdir()?, Binding { cluster: 1, node: 1 });
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options.clone())?;
    /// wal.append_payload(b"first")?;
    /// wal.append_payload(b"second")?;
    /// wal.sync()?;
    /// assert_eq!(wal.reader().entries(1..3, u64::MAX)?[1].payload, "second");
    /// assert_eq!(wal.reader().entries(1..3, 0)?.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`ReadError::Compacted`], [`ReadError::Unavailable`], or [`ReadError::Corrupt`] if the first
    /// entry is damaged.
    pub fn entries(
        &self,
        range: Range<u64>,
        max_bytes: u64,
    ) -> Result<Vec<StoredEntry>, ReadError> {
        self.hold(range, max_bytes)?.read()
    }

    /// Finds entries now, to read them later. Until the result is dropped the writer does not write
    /// over them, even if they are truncated or purged.
    ///
    /// # Errors
    /// As for [`entries`](Reader::entries), without reading anything.
    pub fn hold(&self, range: Range<u64>, max_bytes: u64) -> Result<Held<F>, ReadError> {
        let mut parts: Vec<Part<F>> = Vec::new();
        let (mut next, mut budget, mut cuts) = (range.start, max_bytes, None);
        while next < range.end {
            let force = parts.is_empty();
            let (found, cuts_now) = {
                let view = self.shared.view();
                (view.find(next..range.end, budget, force), view.cuts)
            };
            // After a truncation the log is another one than when the previous records were found.
            if *cuts.get_or_insert(cuts_now) != cuts_now {
                break;
            }
            let span = match found {
                Ok(Some(span)) => span,
                Err(error) if force => return Err(error),
                Ok(None) | Err(_) => break, // A prefix is enough.
            };
            let Some(part) = span.fit(budget, force)? else {
                break;
            };
            budget = budget.saturating_sub(part.bytes.end - part.bytes.start);
            next = part.indexes.end;
            parts.push(part);
        }
        Ok(Held {
            parts,
            cluster: self.shared.cluster,
        })
    }

    /// The file of an entry, and the bytes of the file that hold its payload. Tests damage them.
    ///
    /// # Errors
    /// As for [`entries`](Reader::entries).
    pub fn payload_place(&self, index: u64) -> Result<(PathBuf, Range<u64>), ReadError> {
        let held = self.hold(index..index + 1, 0)?;
        let entry = held.read()?;
        let (part, entry) = (&held.parts[0], &entry[0]);
        let start = part.bytes.start + HEAD_BYTES as u64;
        let end = start + entry.payload.len() as u64;
        Ok((part.segment.path.clone(), start..end))
    }

    /// Term of an entry, or of the one before the first; `None` if it is outside of the log or not
    /// known.
    #[must_use]
    pub fn term(&self, index: u64) -> Option<u64> {
        self.shared.view().term(index)
    }

    /// Number of segments that hold entries.
    #[must_use]
    pub fn segment_count(&self) -> usize {
        self.shared.view().segments.len()
    }

    /// Index of the first entry that can be read.
    #[must_use]
    pub fn first_index(&self) -> u64 {
        self.shared.view().first_index()
    }

    /// Index of the last entry that can be read, which is the last synced one.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.shared.view().last_index
    }
}

impl<F: Fs> Held<F> {
    pub(crate) fn parts(&self) -> &[Part<F>] {
        &self.parts
    }

    /// The stored size of the entries.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let length = |part: &Part<F>| part.bytes.end - part.bytes.start;
        self.parts.iter().map(length).sum()
    }

    /// Reads and verifies the entries, up to the first damaged one.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] if the first of them is damaged.
    pub fn read(&self) -> Result<Vec<StoredEntry>, ReadError> {
        let count = self
            .parts
            .iter()
            .map(|part| (part.indexes.end - part.indexes.start) as usize)
            .sum();
        let mut entries = Vec::with_capacity(count);
        for part in &self.parts {
            match read_part(part, self.cluster, &mut entries) {
                // The damage is reported when this entry is the first one to be read.
                Err(ReadError::Corrupt(_)) if !entries.is_empty() => break,
                result => result?,
            }
        }
        Ok(entries)
    }
}

fn read_part<F: Fs>(
    part: &Part<F>,
    cluster: u32,
    entries: &mut Vec<StoredEntry>,
) -> Result<(), ReadError> {
    check_place(part)?;
    let segment = &part.segment;
    // The whole run is copied out of the mapping once; the payloads are slices of that copy.
    let mut bytes = vec![0; (part.bytes.end - part.bytes.start) as usize];
    segment
        .map
        .read(part.bytes.start, &mut bytes)
        .map_err(|source| IoFault::new(&segment.path, "read", source))?;
    Ok(decode_part(part, cluster, bytes.into(), entries)?)
}

/// Adds the entries in the bytes of a part, up to the first damaged one.
pub(crate) fn decode_part<F: Fs>(
    part: &Part<F>,
    cluster: u32,
    bytes: Bytes,
    entries: &mut Vec<StoredEntry>,
) -> Result<(), Corruption> {
    let is_one = part.indexes.end - part.indexes.start == 1;
    let good = for_each_record(part, cluster, &bytes, |at, stored| {
        let payload_at = at + HEAD_BYTES;
        let payload = payload_at..payload_at + stored.payload.len();
        entries.push(StoredEntry {
            index: stored.header.index,
            term: stored.header.term,
            kind: stored.header.kind,
            payload: if is_one {
                Bytes::new()
            } else {
                bytes.slice(payload)
            },
            payload_crc: stored.header.payload_crc,
        });
    });
    if let Some(entry) = entries.last_mut().filter(|_| is_one && good.is_ok()) {
        entry.payload = only_payload(bytes);
    }
    good
}

/// The payload of the only record in `bytes`. The buffer itself is returned, which is cheaper than
/// sharing it.
fn only_payload(mut bytes: Bytes) -> Bytes {
    let length = bytes[PREFIX_BYTES..].first_chunk::<4>();
    let length = u32::from_le_bytes(*length.expect("it was decoded")) as usize;
    bytes.advance(HEAD_BYTES);
    bytes.truncate(length);
    bytes
}

/// Verifies the records of a part, whose bytes were read elsewhere.
///
/// # Errors
/// The first damaged record.
pub(crate) fn check_part<F: Fs>(
    part: &Part<F>,
    cluster: u32,
    bytes: &[u8],
) -> Result<(), Corruption> {
    for_each_record(part, cluster, bytes, |_, _| ())
}

/// Checks the place of a part. It comes from the segment's index, which may have been damaged since
/// it was checked.
pub(crate) fn check_place<F: Fs>(part: &Part<F>) -> Result<(), Corruption> {
    if part.bytes.is_empty() || part.bytes.end > part.segment.bytes {
        let fault = Fault::new(Check::Length, part.segment.bytes, part.bytes.end);
        let (offset, index) = (part.bytes.start, part.indexes.start);
        return Err(corruption(part, offset, index, BadRecord::unnamed(fault)));
    }
    Ok(())
}

/// Calls `visit` with each record of the part and its place in `bytes`, the bytes of the part.
fn for_each_record<'a, F: Fs>(
    part: &Part<F>,
    cluster: u32,
    bytes: &'a [u8],
    mut visit: impl FnMut(usize, Stored<'a>),
) -> Result<(), Corruption> {
    let mut offset = part.bytes.start;
    for index in part.indexes.clone() {
        let at = (offset - part.bytes.start) as usize;
        let corrupt = |bad: BadRecord| corruption(part, offset, index, bad);
        let record = bytes.get(at..).unwrap_or(&[]);
        let stored = decode_stored(cluster, part.segment.nonce, offset, record).map_err(corrupt)?;
        if stored.header.index != index {
            let fault = Fault::new(Check::Index, index, stored.header.index);
            return Err(corrupt(BadRecord::unnamed(fault)));
        }
        offset = stored.end;
        visit(at, stored);
    }
    Ok(())
}

fn corruption<F: Fs>(part: &Part<F>, offset: u64, index: u64, bad: BadRecord) -> Corruption {
    let term = bad
        .names
        .filter(|names| names.index == index)
        .map(|names| names.term);
    let block = Corruption::of_block(&part.segment.path, offset, bad.fault);
    Corruption {
        index: Some(index),
        term,
        ..block
    }
}
