//! Appending without a checksum from the caller.

use super::{EntryRef, Wal};
use crate::error::WalError;
use crate::fs::Fs;
use crate::record::payload_checksum;

/// The kind of an entry whose caller named none.
const PLAIN_KIND: u8 = 1;

impl<F: Fs> Wal<F> {
    /// Accepts a payload for the next [`sync`](Wal::sync), and returns its index.
    ///
    /// The entry gets kind 1 and the term of the entry before it, or term 1 in a new log.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let dir = tempfile::tempdir()?;
    /// # let binding = Binding { cluster: 1, node: 1 };
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
    /// let first = wal.append_payload(b"set x 1")?;
    /// let last = wal.append_payload(b"set y 2")?;
    /// wal.sync()?; // Both are durable, with one sync.
    ///
    /// let entries = wal.reader().replay(first..=last).collect::<Result<Vec<_>, _>>()?;
    /// assert_eq!(entries[1].payload, "set y 2");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`append`](Wal::append).
    pub fn append_payload(&mut self, payload: &[u8]) -> Result<u64, WalError> {
        let index = self.last_index + 1;
        self.append_entry(index, self.last_term.max(1), PLAIN_KIND, payload)?;
        Ok(index)
    }

    /// Accepts an entry of a consensus protocol for the next [`sync`](Wal::sync), and computes its
    /// checksum. `index` must be the next one, and `kind` is any number but 0.
    ///
    /// ```
    /// # use raft_log::{Binding, Options, OsFs, Wal};
    /// # let dir = tempfile::tempdir()?;
    /// # let binding = Binding { cluster: 1, node: 1 };
    /// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
    /// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options)?;
    /// let (index, term, kind) = (1, 7, 2);
    /// wal.append_entry(index, term, kind, b"set x 1")?;
    /// wal.sync()?;
    /// assert_eq!(wal.term(index), Some(term));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`append`](Wal::append).
    pub fn append_entry(
        &mut self,
        index: u64,
        term: u64,
        kind: u8,
        payload: &[u8],
    ) -> Result<(), WalError> {
        self.append(&[EntryRef {
            index,
            term,
            kind,
            payload,
            payload_crc: payload_checksum(self.binding.cluster, payload),
        }])
    }
}
