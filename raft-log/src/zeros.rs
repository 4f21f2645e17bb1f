//! The zeros that a segment gets before its records.
//!
//! The first write to a reserved block changes the metadata of the file, which makes its sync
//! slower. Zeros take that cost ahead of the records, but send each block to the disk twice.

use std::io;
use std::ops::Range;
use std::path::Path;

use crate::error::{IoContext, IoFault};
use crate::format::records_end;
use crate::fs::{File, Fs};
use crate::segment::TailSegment;

/// The kernel keeps a file in the pieces in which it was first written. Each sync walks through a
/// whole piece, and large appends pay for each piece.
const PIECE_BYTES: u64 = 64 << 10;
/// Bytes between two syncs while a spare is zeroed, so that the appends of the log thread never
/// wait for a whole segment.
const SYNC_BYTES: u64 = 8 << 20;

/// About what a journal writes for a change of metadata. Zeros cost more for a larger group.
const SMALL_GROUP_BYTES: u64 = 16 << 10;
/// The tail is zeroed up to the next multiple of this size.
const AHEAD_BYTES: u64 = 256 << 10;
/// About this many groups make up their average size.
const AVERAGED_GROUPS: u64 = 64;

/// When a segment gets its zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Zeroing {
    /// All of them, before it becomes a spare.
    Whole,
    /// See [`Wal::zero_on_demand`](crate::Wal::zero_on_demand).
    OnDemand,
}

/// Zeroes the tail ahead of small groups.
#[derive(Debug, Default)]
pub(crate) struct TailZeros {
    average_group_bytes: u64,
    /// The number of a segment, and the offset up to which it was zeroed.
    zeroed: (u64, u64),
}

impl TailZeros {
    /// Follows a group that was written up to `end` and is not synced yet.
    pub(crate) fn follow<F: Fs>(&mut self, tail: &TailSegment<F>, end: u64) -> io::Result<()> {
        let (segment, average) = (&tail.segment, &mut self.average_group_bytes);
        *average = (*average * (AVERAGED_GROUPS - 1) + end - tail.end) / AVERAGED_GROUPS;
        let is_written = segment.header().recycled || (segment.number, end) < self.zeroed;
        if is_written || *average >= SMALL_GROUP_BYTES {
            return Ok(());
        }
        // A torn write must not reach the page of the footer.
        let limit = records_end(segment.bytes, tail.count);
        let ahead = (end + 1).next_multiple_of(AHEAD_BYTES).min(limit);
        self.zeroed = (segment.number, ahead);
        write_in_pieces(&segment.file, end..ahead, SMALL_GROUP_BYTES)
    }
}

/// Gives a new file its blocks, durably.
pub(crate) fn prepare(
    file: &impl File,
    path: &Path,
    bytes: u64,
    zeroing: Zeroing,
) -> Result<(), IoFault> {
    file.allocate(bytes).during("allocate", path)?;
    if zeroing == Zeroing::Whole {
        for start in (0..bytes).step_by(SYNC_BYTES as usize) {
            if start > 0 {
                file.sync_data().during("sync", path)?;
            }
            write(file, start..bytes.min(start + SYNC_BYTES)).during("write", path)?;
        }
    }
    file.sync_all().during("sync", path)
}

pub(crate) fn write(file: &impl File, range: Range<u64>) -> io::Result<()> {
    write_in_pieces(file, range, PIECE_BYTES)
}

fn write_in_pieces(file: &impl File, mut range: Range<u64>, piece_bytes: u64) -> io::Result<()> {
    let zeros = vec![0; piece_bytes as usize];
    while !range.is_empty() {
        let end = range
            .end
            .min((range.start + 1).next_multiple_of(piece_bytes));
        file.write_at(&zeros[..(end - range.start) as usize], range.start)?;
        range.start = end;
    }
    Ok(())
}
