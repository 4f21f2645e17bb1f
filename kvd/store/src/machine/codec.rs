//! The encoding of commands, answers and values of the users' state machines.

pub(crate) mod faithful;
pub(crate) mod outline;
pub(crate) mod shape;
mod source;
mod traced;

use kvd_api::wording::counted;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::faithful::encode_checked;
use self::source::Source;

/// The deepest nesting of a checked value. It is part of the format.
const LEVELS_MAX: usize = 1 << 16;
/// The stack that is set aside to decode and drop one level.
const LEVEL_BYTES: usize = 4 << 10;

/// The stack of a thread that runs state machines. Only its used part takes memory.
#[doc(hidden)]
pub const STACK_BYTES: usize = LEVELS_MAX * LEVEL_BYTES;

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
    whole(value, rest)
}

/// Decodes what another program has sent, which may be nested to any depth. The result depends on
/// the build, so it must not decide the outcome of a log entry.
///
/// # Errors
/// The bytes are not a value of this type, or it takes too much stack.
#[doc(hidden)]
pub fn decode_received<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    decode_within(bytes, usize::MAX)
}

pub(super) fn decode_within<T: DeserializeOwned>(
    bytes: &[u8],
    stack_bytes: usize,
) -> Result<T, CodecError> {
    let free = stacker::remaining_stack().unwrap_or(stack_bytes);
    let source = Source::new(bytes, stack_bytes.min(free - free / 16));
    let decoded = T::deserialize(&mut postcard::Deserializer::from_flavor(&source));
    if source.is_too_deep.get() {
        return Err(CodecError::Decode("it is nested too deeply".to_owned()));
    }
    let value = decoded.map_err(|error| CodecError::Decode(error.to_string()))?;
    whole(value, source.rest())
}

fn whole<T>(value: T, rest: &[u8]) -> Result<T, CodecError> {
    match rest.len() {
        0 => Ok(value),
        more => Err(CodecError::Trailing(more)),
    }
}

/// The checks take more stack for each level of a value than postcard does. They must not stop a
/// node at a value that postcard can carry.
fn with_stack_for<R>(levels: usize, run: impl FnOnce() -> R) -> R {
    const FREE_BYTES_MIN: usize = 256 << 10;
    const GROWTH_BYTES: usize = 2 << 20;
    let bytes = levels * LEVEL_BYTES;
    stacker::maybe_grow(bytes + FREE_BYTES_MIN, bytes + GROWTH_BYTES, run)
}
