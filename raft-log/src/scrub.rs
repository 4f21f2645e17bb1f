//! Scrubbing: reading through the log piece by piece, to find damaged entries before they are
//! needed.

use std::io;
use std::ops::Range;

use crate::error::{Corruption, IoFault, ReadError};
use crate::format::{Check, Fault};
use crate::fs::{File, Fs};
use crate::mirrored::EIO;
use crate::reader::{Reader, StoredEntry, check_part, check_place, decode_part};
use crate::view::Part;

/// Reads through the whole log again and again, and verifies it.
///
/// It reads from the medium and not from memory, and treats a place that the medium cannot read as
/// damage like any other. The caller decides how fast it goes: by the number of bytes in each
/// [`step`](Scrub::step), and the pauses between them.
#[derive(Debug)]
pub struct Scrub<F: Fs> {
    reader: Reader<F>,
    next: u64,
}

/// The result of one step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scrubbed {
    /// The entries that were verified.
    pub indexes: Range<u64>,
    /// Their stored size.
    pub bytes: u64,
    /// The damaged ones.
    pub damaged: Vec<Corruption>,
    /// Whether the end of the log was reached: the next step begins at its front.
    pub is_round_done: bool,
}

impl<F: Fs> Reader<F> {
    /// Returns a [`Scrub`] that begins at the front of the log.
    #[must_use]
    pub fn scrub(&self) -> Scrub<F> {
        self.scrub_from(0)
    }

    /// Returns a [`Scrub`] whose first round begins at `index`.
    #[must_use]
    pub fn scrub_from(&self, index: u64) -> Scrub<F> {
        Scrub {
            reader: self.clone(),
            next: index,
        }
    }
}

impl<F: Fs> Scrub<F> {
    /// Verifies the next entries, of about `max_bytes` stored bytes and at least one.
    ///
    /// # Errors
    /// [`ReadError::Io`] for any failure of the file system except unreadable bytes.
    pub fn step(&mut self, max_bytes: u64) -> Result<Scrubbed, ReadError> {
        self.advance(max_bytes, None)
    }

    /// As [`step`](Scrub::step), but reads through the page cache, and adds the intact entries to
    /// `entries`. Unlike a [`Reader`], it survives a place that the medium cannot read.
    ///
    /// # Errors
    /// As for [`step`](Scrub::step).
    pub fn read(
        &mut self,
        max_bytes: u64,
        entries: &mut Vec<StoredEntry>,
    ) -> Result<Scrubbed, ReadError> {
        self.advance(max_bytes, Some(entries))
    }

    fn advance(
        &mut self,
        max_bytes: u64,
        entries: Option<&mut Vec<StoredEntry>>,
    ) -> Result<Scrubbed, ReadError> {
        let start = self.next.max(self.reader.first_index());
        let end = self.reader.last_index() + 1;
        let mut found = Scrubbed {
            indexes: start..start,
            ..Scrubbed::default()
        };
        if start < end {
            self.verify(start..end, max_bytes, &mut found, entries)?;
        }
        found.is_round_done = found.indexes.end >= end;
        self.next = if found.is_round_done {
            0
        } else {
            found.indexes.end
        };
        Ok(found)
    }

    fn verify(
        &self,
        range: Range<u64>,
        max_bytes: u64,
        found: &mut Scrubbed,
        mut entries: Option<&mut Vec<StoredEntry>>,
    ) -> Result<(), ReadError> {
        let held = match self.reader.hold(range.clone(), max_bytes) {
            Ok(held) => held,
            // The entries were purged or cut off meanwhile: the next step continues where the log
            // is then.
            Err(ReadError::Compacted { .. } | ReadError::Unavailable { .. }) => {
                found.indexes.end = range.end;
                return Ok(());
            }
            Err(ReadError::Corrupt(corruption)) => {
                found.indexes.end = range.start + 1;
                found.damaged.push(corruption);
                return Ok(());
            }
            Err(error @ ReadError::Io(_)) => return Err(error),
        };
        for part in held.parts() {
            let good = self.verify_part(part, found, entries.as_deref_mut())?;
            if !good {
                break;
            }
        }
        Ok(())
    }

    /// Verifies records that lie together, up to the first damaged one. Returns whether all are
    /// intact.
    fn verify_part(
        &self,
        part: &Part<F>,
        found: &mut Scrubbed,
        mut entries: Option<&mut Vec<StoredEntry>>,
    ) -> Result<bool, ReadError> {
        if let Err(corruption) = check_place(part) {
            found.indexes.end = part.indexes.start + 1;
            found.damaged.push(corruption);
            return Ok(false);
        }
        let (path, length) = (&part.segment.path, part.bytes.end - part.bytes.start);
        let mut bytes = vec![0; length as usize];
        let (file, cluster) = (&part.segment.file, self.reader.shared.cluster);
        let read = match &mut entries {
            None => read_stored(file, &mut bytes, part.bytes.start)
                .map(|()| check_part(part, cluster, &bytes)),
            Some(entries) => file
                .read_exact_at(&mut bytes, part.bytes.start)
                .map(|()| decode_part(part, cluster, bytes.into(), entries)),
        };
        let (end, damage) = match read {
            Ok(Ok(())) => (part.indexes.end, None),
            Ok(Err(corruption)) => {
                let index = corruption.index.unwrap_or(part.indexes.start);
                (index + 1, Some(corruption))
            }
            // The records are read one by one to find the unreadable ones.
            Err(error)
                if error.raw_os_error() == Some(EIO)
                    && part.indexes.end - part.indexes.start > 1 =>
            {
                let index = part.indexes.start;
                let alone = self.reader.hold(index..index + 1, 0)?;
                for part in alone.parts() {
                    self.verify_part(part, found, entries.as_deref_mut())?;
                }
                return Ok(false);
            }
            Err(error) if error.raw_os_error() == Some(EIO) => {
                let fault = Fault::new(Check::Unreadable, 0u32, EIO.unsigned_abs());
                let block = Corruption::of_block(path, part.bytes.start, fault);
                let index = part.indexes.start;
                let corruption = Corruption {
                    index: Some(index),
                    term: self.reader.term(index),
                    ..block
                };
                (part.indexes.end, Some(corruption))
            }
            Err(error) => return Err(IoFault::new(path, "read", error).into()),
        };
        found.indexes.end = end;
        found.bytes += length;
        let is_good = damage.is_none();
        found.damaged.extend(damage);
        Ok(is_good)
    }
}

/// Fills `bytes` from the medium.
fn read_stored(file: &impl File, bytes: &mut [u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < bytes.len() {
        match file.read_stored_at(&mut bytes[done..], offset + done as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => done += read,
        }
    }
    Ok(())
}
