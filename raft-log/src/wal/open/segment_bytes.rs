//! Reads a segment for recovery, and holds one piece of it at a time.
//!
//! After a failed sync, the cache holds other bytes than the disk, and may drop them at any moment.
//! Recovery must write back exactly what it has judged. So a first pass notes a checksum of each
//! piece, and the open fails if a later read differs. The next open then sees the disk.

use std::cell::{Cell, RefCell};
use std::io;
use std::ops::Range;

use bytes::Bytes;

use crate::fs::File;
use crate::mirrored::EIO;
use crate::recovery::Source;

/// Segments are read this many bytes at a time. Around an unreadable place they are read in units.
pub(super) const READ_BYTES: usize = 512 << 10;
const UNIT_BYTES: usize = 512;

/// The bytes of a segment as the first pass has read them.
pub(super) struct SegmentBytes<'a, T> {
    file: &'a T,
    len: usize,
    piece_bytes: usize,
    checksums: Vec<u32>,
    /// Places that the medium cannot read, ascending. They read as zeros.
    pub(super) unreadable: Vec<Range<u64>>,
    /// The piece that was read last, and its number.
    held: RefCell<(usize, Bytes)>,
    failure: Cell<Option<io::Error>>,
}

impl<'a, T: File> SegmentBytes<'a, T> {
    pub(super) fn read(file: &'a T, len: usize, piece_bytes: usize) -> io::Result<Self> {
        let mut segment = SegmentBytes {
            file,
            len,
            piece_bytes,
            checksums: Vec::new(),
            unreadable: Vec::new(),
            held: RefCell::default(),
            failure: Cell::default(),
        };
        for number in 0..len.div_ceil(piece_bytes) {
            let (piece, unreadable) = read_range(file, segment.range_of(number))?;
            segment.checksums.push(crc32fast::hash(&piece));
            segment.unreadable.extend(unreadable);
            segment.held.replace((number, piece.into()));
        }
        Ok(segment)
    }

    /// Fails if a piece could not be read again. Whatever was derived from its bytes is void then.
    pub(super) fn check(&self) -> io::Result<()> {
        self.failure.take().map_or(Ok(()), Err)
    }

    fn range_of(&self, number: usize) -> Range<usize> {
        let start = number * self.piece_bytes;
        start..self.len.min(start + self.piece_bytes)
    }

    /// The bytes from `offset` to the end of its piece.
    fn rest_of_piece(&self, offset: usize) -> Bytes {
        let number = offset / self.piece_bytes;
        let mut held = self.held.borrow_mut();
        if held.0 != number {
            let piece = self.read_again(number).unwrap_or_else(|error| {
                self.failure.set(Some(error));
                vec![0; self.range_of(number).len()]
            });
            *held = (number, piece.into());
        }
        held.1.slice(offset % self.piece_bytes..)
    }

    fn read_again(&self, number: usize) -> io::Result<Vec<u8>> {
        let range = self.range_of(number);
        let (mut piece, holes) = read_range(self.file, range.clone())?;
        // A failing medium may read such a place this time.
        for hole in &self.unreadable {
            if range.contains(&(hole.start as usize)) {
                piece[hole.start as usize - range.start..hole.end as usize - range.start].fill(0);
            }
        }
        if crc32fast::hash(&piece) != self.checksums[number] {
            return Err(if holes.is_empty() {
                io::Error::other("two reads returned different bytes")
            } else {
                io::Error::from_raw_os_error(EIO)
            });
        }
        Ok(piece)
    }
}

impl<T: File> Source for SegmentBytes<'_, T> {
    fn end(&self) -> u64 {
        self.len as u64
    }

    fn at(&self, offset: u64, least: usize) -> Bytes {
        if offset >= self.end() {
            return Bytes::new();
        }
        let offset = offset as usize;
        let least = least.min(self.len - offset);
        let first = self.rest_of_piece(offset);
        if first.len() >= least {
            return first;
        }
        let mut joined = Vec::with_capacity(least);
        while joined.len() < least {
            let next = self.rest_of_piece(offset + joined.len());
            joined.extend_from_slice(&next[..next.len().min(least - joined.len())]);
        }
        joined.into()
    }
}

/// Reads with `pread`, so that an unreadable place is an error and not a signal. Also returns the
/// unreadable units, which are zeros in the bytes.
fn read_range(file: &impl File, range: Range<usize>) -> io::Result<(Vec<u8>, Vec<Range<u64>>)> {
    let mut bytes = vec![0; range.len()];
    let mut unreadable = Vec::new();
    for (chunk, offset) in bytes.chunks_mut(READ_BYTES).zip(range.step_by(READ_BYTES)) {
        match file.read_exact_at(chunk, offset as u64) {
            Err(error) if error.raw_os_error() == Some(EIO) => {
                unreadable.extend(read_in_units(file, chunk, offset as u64));
            }
            result => result?,
        }
    }
    Ok((bytes, unreadable))
}

/// Reads a piece unit by unit. Unreadable units are returned, and filled with zeros.
fn read_in_units<T: File>(file: &T, piece: &mut [u8], offset: u64) -> Vec<Range<u64>> {
    let mut unreadable = Vec::new();
    let mut place = offset;
    for unit in piece.chunks_mut(UNIT_BYTES) {
        let end = place + unit.len() as u64;
        if file.read_exact_at(unit, place).is_err() {
            unit.fill(0);
            unreadable.push(place..end);
        }
        place = end;
    }
    unreadable
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::fs::{Fs, SimFs};

    const LEN: usize = 10_000;

    fn written() -> (impl File, Vec<u8>) {
        let fs = SimFs::new(1);
        fs.create_dir_all(Path::new("/log")).unwrap();
        let file = fs.create_new(Path::new("/log/segment")).unwrap();
        let bytes: Vec<_> = (0..LEN).map(|at| (at % 251) as u8).collect();
        file.write_at(&bytes, 0).unwrap();
        (file, bytes)
    }

    #[test]
    fn ranges_across_pieces_are_those_of_the_file() {
        let (file, bytes) = written();
        let segment = SegmentBytes::read(&file, LEN, 1024).unwrap();
        for offset in [0, 1023, 1024, 9_000, LEN - 1, LEN, 5] {
            for least in [1, 2, 1024, 3_000, 2 * LEN] {
                let found = segment.at(offset as u64, least);
                assert!(found.len() >= least.min(LEN - offset), "{offset} {least}");
                assert!(bytes[offset..].starts_with(&found), "{offset} {least}");
            }
        }
        segment.check().unwrap();
    }

    #[test]
    fn piece_that_differs_from_its_first_read_is_an_error() {
        let (file, _) = written();
        let segment = SegmentBytes::read(&file, LEN, 1024).unwrap();
        file.write_at(&[0; 8], 2_000).unwrap();
        segment.at(0, LEN);
        segment.check().unwrap_err();
    }
}
