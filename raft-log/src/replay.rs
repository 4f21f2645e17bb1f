//! Reads a range of entries to its end, or to an error.

use std::iter::FusedIterator;
use std::ops::{Bound, Range, RangeBounds};
use std::vec;

use crate::error::ReadError;
use crate::fs::Fs;
use crate::reader::{Reader, StoredEntry};

/// How much is read at a time.
const BATCH_BYTES: u64 = 1 << 20;

/// The entries of a range, in order. [`Reader::replay`] creates it and has an example.
#[derive(Debug)]
#[must_use = "nothing is read until `next` is called"]
pub struct Replay<F: Fs> {
    reader: Reader<F>,
    batch: vec::IntoIter<StoredEntry>,
    unread: Range<u64>,
}

impl<F: Fs> Reader<F> {
    /// Iterates over the entries of a range; `..` means all that are synced at the time of the call.
    /// About 1 MiB of them is in memory at a time.
    ///
    /// An entry that is damaged, purged or not in the log is an error, and the last item. So a
    /// replay without an error has had every entry. If the log is truncated and written again during
    /// a replay, it may return entries from before and after that.
    ///
    /// ```
    /// # fn example(wal: raft_log::Wal<raft_log::OsFs>) -> Result<(), raft_log::ReadError> {
    /// for entry in wal.reader().replay(..) {
    ///     println!("{}", entry?.payload.escape_ascii());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn replay(&self, range: impl RangeBounds<u64>) -> Replay<F> {
        let start = match range.start_bound() {
            Bound::Included(first) => *first,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => self.first_index(),
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => self.last_index() + 1,
        };
        Replay {
            reader: self.clone(),
            batch: vec::IntoIter::default(),
            unread: start..end,
        }
    }
}

impl<F: Fs> Iterator for Replay<F> {
    type Item = Result<StoredEntry, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.batch.len() == 0 && !self.unread.is_empty() {
            let unread = std::mem::take(&mut self.unread);
            let batch = match self.reader.entries(unread.clone(), BATCH_BYTES) {
                Ok(batch) => batch,
                Err(error) => return Some(Err(error)),
            };
            let last = batch.last().expect("a read returns at least one entry");
            self.unread = last.index + 1..unread.end;
            self.batch = batch.into_iter();
        }
        self.batch.next().map(Ok)
    }
}

impl<F: Fs> FusedIterator for Replay<F> {}
