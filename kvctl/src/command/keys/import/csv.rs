//! Splits CSV into rows.
//!
//! The `csv` crate does not tell which cells had quotes, and repairs misplaced quotes in silence.
//! Both decide here whether a file has one reading.

use super::error::{InputError, shown};
use super::lines::{Line, Lines, RECORD_BYTES_MAX};
use super::row::{COLUMNS_MAX, Cell, Row, too_many_columns};

/// Reads the next row, which has several lines if a quoted cell has.
pub(super) fn next_row(lines: &mut Lines, delimiter: u8) -> Result<Option<Row>, InputError> {
    let Some(line) = lines.next()? else {
        return Ok(None);
    };
    let number = line.number;
    let mut cursor = Cursor {
        end: lines.position + RECORD_BYTES_MAX,
        lines,
        line,
        at: 0,
        delimiter,
    };
    let cells = cursor.cells().map_err(|error| error.at(number))?;
    Ok(Some(Row {
        line: number,
        cells,
    }))
}

/// The rows of the first lines of a file, up to the first error.
pub(super) fn rows(sample: &[Line], delimiter: u8) -> Vec<Row> {
    let mut lines = Lines::replay(sample);
    std::iter::from_fn(|| next_row(&mut lines, delimiter).ok().flatten()).collect()
}

/// A position within a row.
struct Cursor<'a> {
    lines: &'a mut Lines,
    /// The position of `lines` that the row must not pass.
    end: usize,
    line: Line,
    at: usize,
    delimiter: u8,
}

impl Cursor<'_> {
    fn cells(&mut self) -> Result<Vec<Cell>, InputError> {
        let mut cells = Vec::new();
        while cells.len() < COLUMNS_MAX {
            cells.push(self.cell()?);
            if self.line.text.get(self.at) != Some(&self.delimiter) {
                return Ok(cells);
            }
            self.at += 1;
        }
        Err(too_many_columns())
    }

    /// Reads a cell, and stops at the separator or the end of the line.
    fn cell(&mut self) -> Result<Cell, InputError> {
        let is_space = |byte: &&u8| **byte == b' ' && self.delimiter != b' ';
        let spaces = self.line.text[self.at..]
            .iter()
            .take_while(is_space)
            .count();
        if self.line.text.get(self.at + spaces) != Some(&b'"') {
            return self.unquoted().map(Cell::unquoted);
        }
        self.at += spaces + 1;
        let text = self.quoted()?;
        match self.unquoted()?.trim_ascii() {
            [] => Ok(Cell {
                text,
                is_quoted: true,
            }),
            after => {
                let why = format!(
                    "{} follows the closing quote of {}",
                    shown(after),
                    shown(&text)
                );
                Err(InputError::new(why).with_help("csv writes a quote within quotes twice: \"\""))
            }
        }
    }

    fn unquoted(&mut self) -> Result<&[u8], InputError> {
        let rest = &self.line.text[self.at..];
        let separator = rest.iter().position(|byte| *byte == self.delimiter);
        let mut text = &rest[..separator.unwrap_or(rest.len())];
        self.at += text.len();
        // Python's writer on Windows may end a line with two carriage returns.
        while let (None, [before @ .., b'\r']) = (separator, text) {
            text = before;
        }
        if text.contains(&b'\r') {
            let why = format!(
                "the carriage return in {} may end a row, or be text",
                shown(text)
            );
            let help = "save the file with one kind of line end, or put the cell in quotes";
            return Err(InputError::new(why).with_help(help));
        }
        Ok(text)
    }

    /// Reads from after an opening quote to after its closing quote.
    fn quoted(&mut self) -> Result<Vec<u8>, InputError> {
        let mut text = Vec::new();
        loop {
            let rest = &self.line.text[self.at..];
            let Some(quote) = rest.iter().position(|byte| *byte == b'"') else {
                text.extend_from_slice(rest);
                text.extend(self.line.end);
                self.next_line()?;
                continue;
            };
            text.extend_from_slice(&rest[..quote]);
            self.at += quote + 1;
            if rest.get(quote + 1) != Some(&b'"') {
                return Ok(text);
            }
            text.push(b'"');
            self.at += 1;
        }
    }

    fn next_line(&mut self) -> Result<(), InputError> {
        if self.lines.position > self.end {
            return Err(InputError::new(format!(
                "a row is longer than {RECORD_BYTES_MAX} bytes; a quote may not be closed"
            )));
        }
        let never_closed = || InputError::new("a quote is never closed");
        self.line = self.lines.next()?.ok_or_else(never_closed)?;
        self.at = 0;
        Ok(())
    }
}
