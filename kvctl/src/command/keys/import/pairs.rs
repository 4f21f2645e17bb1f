//! Reads pairs of key and value from a file of any format.

use raft_net::limits::CLIENT_FRAME_BYTES_MAX;

use super::apostrophes::Apostrophes;
use super::dotenv::Dotenv;
use super::encoding::{Encoding, Input, decode};
use super::error::InputError;
use super::lines::{self, Line, Lines};
use super::options::ReadOptions;
use super::repeats::Repeats;
use super::report::{Change, FileReport};
use super::table::{Syntax, Table};
use super::tsv::{Exported, Tsv};
use super::{csv, header, json, layout, tsv};
use crate::cli::{ImportFormat, Treatment};

/// The lines from which the separator and the header of a table are detected.
const SAMPLE_LINES: usize = 200;

/// A key and its value, with the line where they begin.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) line: u64,
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
}

/// The pairs of one file.
pub(super) struct Pairs {
    reader: Reader,
    options: ReadOptions,
    report: FileReport,
}

enum Reader {
    Table(Box<Table>),
    Json(Start, ImportFormat),
    Dotenv(Box<Dotenv>),
}

/// Checks and counts the pairs of a reader, and hands them on.
pub(super) struct Sink<'a> {
    /// Findings so far.
    pub(super) report: FileReport,
    repeats: Repeats,
    prefix: &'a [u8],
    taker: &'a mut dyn FnMut(Pair, usize) -> Result<(), InputError>,
}

impl Pairs {
    /// Reads the beginning of the input and detects its encoding, format and columns.
    ///
    /// # Errors
    /// The input cannot be read, or its beginning can be read in two ways.
    pub(super) fn begin(input: Input, options: &ReadOptions) -> Result<Pairs, InputError> {
        options.check_columns()?;
        let (input, encoding) = decode(input, options.given.encoding)?;
        let mut report = FileReport::new(encoding);
        let start = Start::read(input, options, &mut report)?;
        let format = layout::format_of_start(&start.bytes, options);
        report.format = format.unwrap_or(ImportFormat::Csv);
        let reader = match format {
            Some(
                format @ (ImportFormat::Json | ImportFormat::Jsonl | ImportFormat::JsonObject),
            ) => Reader::Json(start, format),
            Some(ImportFormat::Env) => Reader::Dotenv(Box::new(Dotenv::new(
                start.lines(options),
                options.given.raw,
            ))),
            Some(ImportFormat::Tsv | ImportFormat::Csv) | None => {
                Reader::Table(Box::new(table(start, format, options, &mut report)?))
            }
        };
        options.check(report.format)?;
        Ok(Pairs {
            reader,
            options: options.clone(),
            report,
        })
    }

    /// Passes each pair to `taker`, with about the number of bytes that the file has up to it.
    ///
    /// # Errors
    /// That of `taker`. The input cannot be read, or a line is not a pair; the error has its number.
    pub(super) fn for_each(
        self,
        mut taker: impl FnMut(Pair, usize) -> Result<(), InputError>,
    ) -> Result<FileReport, InputError> {
        let mut sink = Sink {
            report: self.report,
            repeats: Repeats::default(),
            prefix: &self.options.prefix,
            taker: &mut taker,
        };
        match self.reader {
            Reader::Table(mut table) => {
                while let Some(pair) = table.next(&mut sink.report)? {
                    sink.take(pair, table.lines.position)?;
                }
            }
            Reader::Dotenv(mut dotenv) => {
                while let Some(pair) = dotenv.next(&mut sink.report)? {
                    sink.take(pair, dotenv.lines.position)?;
                }
            }
            Reader::Json(start, format) => {
                json::read(start.input, start.skipped, format, &self.options, &mut sink)?;
            }
        }
        Ok(sink.report)
    }
}

impl Sink<'_> {
    pub(super) fn take(&mut self, mut pair: Pair, position: usize) -> Result<(), InputError> {
        check(&pair, self.report.encoding).map_err(|error| error.at(pair.line))?;
        if !self.prefix.is_empty() {
            pair.key = [self.prefix, &pair.key].concat();
        }
        self.report.count(&pair);
        self.repeats.see(&pair, &mut self.report);
        (self.taker)(pair, position)
    }
}

/// An input after the lines that the user skips, and a copy of its first bytes.
struct Start {
    input: Input,
    bytes: Vec<u8>,
    line_end: u8,
    skipped: u64,
}

impl Start {
    fn read(
        input: Input,
        options: &ReadOptions,
        report: &mut FileReport,
    ) -> Result<Start, InputError> {
        let (mut bytes, mut input) = lines::peek(input)?;
        let line_end = match options.carriage_returns() {
            Some(Treatment::Keep) => b'\n',
            Some(Treatment::Drop) | None => lines::line_end(&bytes),
        };
        if line_end == b'\r' {
            report.note(Change::ReturnsEndLines, 1);
        }
        let skipped = options.given.skip_lines.map_or(0, u64::from);
        if skipped > 0 {
            (bytes, input) = lines::peek(lines::skip(input, line_end, skipped)?)?;
            report.note(Change::Skipped, skipped);
        }
        Ok(Start {
            input,
            bytes,
            line_end,
            skipped,
        })
    }

    fn lines(self, options: &ReadOptions) -> Lines {
        Lines::new(
            self.input,
            self.line_end,
            self.skipped,
            options.takes_any_bytes(),
        )
    }
}

/// Begins to read a table. Without a `format`, its first lines tell TSV from CSV.
fn table(
    start: Start,
    format: Option<ImportFormat>,
    options: &ReadOptions,
    report: &mut FileReport,
) -> Result<Table, InputError> {
    let is_plain = report.encoding == Encoding::Unmarked && start.line_end == b'\n';
    let exported = Exported::new(is_plain, options.given.raw);
    let arrived = start.bytes.iter().filter(|byte| **byte == b'\n').count();
    let mut lines = start.lines(options);
    let mut sample = lines.look_ahead(arrived.clamp(1, SAMPLE_LINES));
    let is_tsv = format == Some(ImportFormat::Tsv);
    let named = sample
        .first()
        .filter(|_| !is_tsv)
        .and_then(layout::named_delimiter);
    if named.is_some() {
        lines.next()?;
    }
    // A program that writes its pairs slowly into a pipe does not have to fill the sample.
    if !(options.is_pipe && is_tsv && begins_with_pair(&sample, options)) {
        sample = lines.look_ahead(SAMPLE_LINES);
    }
    if let Some(error) = lines.error_ahead().filter(|_| !is_tsv) {
        return Err(error);
    }
    report.delimiter = match (options.given.delimiter.or(named), format) {
        _ if is_tsv => None,
        (Some(delimiter), _) => Some(delimiter),
        (None, Some(_)) => Some(layout::delimiter(&sample, options)?),
        (None, None) => layout::delimiter_unless_tsv(&sample, &exported, options)?,
    };
    with_columns(lines, &sample, exported, options, report)
}

fn begins_with_pair(sample: &[Line], options: &ReadOptions) -> bool {
    let rows = tsv::rows(&sample[..sample.len().min(1)]);
    let is_pair = rows
        .first()
        .is_some_and(|row| row.width() == 2 && !header::is_header_like(row));
    is_pair && !options.names_columns()
}

fn with_columns(
    lines: Lines,
    sample: &[Line],
    exported: Exported,
    options: &ReadOptions,
    report: &mut FileReport,
) -> Result<Table, InputError> {
    if let Some(delimiter) = report.delimiter {
        let columns = header::columns(&csv::rows(sample, delimiter), false, options, report)?;
        let may_be_export = exported.is_possible && columns.header.is_some();
        let first = sample.first().filter(|_| may_be_export);
        let syntax = Syntax::Csv {
            delimiter,
            apostrophes: Apostrophes::new(first, options),
        };
        return Ok(Table::new(lines, syntax, columns, options));
    }
    report.format = ImportFormat::Tsv;
    let columns = header::columns(&tsv::rows(sample), exported.fits(sample), options, report)?;
    let tsv = Tsv::new(options, columns.header.is_some(), exported);
    Ok(Table::new(
        lines,
        Syntax::Tsv(Box::new(tsv)),
        columns,
        options,
    ))
}

fn check(pair: &Pair, encoding: Encoding) -> Result<(), InputError> {
    encoding.check(&pair.key)?;
    encoding.check(&pair.value)?;
    if pair.key.is_empty() {
        return Err(InputError::new("the key is empty"));
    }
    let bytes = pair.key.len() + pair.value.len();
    if bytes > CLIENT_FRAME_BYTES_MAX {
        return Err(InputError::new(format!(
            "has {bytes} bytes, more than any write may have"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
