//! The encoding of commands, answers and values of the users' state machines.

pub(crate) mod faithful;
pub(crate) mod outline;
pub(crate) mod shape;
mod traced;

use kvd_api::wording::counted;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::faithful::encode_checked;

/// Why a value cannot be encoded or decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The `Serialize` implementation failed, or needs something that the encoding does not
    /// support.
    #[error("it cannot be encoded: {0}")]
    Encode(String),
    /// The bytes are not a value of this type.
    #[error("it cannot be decoded: {0}")]
    Decode(String),
    /// Bytes follow the value.
    #[error("it cannot be decoded: {} after its end", counted(.0, "byte"))]
    Trailing(usize),
}

/// Encodes a value.
///
/// # Errors
/// The type cannot be encoded.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, CodecError> {
    postcard::to_extend(value, Vec::new()).map_err(|error| CodecError::Encode(error.to_string()))
}

/// Decodes a value. It must use all bytes.
///
/// # Errors
/// The bytes are not a value of this type.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let (value, rest) =
        postcard::take_from_bytes(bytes).map_err(|error| CodecError::Decode(error.to_string()))?;
    match rest.len() {
        0 => Ok(value),
        more => Err(CodecError::Trailing(more)),
    }
}

/// The checks take more stack for each level of a value than postcard does. They must not stop a
/// node at a value that postcard can carry.
fn with_stack<R>(level: impl FnOnce() -> R) -> R {
    const FREE_BYTES_MIN: usize = 256 << 10;
    const GROWTH_BYTES: usize = 2 << 20;
    stacker::maybe_grow(FREE_BYTES_MIN, GROWTH_BYTES, level)
}
