//! Gives serde_json one value at a time, from a window that moves over the input.
//!
//! The caller steps over the commas of the outer arrays and objects. serde_json could do that too, but from
//! a stream it reads byte by byte, at a tenth of its speed.

use serde::de::DeserializeOwned;
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::super::encoding::Input;
use super::super::error::{InputError, not_json, shown};
use super::super::lines::{CHUNK_BYTES, RECORD_BYTES_MAX};

pub(super) struct Window {
    input: Input,
    buffer: Vec<u8>,
    /// The bytes of the buffer that are not consumed yet.
    start: usize,
    end: usize,
    has_ended: bool,
    pub(super) line: u64,
    /// Bytes that were consumed.
    pub(super) position: usize,
}

impl Window {
    pub(super) fn new(input: Input, first_line: u64) -> Window {
        Window {
            input,
            buffer: vec![0; CHUNK_BYTES],
            start: 0,
            end: 0,
            has_ended: false,
            line: first_line,
            position: 0,
        }
    }

    /// Skips white space, and returns the next byte without consuming it.
    pub(super) fn peek(&mut self) -> Result<Option<u8>, InputError> {
        loop {
            match self.rest().first().copied() {
                Some(byte) if byte.is_ascii_whitespace() => {
                    self.line += u64::from(byte == b'\n');
                    self.consume(1);
                }
                None if !self.has_ended => self.fill()?,
                next => return Ok(next),
            }
        }
    }

    /// Consumes the next byte if it is this one.
    pub(super) fn take(&mut self, byte: u8) -> Result<bool, InputError> {
        let is_next = self.peek()? == Some(byte);
        self.consume(usize::from(is_next));
        Ok(is_next)
    }

    pub(super) fn expect(&mut self, byte: u8, what: &str) -> Result<(), InputError> {
        if self.take(byte)? {
            Ok(())
        } else {
            Err(self.expected(what))
        }
    }

    /// Consumes the comma before a further element and returns true, or consumes `close`.
    pub(super) fn has_element(&mut self, close: u8, is_first: bool) -> Result<bool, InputError> {
        if self.take(close)? {
            return Ok(false);
        }
        if !is_first {
            self.expect(b',', "a comma or a closing bracket")?;
        }
        if self.peek()? == Some(close) {
            return Err(
                InputError::new("is not JSON: a comma follows the last element").at(self.line),
            );
        }
        Ok(true)
    }

    /// Reads the name of a member and its colon.
    pub(super) fn name(&mut self) -> Result<String, InputError> {
        if self.peek()? != Some(b'"') {
            return Err(self.expected("a name in double quotes"));
        }
        let name = self.parse()?;
        self.expect(b':', "a colon")?;
        Ok(name)
    }

    /// Reads a value as it is written.
    pub(super) fn value(&mut self) -> Result<Box<RawValue>, InputError> {
        self.peek()?;
        let value: Box<RawValue> = self.parse()?;
        if !value.get().starts_with('"') {
            self.line += value.get().matches('\n').count() as u64;
        }
        Ok(value)
    }

    fn parse<T: DeserializeOwned>(&mut self) -> Result<T, InputError> {
        loop {
            let rest = self.rest();
            let mut values = Deserializer::from_slice(rest).into_iter();
            // A number may go on in the bytes that have not arrived yet.
            let may_be_cut = !self.has_ended
                && rest
                    .last()
                    .is_some_and(|last| b"-+.eE0123456789".contains(last));
            match values.next() {
                Some(Ok(value)) if !may_be_cut || values.byte_offset() < rest.len() => {
                    self.consume(values.byte_offset());
                    return Ok(value);
                }
                Some(Err(error)) if self.has_ended || !(error.is_eof() || may_be_cut) => {
                    return Err(
                        not_json(&error).at(self.line + error.line().saturating_sub(1) as u64)
                    );
                }
                None if self.has_ended => return Err(self.expected("a value")),
                Some(Err(error)) if error.is_eof() && rest.starts_with(b"\"") => {
                    self.fill_to_quote()?
                }
                _ => self.fill()?,
            }
        }
    }

    /// The error for the text that comes next.
    pub(super) fn expected(&self, what: &str) -> InputError {
        let mut lines = self.rest().split(|byte| b"\r\n".contains(byte));
        let found = match lines.next().unwrap_or_default() {
            [] => "the end of the file".to_owned(),
            text @ ([b'/', b'/' | b'*', ..] | [b'#', ..]) => format!("the comment {}", shown(text)),
            text => shown(text),
        };
        InputError::new(format!("expected {what} in JSON, but found {found}")).at(self.line)
    }

    fn rest(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    fn consume(&mut self, bytes: usize) {
        self.start += bytes;
        self.position += bytes;
    }

    /// A pipe gives a long string in many pieces. Only one with a quote can complete it.
    fn fill_to_quote(&mut self) -> Result<(), InputError> {
        loop {
            let known = self.rest().len();
            self.fill()?;
            if self.has_ended || self.rest()[known..].contains(&b'"') {
                return Ok(());
            }
        }
    }

    /// A value that is cut is parsed again, so the buffer grows much faster than the value.
    fn fill(&mut self) -> Result<(), InputError> {
        self.buffer.copy_within(self.start..self.end, 0);
        (self.start, self.end) = (0, self.end - self.start);
        if self.end > RECORD_BYTES_MAX {
            let why = format!("a value is longer than {RECORD_BYTES_MAX} bytes");
            return Err(InputError::new(why).at(self.line));
        }
        let wanted = (4 * self.end).clamp(self.buffer.len(), RECORD_BYTES_MAX + 1);
        self.buffer.resize(wanted, 0);
        let read = self.input.read(&mut self.buffer[self.end..]);
        let bytes = read.map_err(|error| InputError::new(error).at(self.line))?;
        (self.end, self.has_ended) = (self.end + bytes, bytes == 0);
        Ok(())
    }
}
