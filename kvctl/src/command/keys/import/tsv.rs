//! Reads TSV: the format of `kvctl export`, and of many programs that have other rules for
//! backslashes and quotes.
//!
//! `export` writes one tab per line, no carriage return, and keys in ascending order. Lines of that
//! form are read by its rules. Text that another program would mean differently is reported, and in
//! other files it may be refused.

use super::error::{InputError, shown};
use super::lines::Line;
use super::options::ReadOptions;
use super::report::{Change, FileReport};
use super::row::{COLUMNS_MAX, Cell, Row, too_many_columns};
use crate::cli::{ImportFormat, Treatment};
use crate::escape::{printable, unescape};

/// The state of reading a TSV file.
pub(super) struct Tsv {
    options: ReadOptions,
    has_header: bool,
    exported: Exported,
    /// Whether the first line ends with a carriage return.
    has_returns: Option<bool>,
    /// The first line with escapes, and the first with quotes, if no option decides about them.
    escaped: Option<InputError>,
    quoted: Option<InputError>,
    has_unquoted_cell: bool,
}

impl Tsv {
    pub(super) fn new(options: &ReadOptions, has_header: bool, exported: Exported) -> Tsv {
        Tsv {
            options: options.clone(),
            has_header,
            exported,
            has_returns: None,
            escaped: None,
            quoted: None,
            has_unquoted_cell: false,
        }
    }

    /// Whether `export` may have written the lines so far.
    pub(super) fn is_export(&self) -> bool {
        self.exported.is_possible && !self.has_header
    }

    pub(super) fn row(
        &mut self,
        mut line: Line,
        report: &mut FileReport,
    ) -> Result<Row, InputError> {
        self.exported.see(&line);
        if line.text != b"\r" && !line.text.is_empty() {
            let ended = self.end_line(&mut line, report);
            ended.map_err(|error| error.at(line.number))?;
        }
        let is_rest_value = self.options.given.raw && !self.has_header;
        let row = split(&line, if is_rest_value { 2 } else { COLUMNS_MAX + 1 });
        if row.cells.len() > COLUMNS_MAX {
            Err(too_many_columns().at(line.number))
        } else {
            Ok(row)
        }
    }

    /// Removes the carriage return of a Windows line end. If only some lines have one, it may as
    /// well end their values: `export -o raw` and older releases write it without an escape. They
    /// write no header.
    fn end_line(&mut self, line: &mut Line, report: &mut FileReport) -> Result<(), InputError> {
        let has_return = line.text.ends_with(b"\r");
        let by_header = self.has_header.then_some(Treatment::Drop);
        let treatment = self.options.carriage_returns().or(by_header);
        let differs = *self.has_returns.get_or_insert(has_return) != has_return;
        if treatment.is_none() && differs && (has_return || line.end.is_some()) {
            return Err(InputError::new(
                "only some lines end with a carriage return; it may be part of the line end, or of the value",
            )
            .with_help("--carriage-returns drop or --carriage-returns keep decides"));
        }
        if has_return && treatment == Some(Treatment::Keep) {
            report.note(Change::ReturnsKept, line.number);
        } else if has_return {
            line.text.pop();
            report.note(Change::ReturnsRemoved, line.number);
        }
        Ok(())
    }

    /// The key or value that a cell stands for.
    pub(super) fn text(
        &mut self,
        cell: &[u8],
        line: u64,
        report: &mut FileReport,
    ) -> Result<Vec<u8>, InputError> {
        if self.options.given.raw {
            return Ok(cell.to_vec());
        }
        if self.options.format().is_none() {
            self.doubt(cell, line)?;
        }
        if cell.contains(&b'\\') {
            report.note(Change::TsvEscapes, line);
        }
        let help = "--raw reads keys and values without escapes";
        unescape(cell).map_err(|why| InputError::new(printable(why.as_bytes())).with_help(help))
    }

    /// Looks for text that CSV with tabs reads differently. A header, or the name of the file, makes
    /// that reading as likely.
    fn doubt(&mut self, cell: &[u8], line: u64) -> Result<(), InputError> {
        let is_table = self.has_header || self.options.format_by_name == Some(ImportFormat::Csv);
        let unquoted = unquoted(cell);
        self.has_unquoted_cell |= unquoted.is_none();
        if let (None, Some(unquoted)) = (&self.quoted, unquoted) {
            let why = format!(
                "tsv keeps the quotes of {}, and csv reads {}",
                shown(cell),
                shown(&unquoted)
            );
            let help = "--format tsv or --format csv decides";
            self.quoted = Some(InputError::new(why).with_help(help).at(line));
        }
        if self.escaped.is_none() && cell.contains(&b'\\') {
            let why = format!(
                "tsv reads the backslashes of {} as escapes, and csv as text",
                shown(cell)
            );
            let help = "--format tsv or --format csv decides";
            self.escaped = Some(InputError::new(why).with_help(help).at(line));
        }
        match self.quoted.as_ref().or(self.escaped.as_ref()) {
            Some(doubt) if is_table => Err(doubt.clone()),
            Some(_) | None => Ok(()),
        }
    }

    /// Judges the doubts at the end, when it is known whether `export` may have written the file.
    /// The pairs of a pipe are written by then, so it gets only warnings.
    pub(super) fn finish(&mut self, report: &mut FileReport) -> Result<(), InputError> {
        if let Some(doubt) = self.quoted.take() {
            let is_foreign = !self.is_export() || !self.has_unquoted_cell;
            if is_foreign && !self.options.is_pipe {
                return Err(doubt);
            }
            report.warn(&doubt, "the quotes are kept");
        }
        if let Some(doubt) = self.escaped.take() {
            report.warn(&doubt, "they are read as escapes");
        }
        Ok(())
    }
}

/// Checks line by line whether `export` may have written a file.
#[derive(Clone)]
pub(super) struct Exported {
    pub(super) is_possible: bool,
    is_raw: bool,
    previous_key: Vec<u8>,
}

impl Exported {
    pub(super) fn new(is_possible: bool, is_raw: bool) -> Exported {
        Exported {
            is_possible,
            is_raw,
            previous_key: Vec::new(),
        }
    }

    /// Whether `export` may have written a file with these first lines.
    pub(super) fn fits(&self, sample: &[Line]) -> bool {
        let mut exported = self.clone();
        sample.iter().for_each(|line| exported.see(line));
        exported.is_possible
    }

    fn see(&mut self, line: &Line) {
        if !self.is_possible {
            return;
        }
        match self.key(&line.text).filter(|key| *key > self.previous_key) {
            Some(key) => self.previous_key = key,
            None => self.is_possible = false,
        }
    }

    fn key(&self, line: &[u8]) -> Option<Vec<u8>> {
        let tab = line.iter().position(|byte| *byte == b'\t')?;
        let (key, value) = (&line[..tab], &line[tab + 1..]);
        if self.is_raw {
            return Some(key.to_vec());
        }
        let is_escaped = !value.contains(&b'\t') && !line.contains(&b'\r');
        unescape(key).ok().filter(|_| is_escaped)
    }
}

/// The rows of the first lines of a file.
pub(super) fn rows(sample: &[Line]) -> Vec<Row> {
    sample.iter().map(|line| split(line, COLUMNS_MAX)).collect()
}

fn split(line: &Line, cells_max: usize) -> Row {
    let cells = line.text.splitn(cells_max, |byte| *byte == b'\t');
    Row {
        line: line.number,
        cells: cells.map(Cell::unquoted).collect(),
    }
}

/// The text of a cell that is quoted as in CSV.
fn unquoted(cell: &[u8]) -> Option<Vec<u8>> {
    let inner = cell.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
    let inner = String::from_utf8_lossy(inner);
    let has_single_quote = inner.split("\"\"").any(|part| part.contains('"'));
    (!has_single_quote).then(|| inner.replace("\"\"", "\"").into_bytes())
}

/// The error for a line that has no tab.
pub(super) fn no_tab(line: &[u8]) -> InputError {
    let help = match line.trim_ascii_start() {
        [b'{' | b'[', ..] => "--format json reads JSON, and --format jsonl lines of JSON",
        line if line.contains(&b'=') => "--format env reads lines of NAME=VALUE",
        line if line.iter().any(|byte| b",;\"".contains(byte)) => {
            "--format csv reads what spreadsheets write"
        }
        _ => "--skip-lines skips a title, and --format csv reads cells of several lines",
    };
    InputError::new("has no tab between key and value").with_help(help)
}
