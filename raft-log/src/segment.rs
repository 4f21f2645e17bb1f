//! The states of a segment file: temporary -> spare -> tail -> sealed -> spare again, or removed.
//!
//! ```text
//! spare-N.tmp   allocated, zeroed, synced      a crash before the rename: removed by the next open
//! spare-N       ready, no header yet, or an    kept by the next open
//!               old one that is ignored
//! segment-N     header synced, name synced     part of the log, takes records until it is full
//! repair-N      the same                       copies of entries that were damaged elsewhere
//! ```

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, Weak};

use crate::dir;
use crate::error::{IoContext, IoFault, WalError};
use crate::format::{
    Footer, SEAL_FOOTER_BYTES, SEAL_LINE_BYTES, SEGMENT_HEADER_BYTES, SEGMENT_HEADER_USED,
    SealLine, SegmentHeader, footer_offset, records_end,
};
use crate::fs::{File, Fs, Map, is_no_space};
use crate::options::{Binding, Options};
use crate::seal::seal_next;
use crate::view::Shared;
use crate::zeros::{self, Zeroing};

/// A segment in use.
#[derive(Debug)]
pub(crate) struct Segment<F: Fs> {
    pub(crate) number: u64,
    pub(crate) nonce: u64,
    /// Index of its first entry.
    pub(crate) base: u64,
    pub(crate) bytes: u64,
    header: SegmentHeader,
    pub(crate) path: PathBuf,
    pub(crate) file: F::File,
    pub(crate) map: <F::File as File>::Map,
}

impl<F: Fs> Segment<F> {
    pub(crate) fn new(
        path: PathBuf,
        file: F::File,
        header: &SegmentHeader,
    ) -> Result<Segment<F>, IoFault> {
        let map = file.map(header.segment_bytes).during("map", &path)?;
        let SegmentHeader {
            number,
            nonce,
            base,
            segment_bytes,
            ..
        } = *header;
        Ok(Segment {
            number,
            nonce,
            base,
            bytes: segment_bytes,
            header: *header,
            path,
            file,
            map,
        })
    }

    pub(crate) fn header(&self) -> SegmentHeader {
        self.header
    }

    /// Reads a line of the index, which has `lines` lines.
    pub(crate) fn line(&self, at: u64, lines: u64) -> std::io::Result<SealLine> {
        let mut bytes = [0; SEAL_LINE_BYTES as usize];
        let begin = records_end(self.bytes, lines);
        self.map.read(begin + at * SEAL_LINE_BYTES, &mut bytes)?;
        Ok(SealLine::decode(&bytes))
    }
}

/// The segment that takes the next records.
#[derive(Debug)]
pub(crate) struct TailSegment<F: Fs> {
    pub(crate) segment: Arc<Segment<F>>,
    /// Offset after the last synced record.
    pub(crate) end: u64,
    pub(crate) count: u64,
    /// The segment takes no more records, because it was cut while a reader held it: published
    /// bytes must not change.
    pub(crate) full: bool,
}

/// A segment prepared in advance: allocated and synced, but not part of the log.
#[derive(Debug)]
pub(crate) struct Spare<F: Fs> {
    pub(crate) path: PathBuf,
    pub(crate) file: F::File,
    pub(crate) bytes: u64,
    /// Whether the file was a segment before, and is full of old records.
    pub(crate) recycled: bool,
}

/// The spares that are ready, and the number for the next one.
#[derive(Debug)]
pub(crate) struct Pool<F: Fs> {
    pub(crate) ready: Vec<Spare<F>>,
    pub(crate) preparing: usize,
    pub(crate) next_number: u64,
    /// Whether the last attempt to allocate a spare found no space on the disk.
    pub(crate) found_no_space: bool,
    pub(crate) zeroing: Zeroing,
}

/// Does work that should not hold up the writer: it prepares segments in advance, so that an append
/// never waits for an allocation, and gives full segments their index.
///
/// Cheap to clone. Call [`work`](Preparer::work) on a helper thread after each sync, or whenever
/// [`prepared_bytes`](crate::Wal::prepared_bytes) runs low.
#[derive(Clone, Debug)]
pub struct Preparer<F: Fs> {
    pub(crate) fs: F,
    pub(crate) dir: PathBuf,
    pub(crate) binding: Binding,
    pub(crate) options: Options,
    pub(crate) shared: Arc<Shared<F>>,
    /// The directory's lock, as long as the log is open.
    pub(crate) lock: Weak<F::Lock>,
}

impl<F: Fs> Preparer<F> {
    /// Prepares one spare segment and seals one full one, as far as needed. Returns whether there
    /// was anything to do.
    ///
    /// # Errors
    /// As for [`prepare_spare`](Preparer::prepare_spare).
    pub fn work(&self) -> Result<bool, WalError> {
        match self.prepare_spare() {
            // An index needs no space.
            Err(full @ WalError::NoSpace { .. }) => self.seal().and(Err(full)),
            result => Ok(result? | self.seal()?),
        }
    }

    /// Writes the index of the oldest full segment that has none. With it the segment is opened
    /// without being read, and needs no memory for each entry. Returns whether there was such a
    /// segment.
    ///
    /// # Errors
    /// After [`WalError::Io`] the log is poisoned.
    pub fn seal(&self) -> Result<bool, WalError> {
        if self.shared.is_poisoned() {
            return Err(WalError::Poisoned);
        }
        let Some(_lock) = self.lock.upgrade() else {
            return Ok(false);
        };
        seal_next(&self.shared, self.binding)
    }

    /// Allocates, zeroes and syncs one spare segment, unless enough are ready, the log has reached
    /// its size limit, or it was closed. Returns whether one was prepared.
    ///
    /// The directory stays locked until this returns, so that the next owner never finds an
    /// unfinished file.
    ///
    /// # Errors
    /// [`WalError::NoSpace`] is harmless: try again later. After [`WalError::Io`] the log is
    /// poisoned: a disk that loses one write cannot be trusted with the next.
    pub fn prepare_spare(&self) -> Result<bool, WalError> {
        if self.shared.is_poisoned() {
            return Err(WalError::Poisoned);
        }
        let Some(_lock) = self.lock.upgrade() else {
            return Ok(false);
        };
        let Some(number) = self.reserve_number() else {
            return Ok(false);
        };
        let options = self.shared.headroom.added_to(&self.options);
        let zeroing = self.shared.pool().zeroing;
        let result = allocate(&self.fs, &self.dir, &options, number, zeroing);
        self.shared.take_spare(result)?;
        Ok(true)
    }

    fn reserve_number(&self) -> Option<u64> {
        let limit = self.shared.limit(&self.options);
        let mut pool = self.shared.pool();
        let ahead = pool.ready.len() + pool.preparing;
        let bytes = pool.bytes(&self.shared, &self.options);
        let wanted =
            ahead < self.options.spare_segments && bytes + self.options.segment_bytes <= limit;
        // An earlier failure does not predict the next attempt, which is made when a spare has been
        // used up.
        pool.found_no_space &= wanted;
        wanted.then(|| pool.reserve())
    }
}

impl<F: Fs> Pool<F> {
    pub(crate) fn empty() -> Pool<F> {
        Pool {
            ready: Vec::new(),
            preparing: 0,
            next_number: 1,
            found_no_space: false,
            zeroing: Zeroing::Whole,
        }
    }

    /// Bytes of all segments and spares, including spares under preparation.
    pub(crate) fn bytes(&self, shared: &Shared<F>, options: &Options) -> u64 {
        shared.bytes.load(Ordering::Relaxed) + self.preparing as u64 * options.segment_bytes
    }

    pub(crate) fn reserve(&mut self) -> u64 {
        self.preparing += 1;
        self.take_number()
    }

    pub(crate) fn take_number(&mut self) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        number
    }
}

impl<F: Fs> Shared<F> {
    pub(crate) fn pool(&self) -> std::sync::MutexGuard<'_, Pool<F>> {
        // After a panic elsewhere the pool is still consistent: each change of it is a single step.
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The size limit of the log. The newest segment is never purged, so there must be room for
    /// another one beside it, however large it is.
    pub(crate) fn limit(&self, options: &Options) -> u64 {
        let newest = self.view().segments.back().map_or(0, |it| it.segment.bytes);
        options.max_bytes.max(newest + options.segment_bytes)
    }

    /// Adds a spare that was allocated under a [reserved](Pool::reserve) number, or notes why there
    /// is none.
    pub(crate) fn take_spare(&self, allocated: Result<Spare<F>, WalError>) -> Result<(), WalError> {
        let mut pool = self.pool();
        pool.preparing -= 1;
        pool.found_no_space = matches!(allocated, Err(WalError::NoSpace { .. }));
        match allocated {
            Ok(spare) => {
                self.bytes.fetch_add(spare.bytes, Ordering::Relaxed);
                pool.ready.push(spare);
                Ok(())
            }
            Err(error) => {
                drop(pool);
                Err(self.fail_unless_full(error))
            }
        }
    }
}

/// Makes one spare. After an error nothing of it is left.
pub(crate) fn allocate<F: Fs>(
    fs: &F,
    dir: &Path,
    options: &Options,
    number: u64,
    zeroing: Zeroing,
) -> Result<Spare<F>, WalError> {
    check_space(fs, dir, options)?;
    let path = dir::spare_path(dir, number);
    let temporary = dir::temporary_path(&path);
    let file = fs
        .create_new(&temporary)
        .during("create", &temporary)
        .map_err(|fault| no_space(fault, options))?;
    let bytes = options.segment_bytes;
    let result = zeros::prepare(&file, &temporary, bytes, zeroing)
        .and_then(|()| fs.rename(&temporary, &path).during("rename", &temporary))
        .and_then(|()| fs.sync_dir(dir).during("sync", dir));
    match result {
        Ok(()) => Ok(Spare {
            path,
            file,
            bytes,
            recycled: false,
        }),
        Err(fault) => {
            // If this fails too, the first error is the one to report, and the next open removes
            // the file.
            let _ = fs.remove(&temporary);
            Err(no_space(fault, options))
        }
    }
}

fn check_space<F: Fs>(fs: &F, dir: &Path, options: &Options) -> Result<(), WalError> {
    let available = fs.available_bytes(dir).during("measure", dir)?;
    let needed = options.segment_bytes + options.reserve_bytes;
    if available < needed {
        return Err(WalError::NoSpace { needed, available });
    }
    Ok(())
}

fn no_space(fault: IoFault, options: &Options) -> WalError {
    if is_no_space(&fault.source) {
        WalError::NoSpace {
            needed: options.segment_bytes,
            available: 0,
        }
    } else {
        WalError::Io(fault)
    }
}

/// Turns a spare into the segment that `header` describes. The order is: header in both copies,
/// sync, name, sync of the directory.
pub(crate) fn activate<F: Fs>(
    fs: &F,
    dir: &Path,
    binding: Binding,
    spare: Spare<F>,
    header: &SegmentHeader,
) -> Result<Arc<Segment<F>>, IoFault> {
    let Spare {
        path: spare_path,
        file,
        ..
    } = spare;
    write_headers(&file, &spare_path, binding, header)?;
    let path = if header.repairs {
        dir::repair_path(dir, header.number)
    } else {
        dir::segment_path(dir, header.number)
    };
    fs.rename(&spare_path, &path)
        .during("rename", &spare_path)?;
    fs.sync_dir(dir).during("sync", dir)?;
    Segment::new(path, file, header).map(Arc::new)
}

/// Writes the metadata of a segment to its front and to its end, and syncs them: one bad page
/// leaves the other copy.
pub(crate) fn write_headers<T: File>(
    file: &T,
    path: &Path,
    binding: Binding,
    header: &SegmentHeader,
) -> Result<(), IoFault> {
    let footer = Footer::open(header).encode(binding);
    file.write_at(&header.encode(binding), 0)
        .and_then(|()| file.write_at(&footer, footer_offset(header.segment_bytes)))
        .during("write", path)?;
    file.sync_data().during("sync", path)
}

/// Erases the metadata of a recycled file, so that it is not taken for a segment, whatever its name
/// is.
pub(crate) fn wipe_headers<T: File>(file: &T, path: &Path, bytes: u64) -> Result<(), IoFault> {
    let zeros = [0; SEAL_FOOTER_BYTES as usize];
    file.write_at(&[0; SEGMENT_HEADER_USED], 0)
        .and_then(|()| file.write_at(&zeros, footer_offset(bytes)))
        .during("write", path)?;
    file.sync_data().during("sync", path)
}

/// The tail for a segment without records.
pub(crate) fn fresh_tail<F: Fs>(segment: Arc<Segment<F>>) -> TailSegment<F> {
    TailSegment {
        segment,
        end: SEGMENT_HEADER_BYTES,
        count: 0,
        full: false,
    }
}
