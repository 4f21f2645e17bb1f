//! Splits the input into lines of bounded length, and can look ahead.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, Cursor, Read as _};

use super::encoding::Input;
use super::error::{InputError, shown};

/// Longest line or record; escapes make a value up to four times as long.
pub(super) const RECORD_BYTES_MAX: usize = 16 << 20;
/// Bytes read at a time.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
/// Looking ahead ends with the line that reaches this size.
const AHEAD_BYTES_MAX: usize = 1 << 20;

/// A line without the byte that ends it. The carriage return of a Windows line end is in the text.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) text: Vec<u8>,
    /// The last line may have no end.
    pub(super) end: Option<u8>,
}

/// The lines of an input.
pub(super) struct Lines {
    input: BufReader<Input>,
    /// The byte that ends a line.
    end: u8,
    takes_any_bytes: bool,
    /// The number of the line that was read last.
    number: u64,
    ahead: VecDeque<Result<Line, InputError>>,
    /// Bytes of the lines that were returned.
    pub(super) position: usize,
}

impl Lines {
    /// The lines that follow `skipped` others.
    pub(super) fn new(input: Input, end: u8, skipped: u64, takes_any_bytes: bool) -> Lines {
        Lines {
            input: BufReader::with_capacity(CHUNK_BYTES, input),
            end,
            takes_any_bytes,
            number: skipped,
            ahead: VecDeque::new(),
            position: 0,
        }
    }

    /// Returns these lines again, and no others.
    pub(super) fn replay(lines: &[Line]) -> Lines {
        Lines {
            ahead: lines.iter().cloned().map(Ok).collect(),
            ..Lines::new(Box::new(io::empty()), b'\n', 0, true)
        }
    }

    pub(super) fn next(&mut self) -> Result<Option<Line>, InputError> {
        let line = self.ahead.pop_front().or_else(|| self.read().transpose());
        let line = line.transpose()?;
        self.position += line.as_ref().map_or(0, |line| line.text.len() + 1);
        Ok(line)
    }

    /// Copies up to `count` of the next lines. An error ends them, and waits for its turn.
    pub(super) fn look_ahead(&mut self, count: usize) -> Vec<Line> {
        let lines = |ahead: &VecDeque<Result<Line, _>>| ahead.iter().flatten().cloned().collect();
        let mut bytes: usize = self.ahead.iter().flatten().map(|it| it.text.len()).sum();
        while self.ahead.len() < count
            && bytes < AHEAD_BYTES_MAX
            && self.ahead.back().is_none_or(Result::is_ok)
            && let Some(line) = self.read().transpose()
        {
            bytes += line.as_ref().map_or(0, |line| line.text.len());
            self.ahead.push_back(line);
        }
        lines(&self.ahead)
    }

    /// The error that ended [`look_ahead`](Lines::look_ahead).
    pub(super) fn error_ahead(&self) -> Option<InputError> {
        self.ahead.back()?.as_ref().err().cloned()
    }

    fn read(&mut self) -> Result<Option<Line>, InputError> {
        let number = self.number + 1;
        let mut text = Vec::new();
        let mut bounded = (&mut self.input).take(RECORD_BYTES_MAX as u64 + 1);
        let read = bounded.read_until(self.end, &mut text);
        if read.map_err(|error| InputError::new(error).at(number))? == 0 {
            return Ok(None);
        }
        self.number = number;
        let end = text.pop_if(|last| *last == self.end);
        if text.len() > RECORD_BYTES_MAX {
            let why = format!("is longer than {RECORD_BYTES_MAX} bytes");
            return Err(InputError::new(why).at(number));
        }
        if !self.takes_any_bytes && str::from_utf8(&text).is_err() {
            return Err(not_utf8(&text).at(number));
        }
        Ok(Some(Line { number, text, end }))
    }
}

fn not_utf8(text: &[u8]) -> InputError {
    let why = format!(
        "{} is not UTF-8: it is text in another encoding, or binary",
        shown(text)
    );
    InputError::new(why).with_help(
        "save the file as UTF-8; or --encoding windows-1252 converts it, and --encoding bytes keeps its bytes",
    )
}

/// Copies the beginning of the input: what has arrived when a line that is not blank is complete.
pub(super) fn peek(mut input: Input) -> io::Result<(Vec<u8>, Input)> {
    let mut start = Vec::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    while start.len() < CHUNK_BYTES && !start.trim_ascii_start().contains(&b'\n') {
        match input.read(&mut chunk)? {
            0 => return Ok((start.clone(), Box::new(Cursor::new(start)))),
            read => start.extend_from_slice(&chunk[..read]),
        }
    }
    Ok((start.clone(), Box::new(Cursor::new(start).chain(input))))
}

/// The byte that ends the lines of a file with this beginning. Spreadsheets on a Mac may write a
/// carriage return alone, and newlines only within quotes.
pub(super) fn line_end(start: &[u8]) -> u8 {
    let unquoted = start.split(|byte| *byte == b'"').step_by(2);
    let has = |end| unquoted.clone().any(|part| part.contains(&end));
    if has(b'\r') && !has(b'\n') {
        b'\r'
    } else {
        b'\n'
    }
}

/// The input after its first lines.
pub(super) fn skip(input: Input, end: u8, count: u64) -> io::Result<Input> {
    let mut input = BufReader::with_capacity(CHUNK_BYTES, input);
    for skipped in 0..count {
        if input.skip_until(end)? == 0 {
            let why = format!("--skip-lines is {count}, but the file ends after line {skipped}");
            return Err(io::Error::other(why));
        }
    }
    Ok(Box::new(input))
}
