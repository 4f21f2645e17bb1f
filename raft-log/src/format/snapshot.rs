//! The format of the snapshot file.

use bytes::Bytes;

use super::{
    BlockError, Check, Fault, check_numbers, check_preamble, put_preamble, put_u32, put_u64,
    u32_at, u64_at,
};
use crate::options::Binding;

const MAGIC: [u8; 8] = *b"RLOGSNAP";
const VERSION: u32 = 1;
const CHECKSUM_AT: usize = 44;
const HEADER_BYTES: usize = 48;

/// The state of an application, which replaces the entries up to `index`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshot {
    /// Index of the last entry that the state includes.
    pub index: u64,
    /// Term of that entry.
    pub term: u64,
    /// The state, as the application encoded it.
    pub data: Bytes,
}

pub(crate) fn encode_snapshot(binding: Binding, index: u64, term: u64, data: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0; HEADER_BYTES];
    put_preamble(&mut bytes, MAGIC, VERSION);
    put_u64(&mut bytes, 16, index);
    put_u64(&mut bytes, 24, term);
    put_u64(&mut bytes, 32, binding.node);
    put_u32(&mut bytes, 40, binding.cluster);
    bytes.extend_from_slice(data);
    let crc = checksum(&bytes);
    put_u32(&mut bytes, CHECKSUM_AT, crc);
    bytes
}

pub(crate) fn decode_snapshot(bytes: Bytes, binding: Binding) -> Result<Snapshot, BlockError> {
    check_preamble(&bytes, MAGIC, VERSION)?;
    if bytes.len() < HEADER_BYTES {
        return Err(Fault::new(Check::Length, HEADER_BYTES as u64, bytes.len() as u64).into());
    }
    let (expected, found) = (checksum(&bytes), u32_at(&bytes, CHECKSUM_AT));
    if expected != found {
        return Err(Fault::new(Check::BlockChecksum, expected, found).into());
    }
    let found = Binding {
        cluster: u32_at(&bytes, 40),
        node: u64_at(&bytes, 32),
    };
    if found != binding {
        return Err(BlockError::Foreign { found });
    }
    check_numbers(&bytes, [16, 24])?;
    Ok(Snapshot {
        index: u64_at(&bytes, 16),
        term: u64_at(&bytes, 24),
        data: bytes.slice(HEADER_BYTES..),
    })
}

/// The checksum covers everything except itself.
fn checksum(bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&bytes[..CHECKSUM_AT]);
    hasher.update(&bytes[HEADER_BYTES..]);
    hasher.finalize()
}
