//! Walks through the outer arrays and objects of JSON, so that only one inner value is in memory at
//! a time. serde_json parses those values.

use std::io::{BufRead as _, BufReader};

use serde_json::Value;

use super::super::encoding::Input;
use super::super::error::{InputError, shown};
use super::super::lines::{CHUNK_BYTES, RECORD_BYTES_MAX};

/// A value as it is written.
pub(super) struct Text {
    pub(super) line: u64,
    pub(super) bytes: Vec<u8>,
}

impl Text {
    pub(super) fn parse(&self) -> Result<Value, InputError> {
        serde_json::from_slice(&self.bytes).map_err(|error| {
            if str::from_utf8(&self.bytes).is_err() {
                let help = "save the file as UTF-8; or --encoding windows-1252 converts it";
                let why = format!("{} is not UTF-8", shown(&self.bytes));
                return InputError::new(why).with_help(help).at(self.line);
            }
            // The position in serde_json's message is one within this value.
            let message = error.to_string();
            let why = message
                .rsplit_once(" at line ")
                .map_or(&*message, |(why, _)| why);
            InputError::new(format!("{} is not JSON: {why}", shown(&self.bytes))).at(self.line)
        })
    }
}

pub(super) struct Scanner {
    input: BufReader<Input>,
    pub(super) line: u64,
    /// Bytes that were consumed.
    pub(super) position: usize,
}

impl Scanner {
    pub(super) fn new(input: Input, first_line: u64) -> Scanner {
        Scanner {
            input: BufReader::with_capacity(CHUNK_BYTES, input),
            line: first_line,
            position: 0,
        }
    }

    /// Skips white space and returns the next byte without consuming it.
    pub(super) fn peek(&mut self) -> Result<Option<u8>, InputError> {
        loop {
            match self.input.fill_buf()?.first().copied() {
                Some(byte) if byte.is_ascii_whitespace() => {
                    self.line += u64::from(byte == b'\n');
                    self.consume(1);
                }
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

    /// Consumes the comma before a further element and returns true, or consumes `close`.
    pub(super) fn has_element(&mut self, close: u8, is_first: bool) -> Result<bool, InputError> {
        if self.take(close)? {
            return Ok(false);
        }
        if !is_first && !self.take(b',')? {
            return Err(self.expected(&format!(", or {}", char::from(close))));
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
        let name = self.value()?.parse()?;
        if self.take(b':')? {
            Ok(name.as_str().unwrap_or_default().to_owned())
        } else {
            Err(self.expected(":"))
        }
    }

    /// Reads one value of any kind.
    pub(super) fn value(&mut self) -> Result<Text, InputError> {
        if matches!(self.peek()?, None | Some(b',' | b']' | b'}')) {
            return Err(self.expected("a value"));
        }
        let (mut bytes, mut nesting) = (Vec::new(), Nesting::default());
        loop {
            let chunk = self.input.fill_buf()?;
            let end = chunk.iter().position(|byte| nesting.ends_before(*byte));
            let taken = end.unwrap_or(chunk.len());
            bytes.extend_from_slice(&chunk[..taken]);
            self.consume(taken);
            if bytes.len() > RECORD_BYTES_MAX {
                let why = format!("a value is longer than {RECORD_BYTES_MAX} bytes");
                return Err(InputError::new(why).at(self.line));
            }
            if end.is_some() || taken == 0 {
                let line = self.line;
                self.line += bytes.iter().filter(|byte| **byte == b'\n').count() as u64;
                return Ok(Text { line, bytes });
            }
        }
    }

    /// The error for the text that comes next.
    pub(super) fn expected(&self, what: &str) -> InputError {
        let mut lines = self.input.buffer().split(|byte| b"\r\n".contains(byte));
        let found = match lines.next().unwrap_or_default() {
            [] => "the end of the file".to_owned(),
            text @ ([b'/', b'/' | b'*', ..] | [b'#', ..]) => format!("the comment {}", shown(text)),
            text => shown(text),
        };
        InputError::new(format!("expected {what} in JSON, but found {found}")).at(self.line)
    }

    fn consume(&mut self, bytes: usize) {
        self.input.consume(bytes);
        self.position += bytes;
    }
}

/// Follows the strings and brackets of a value to find its end.
#[derive(Default)]
struct Nesting {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    is_complete: bool,
}

impl Nesting {
    fn ends_before(&mut self, byte: u8) -> bool {
        if self.is_complete {
            return true;
        }
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.is_in_string => self.is_escaped = true,
            b'"' => {
                self.is_in_string = !self.is_in_string;
                self.is_complete = !self.is_in_string && self.depth == 0;
            }
            // No string has a line end, so its closing quote is missing.
            _ if self.is_in_string => return byte == b'\n',
            b'[' | b'{' => self.depth += 1,
            b']' | b'}' if self.depth > 0 => {
                self.depth -= 1;
                self.is_complete = self.depth == 0;
            }
            _ => return self.depth == 0 && (byte.is_ascii_whitespace() || b",]}".contains(&byte)),
        }
        false
    }
}
