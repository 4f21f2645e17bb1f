//! The file format of bbolt: two meta pages, and a B+ tree whose values are further trees, the buckets.
//!
//! ```text
//!  node     page (8)  kind (2)  elements (2)  further pages (4)  elements  their keys and values
//!  branch   element: distance to the key (4)  its length (4)  page of the child (8)
//!  leaf     element: flags (4)  distance to the key (4)  its length (4)  length of the value (4)
//!  bucket   page of the root (8)  sequence (8)  with page 0: the only leaf
//!  meta     magic (4)  version (4)  page size (4)  flags (4)  top bucket (16)  free list (8)
//!           pages (8)  transaction (8)  checksum (8)
//! ```
//!
//! Numbers are little-endian. Only the meta pages have a checksum.

pub(crate) mod read;
pub(crate) mod write;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;

const HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;
const BUCKET_BYTES: usize = 16;
/// Without the checksum.
const META_BYTES: usize = 56;
const META_PAGES: u64 = 2;

const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META: u16 = 4;

/// FNV-1a.
fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    })
}
