//! Tells where the parser of JSON is, and bounds the value that it reads.

use std::cell::Cell;
use std::io::{self, BufRead as _, BufReader, Read};

use super::super::encoding::Input;
use super::super::lines::{CHUNK_BYTES, RECORD_BYTES_MAX};

#[derive(Default)]
pub(super) struct Meter {
    line: Cell<u64>,
    /// In bytes.
    position: Cell<usize>,
    value_start: Cell<usize>,
}

/// Gives at most one line at a time. So a buffer around it is never a line ahead of its reader.
struct Measured<'a> {
    input: BufReader<Input>,
    meter: &'a Meter,
    is_within_line: bool,
}

impl Meter {
    pub(super) fn after(lines: u64) -> Meter {
        Meter {
            line: lines.into(),
            ..Meter::default()
        }
    }

    pub(super) fn measure(&self, input: Input) -> impl Read {
        Measured {
            input: BufReader::with_capacity(CHUNK_BYTES, input),
            meter: self,
            is_within_line: false,
        }
    }

    pub(super) fn line(&self) -> u64 {
        self.line.get()
    }

    pub(super) fn position(&self) -> usize {
        self.position.get()
    }

    /// Notes that a value begins, and returns its line.
    pub(super) fn begin_value(&self) -> u64 {
        self.value_start.set(self.position());
        self.line()
    }
}

impl Read for Measured<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let meter = self.meter;
        if meter.position() - meter.value_start.get() > RECORD_BYTES_MAX {
            let why = format!("a value is longer than {RECORD_BYTES_MAX} bytes");
            return Err(io::Error::other(why));
        }
        let ready = self.input.fill_buf()?;
        let length = (&ready[..ready.len().min(into.len())]).skip_until(b'\n')?;
        self.input.read_exact(&mut into[..length])?;
        if let Some(last) = into[..length].last() {
            meter
                .line
                .set(meter.line() + u64::from(!self.is_within_line));
            meter.position.set(meter.position() + length);
            self.is_within_line = *last != b'\n';
        }
        Ok(length)
    }
}
