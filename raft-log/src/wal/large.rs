//! Segments for entries that do not fit into one of the usual size.
//!
//! Such a segment is allocated when its entry arrives. It never joins the spares, so these all have
//! one size.

use std::sync::atomic::Ordering;

use super::Wal;
use crate::error::WalError;
use crate::format::SEAL_PAGE_BYTES;
use crate::fs::Fs;
use crate::options::Options;
use crate::pending::Place;
use crate::segment::{Spare, allocate};

impl<F: Fs> Wal<F> {
    /// Accepts entries beyond [`Options::payload_bytes_max`] from here on, up to the limit of a
    /// record. Each gets a larger segment. An append with such an entry may take the log beyond
    /// [`Options::max_bytes`], unless it is beyond that already.
    ///
    /// A follower needs this: it cannot refuse an entry of a leader that has larger segments.
    pub fn accept_large_entries(&mut self) {
        self.accepts_large = true;
    }

    /// The largest payload that this log takes.
    pub(super) fn payload_bytes_max(&self) -> u64 {
        if self.accepts_large {
            crate::record::PAYLOAD_BYTES_MAX as u64
        } else {
            self.options.payload_bytes_max()
        }
    }

    /// The size of a new segment that begins with a payload of this size.
    pub(super) fn segment_bytes_for(&self, payload_bytes: u64) -> u64 {
        let least = payload_bytes.next_multiple_of(SEAL_PAGE_BYTES);
        let mut bytes = self.options.segment_bytes.max(least);
        while !Place::fresh(bytes).fits(payload_bytes) {
            bytes += SEAL_PAGE_BYTES;
        }
        bytes
    }

    /// Allocates segments of these sizes: all of them or, on an error, none.
    pub(super) fn allocate_large(
        &self,
        sizes: &[u64],
        options: &Options,
    ) -> Result<Vec<Spare<F>>, WalError> {
        let mut spares = Vec::new();
        for &segment_bytes in sizes {
            let options = Options {
                segment_bytes,
                ..options.clone()
            };
            let number = self.shared.pool().take_number();
            let zeroing = self.shared.pool().zeroing;
            match allocate(&self.fs, &self.dir, &options, number, zeroing) {
                Ok(spare) => {
                    self.shared.bytes.fetch_add(spare.bytes, Ordering::Relaxed);
                    spares.push(spare);
                }
                Err(error) => {
                    spares.into_iter().for_each(|spare| self.give_back(spare));
                    return Err(self.shared.fail_unless_full(error));
                }
            }
        }
        Ok(spares)
    }

    /// Takes a segment for copies of damaged entries, whatever the size limit. A node whose log is
    /// full and damaged needs these copies first: without them it cannot apply entries, take a
    /// snapshot or purge.
    pub(super) fn take_spare_for_copies(&mut self, bytes: u64) -> Result<Spare<F>, WalError> {
        let size = self.segment_bytes_for(bytes);
        let spare = if size == self.options.segment_bytes {
            self.reserve_spares(1, u64::MAX, &self.options)?;
            self.shared.pool().ready.pop()
        } else {
            self.allocate_large(&[size], &self.options)?.pop()
        };
        Ok(spare.expect("one was reserved or allocated"))
    }

    /// Returns a segment that was not used.
    pub(super) fn give_back(&self, spare: Spare<F>) {
        if spare.bytes == self.options.segment_bytes {
            return self.shared.pool().ready.push(spare);
        }
        // If this fails, the next open removes the file.
        if self.fs.remove(&spare.path).is_ok() {
            self.shared.bytes.fetch_sub(spare.bytes, Ordering::Relaxed);
        }
    }
}
