//! Limits of a log. Each has its unit in its name.

use crate::format::{SEAL_FOOTER_BYTES, SEAL_PAGE_BYTES, SEGMENT_HEADER_BYTES};

/// Size of the smallest segment: one page of header, one reserved for the index, two for records.
pub const SEGMENT_BYTES_MIN: u64 = 16 << 10;
/// Size of the largest segment: offsets inside a segment are stored as 32-bit numbers.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// The node and the cluster that files belong to. A log refuses files with another binding.
///
/// ```
/// # use raft_log::{Binding, Options, OsFs, Wal};
/// # let (dir, binding) = (tempfile::tempdir()?, Binding { cluster: 1, node: 1 });
/// # let options = Options { segment_bytes: 1 << 16, ..Options::default() };
/// # let (mut wal, _) = Wal::open_or_create(&OsFs, &dir, binding, options.clone())?;
/// # wal.close()?;
/// let other = Binding { cluster: 1, node: 2 }; // The log belongs to node 1.
/// assert!(Wal::open_or_create(&OsFs, &dir, other, options).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Binding {
    /// Cluster id. It also seeds every record checksum.
    pub cluster: u32,
    /// Node id.
    pub node: u64,
}

/// Limits of a log.
///
/// ```
/// let options = raft_log::Options { segment_bytes: 1 << 20, ..Default::default() };
/// assert_eq!(options.check(), Ok(()));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size of each new segment, a multiple of 4096 between [`SEGMENT_BYTES_MIN`] and
    /// [`SEGMENT_BYTES_MAX`]. Existing segments of another size stay as they are.
    pub segment_bytes: u64,
    /// Maximum total size of segments and spares. At the limit no spare is prepared, and an append
    /// is refused with [`WalError::NoSpace`](crate::WalError::NoSpace) until entries were purged.
    /// Only copies of damaged entries and [large entries](crate::Wal::accept_large_entries) may
    /// exceed it.
    pub max_bytes: u64,
    /// Bytes of the file system that must stay free: an allocation that would leave less is
    /// refused.
    pub reserve_bytes: u64,
    /// Number of spare segments that [`Preparer`](crate::Preparer) keeps ready. One is enough
    /// unless a segment fills faster than the next one can be zeroed.
    pub spare_segments: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            segment_bytes: 64 << 20,
            max_bytes: 1 << 30,
            reserve_bytes: 64 << 20,
            spare_segments: 1,
        }
    }
}

/// Options that cannot work.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OptionsError {
    /// The segment size is out of bounds or not a multiple of 4096.
    #[error(
        "segment size {bytes}: must be a multiple of 4096 between {SEGMENT_BYTES_MIN} and {SEGMENT_BYTES_MAX}"
    )]
    SegmentBytes {
        /// The requested size.
        bytes: u64,
    },
    /// The limit has no room for two segments, one in use and one spare.
    #[error("log size limit {max_bytes}: must be at least two segments of {segment_bytes} bytes")]
    MaxBytes {
        /// The requested limit.
        max_bytes: u64,
        /// The requested segment size.
        segment_bytes: u64,
    },
}

impl Options {
    /// Checks that these options can work.
    ///
    /// # Errors
    /// [`OptionsError`] names the option that cannot.
    pub fn check(&self) -> Result<(), OptionsError> {
        let bytes = self.segment_bytes;
        let in_bounds = (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&bytes);
        if !in_bounds || !bytes.is_multiple_of(SEAL_PAGE_BYTES) {
            return Err(OptionsError::SegmentBytes { bytes });
        }
        if self.max_bytes < 2 * bytes {
            return Err(OptionsError::MaxBytes {
                max_bytes: self.max_bytes,
                segment_bytes: bytes,
            });
        }
        Ok(())
    }

    /// Size of the largest payload that fits into a segment of this size.
    #[must_use]
    pub fn payload_bytes_max(&self) -> u64 {
        let room =
            crate::format::records_end(self.segment_bytes, 1).saturating_sub(SEGMENT_HEADER_BYTES);
        room.saturating_sub(crate::format::stored_bytes(0))
            .min(crate::record::PAYLOAD_BYTES_MAX as u64)
    }
}

const _: () =
    assert!(SEGMENT_BYTES_MIN >= SEGMENT_HEADER_BYTES + SEAL_PAGE_BYTES + SEAL_FOOTER_BYTES);
const _: () = assert!(SEGMENT_BYTES_MAX <= u32::MAX as u64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_pass_and_impossible_sizes_are_refused() {
        assert_eq!(Options::default().check(), Ok(()));
        for bytes in [0, 4096, SEGMENT_BYTES_MIN + 1, SEGMENT_BYTES_MAX * 2] {
            let options = Options {
                segment_bytes: bytes,
                ..Options::default()
            };
            assert_eq!(options.check(), Err(OptionsError::SegmentBytes { bytes }));
        }
        let options = Options {
            max_bytes: 100 << 20,
            ..Options::default()
        };
        assert!(matches!(
            options.check(),
            Err(OptionsError::MaxBytes { .. })
        ));
    }
}
