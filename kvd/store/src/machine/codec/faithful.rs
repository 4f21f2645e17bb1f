//! Encodes only what can be read back as it was.
//!
//! The messages become results of commands, which replicas compare. So they are part of the format,
//! and contain no text of the compiler or of a library.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::CodecError;
use super::shape::Shape;

const NEEDS_NAMES: &str = "#[serde(tag)], #[serde(untagged)] and serde_json::Value need Json<T>";
const NEEDS_LENGTH: &str = "#[serde(flatten)] and sequences of unknown length need Json<T>";
const ALTERED: &str = "it would be read back as another value; look for #[serde(skip)] on a \
    variant, skip_serializing, skip_serializing_if, skip_deserializing, serialize_with, \
    deserialize_with or from";

/// Checks that an encoded value is read back as it was.
pub(crate) type ReadBack = fn(&Shape) -> Result<(), CodecError>;

/// Encodes a value, and checks that it is read back as it is.
///
/// # Errors
/// The encoding cannot carry the value. The message names the attributes that cause this.
pub fn encode_checked<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, CodecError> {
    encode_for(value, Some(is_same::<T>), false).map(|it| it.bytes)
}

/// Encodes a value, with the best check that the caller has for its type.
pub(crate) fn encode_for<T: Serialize + ?Sized>(
    value: &T,
    check: Option<ReadBack>,
    needs_outline: bool,
) -> Result<Shape, CodecError> {
    let shape = encode_unchecked(value, needs_outline)?;
    let checked = check.map(|check| super::with_stack_for(shape.levels, || check(&shape)));
    match (checked, shape.skipped) {
        (Some(Ok(())), _) => Ok(shape),
        (_, Some(field)) => Err(refused(format_args!(
            "#[serde(skip_serializing_if)] on the field {field} needs Json<T>"
        ))),
        _ if shape.has_tag => Err(refused(NEEDS_NAMES)),
        (Some(Err(error)), _) => Err(error),
        (None, _) => Ok(shape),
    }
}

/// Encodes whatever the encoding can write, whether it can be read back or not.
pub(crate) fn encode_unchecked<T: Serialize + ?Sized>(
    value: &T,
    needs_outline: bool,
) -> Result<Shape, CodecError> {
    let shape = Shape::of(value, needs_outline).map_err(refused)?;
    if shape.lacks_length {
        return Err(refused(NEEDS_LENGTH));
    }
    Ok(shape)
}

/// The check for a type that may not implement `Serialize`. It needs an outline.
pub(crate) fn is_readable<T: DeserializeOwned>(shape: &Shape) -> Result<(), CodecError> {
    super::decode::<T>(&shape.bytes).map_err(|_| misread::<T>(shape))?;
    let outline = shape.outline.as_ref().expect("the caller has asked for it");
    if outline.is_misread::<T>(&shape.bytes) {
        return Err(refused(ALTERED));
    }
    Ok(())
}

pub(crate) fn is_same<T: Serialize + DeserializeOwned>(shape: &Shape) -> Result<(), CodecError> {
    let is_same = shape.is_given_by(|| super::decode::<T>(&shape.bytes).ok());
    is_same.then_some(()).ok_or_else(|| misread::<T>(shape))
}

/// Why a type cannot be read, if that is its own fault and not that of the bytes.
pub(crate) fn fault_of_type<T: DeserializeOwned>(bytes: &[u8]) -> Option<&'static str> {
    matches!(
        postcard::from_bytes::<T>(bytes),
        Err(postcard::Error::WontImplement)
    )
    .then_some(NEEDS_NAMES)
}

fn misread<T: DeserializeOwned>(shape: &Shape) -> CodecError {
    refused(fault_of_type::<T>(&shape.bytes).unwrap_or(ALTERED))
}

fn refused(why: impl ToString) -> CodecError {
    CodecError::Encode(why.to_string())
}
