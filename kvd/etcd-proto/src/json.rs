//! Messages as the JSON gateway reads and writes them.
//!
//! Bytes are base64, and 64-bit numbers are text. Fields with their default value are left out. On
//! input a number may also be a JSON number, an enumeration its number, and a name camel case.
//! Unknown fields are ignored.

use std::marker::PhantomData;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde_json::{Map, Value};

#[cfg(test)]
mod tests;

/// Why a text is not the JSON of a message.
///
/// ```
/// use kvd_etcd_proto::{RangeRequest, json};
///
/// let error = json::decode::<RangeRequest>(b"[").unwrap_err();
/// println!("{error}");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    fn expected(what: &str) -> Error {
        Error(format!("expected {what}"))
    }
}

/// A message, or the value of one of its fields.
pub trait Json: Sized {
    /// Appends the JSON.
    fn write(&self, out: &mut Vec<u8>);

    /// Reads the JSON.
    ///
    /// # Errors
    /// It has the wrong form.
    fn read(value: &Value) -> Result<Self, Error>;
}

/// Reads a message. An empty text is the empty message.
///
/// ```
/// use kvd_etcd_proto::{RangeRequest, json};
///
/// let request: RangeRequest = json::decode(br#"{"key":"Y29sb3I="}"#)?;
/// assert_eq!(request.key, "color");
/// # Ok::<(), json::Error>(())
/// ```
///
/// # Errors
/// The text is not JSON, or a field has the wrong form.
pub fn decode<T: Json + Default>(text: &[u8]) -> Result<T, Error> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<Value>();
    match values.next() {
        None | Some(Ok(Value::Null)) => Ok(T::default()),
        Some(Ok(value)) => T::read(&value),
        Some(Err(error)) => Err(Error(error.to_string())),
    }
}

/// Writes a message.
pub fn encode(message: &impl Json) -> Vec<u8> {
    let mut out = Vec::new();
    message.write(&mut out);
    out
}

/// How a field of type `T` is written.
pub(crate) trait Form<T> {
    fn write(value: &T, out: &mut Vec<u8>);
    fn read(value: &Value) -> Result<T, Error>;
}

/// The form that follows from the type.
pub(crate) struct Plain;

impl<T: Json> Form<T> for Plain {
    fn write(value: &T, out: &mut Vec<u8>) {
        value.write(out);
    }

    fn read(value: &Value) -> Result<T, Error> {
        T::read(value)
    }
}

/// An enumeration. It is the form of the fields that hold its numbers.
pub(crate) trait Named {
    const NAMES: &'static [(i32, &'static str)];
}

impl<E: Named> Form<i32> for E {
    fn write(value: &i32, out: &mut Vec<u8>) {
        match E::NAMES.iter().find(|(number, _)| number == value) {
            Some((_, name)) => write_quoted(name, out),
            None => out.extend_from_slice(value.to_string().as_bytes()),
        }
    }

    fn read(value: &Value) -> Result<i32, Error> {
        match E::NAMES.iter().find(|(_, name)| value == name) {
            Some((number, _)) => Ok(*number),
            None => read_number(value).map_err(|_| Error::expected("a name of the enumeration")),
        }
    }
}

/// A list whose elements have the form `F`.
pub(crate) struct Each<F>(PhantomData<F>);

impl<T, F: Form<T>> Form<Vec<T>> for Each<F> {
    fn write(list: &Vec<T>, out: &mut Vec<u8>) {
        out.push(b'[');
        for (position, element) in list.iter().enumerate() {
            if position > 0 {
                out.push(b',');
            }
            F::write(element, out);
        }
        out.push(b']');
    }

    fn read(value: &Value) -> Result<Vec<T>, Error> {
        let list = value.as_array().ok_or_else(|| Error::expected("a list"))?;
        list.iter().map(F::read).collect()
    }
}

/// Writes the fields of a message.
pub(crate) struct ObjectWriter<'a> {
    out: &'a mut Vec<u8>,
    is_empty: bool,
}

impl<'a> ObjectWriter<'a> {
    pub(crate) fn begin(out: &'a mut Vec<u8>) -> ObjectWriter<'a> {
        out.push(b'{');
        let is_empty = true;
        ObjectWriter { out, is_empty }
    }

    pub(crate) fn field<F: Form<T>, T: Default + PartialEq>(&mut self, name: &str, value: &T) {
        if *value == T::default() {
            return;
        }
        if !std::mem::take(&mut self.is_empty) {
            self.out.push(b',');
        }
        write_quoted(name, self.out);
        self.out.push(b':');
        F::write(value, self.out);
    }

    pub(crate) fn end(self) {
        self.out.push(b'}');
    }
}

/// Reads the fields of a message.
pub(crate) struct ObjectReader<'a>(&'a Map<String, Value>);

impl<'a> ObjectReader<'a> {
    pub(crate) fn new(value: &'a Value) -> Result<ObjectReader<'a>, Error> {
        let object = value.as_object().map(ObjectReader);
        object.ok_or_else(|| Error::expected("an object"))
    }

    pub(crate) fn field<F: Form<T>, T: Default>(&self, name: &str) -> Result<T, Error> {
        let alike = || self.0.iter().find(|(given, _)| is_alike(given, name));
        match self.0.get(name).or_else(|| Some(alike()?.1)) {
            None | Some(Value::Null) => Ok(T::default()),
            Some(value) => F::read(value).map_err(|why| Error(format!("{name}: {why}"))),
        }
    }
}

/// Whether two names differ only in case and underscores.
fn is_alike(one: &str, other: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        let letters = name.bytes().filter(|byte| *byte != b'_');
        letters.map(|byte| byte.to_ascii_lowercase())
    }
    letters(one).eq(letters(other))
}

/// Writes a text that needs no escapes.
fn write_quoted(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
}

fn read_number<T: std::str::FromStr>(value: &Value) -> Result<T, Error> {
    let number = match value {
        Value::String(text) => text.parse().ok(),
        // Some languages write a whole number as 20.0.
        Value::Number(number) => number.to_string().trim_end_matches(".0").parse().ok(),
        _ => None,
    };
    number.ok_or_else(|| Error::expected("an integer within the range of the field"))
}

impl Json for i64 {
    fn write(&self, out: &mut Vec<u8>) {
        write_quoted(&self.to_string(), out);
    }

    fn read(value: &Value) -> Result<i64, Error> {
        read_number(value)
    }
}

impl Json for u64 {
    fn write(&self, out: &mut Vec<u8>) {
        write_quoted(&self.to_string(), out);
    }

    fn read(value: &Value) -> Result<u64, Error> {
        read_number(value)
    }
}

impl Json for u32 {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.to_string().as_bytes());
    }

    fn read(value: &Value) -> Result<u32, Error> {
        read_number(value)
    }
}

impl Json for bool {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(if *self { b"true" } else { b"false" });
    }

    fn read(value: &Value) -> Result<bool, Error> {
        let truth = value.as_bool();
        truth.ok_or_else(|| Error::expected("true or false"))
    }
}

impl Json for String {
    fn write(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, self).expect("a vector takes every text");
    }

    fn read(value: &Value) -> Result<String, Error> {
        let text = value.as_str().map(str::to_owned);
        text.ok_or_else(|| Error::expected("a text"))
    }
}

impl Json for Bytes {
    fn write(&self, out: &mut Vec<u8>) {
        write_quoted(&STANDARD.encode(self), out);
    }

    /// Takes both alphabets, with or without padding, and in lines as the program `base64` prints
    /// them.
    fn read(value: &Value) -> Result<Bytes, Error> {
        const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
            .with_decode_allow_trailing_bits(true)
            .with_decode_padding_mode(DecodePaddingMode::Indifferent);
        const ENGINE: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
        let standard = |byte| match byte {
            b'\n' | b'\r' => None,
            b'-' => Some(b'+'),
            b'_' => Some(b'/'),
            other => Some(other),
        };
        let malformed = || Error::expected("bytes in base64");
        let text = value.as_str().ok_or_else(malformed)?;
        let text: Vec<u8> = text.bytes().filter_map(standard).collect();
        let bytes = ENGINE.decode(text).map_err(|_| malformed())?;
        Ok(bytes.into())
    }
}

impl<T: Json> Json for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        Each::<Plain>::write(self, out);
    }

    fn read(value: &Value) -> Result<Vec<T>, Error> {
        Each::<Plain>::read(value)
    }
}

impl<T: Json> Json for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.write(out),
            None => out.extend_from_slice(b"null"),
        }
    }

    fn read(value: &Value) -> Result<Option<T>, Error> {
        T::read(value).map(Some)
    }
}

impl<T: Json> Json for Box<T> {
    fn write(&self, out: &mut Vec<u8>) {
        T::write(self, out);
    }

    fn read(value: &Value) -> Result<Box<T>, Error> {
        T::read(value).map(Box::new)
    }
}
