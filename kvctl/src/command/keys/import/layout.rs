//! Detects the format of a file from its name and its first lines, and the separator of CSV.

use super::error::{InputError, shown};
use super::lines::Line;
use super::options::ReadOptions;
use super::row::Row;
use super::tsv::Exported;
use super::{csv, header, tsv};
use crate::cli::ImportFormat;

/// Separators that spreadsheets write.
const DELIMITERS: [u8; 3] = [b',', b';', b'\t'];
/// Only a header shows that a file is separated by this; it is too common in values.
const RARE_DELIMITER: u8 = b'|';

/// The format of a file with this beginning, unless its rows have to tell TSV from CSV. The name
/// counts only if the lines do not contradict it: `kvctl export > all.json` writes TSV.
pub(super) fn format_of_start(start: &[u8], options: &ReadOptions) -> Option<ImportFormat> {
    if let Some(format) = options.format() {
        return Some(format);
    }
    let text = start.trim_ascii_start();
    let mut lines = text.split(|byte| *byte == b'\n');
    let first = lines.next().unwrap_or_default();
    let key = first
        .iter()
        .position(|byte| *byte == b'\t')
        .map(|tab| &first[..tab]);
    let begins_as_json = matches!(text, [b'[' | b'{', ..]);
    let is_tsv_key = |key: &[u8]| !key.contains(&b'=') && !matches!(key, [b'#', ..] | b"export");
    match options.format_by_name {
        Some(ImportFormat::Env) if !key.is_some_and(is_tsv_key) => Some(ImportFormat::Env),
        _ if options.given.raw => Some(ImportFormat::Tsv),
        Some(json @ (ImportFormat::Json | ImportFormat::Jsonl))
            if begins_as_json || key.is_none() =>
        {
            Some(json)
        }
        None if begins_as_json && key.is_none() => Some(ImportFormat::Json),
        Some(ImportFormat::Csv) => None,
        None if key.is_none() && !text.is_empty() => None,
        Some(_) | None => Some(ImportFormat::Tsv),
    }
}

/// The separator of a table that may be TSV or CSV; `None` for TSV.
pub(super) fn delimiter_unless_tsv(
    sample: &[Line],
    exported: &Exported,
    options: &ReadOptions,
) -> Result<Option<u8>, InputError> {
    let by_header = delimiter_of_header(sample, options);
    if options.format_by_name.is_none() {
        return Ok(by_header.filter(|delimiter| *delimiter != b'\t'));
    }
    let is_export = exported.fits(sample);
    if by_header.is_some() && !is_export {
        return Ok(by_header);
    }
    // Such lines are read as TSV, which refuses what CSV would read differently.
    let is_tsv = |row: &Row| row.is_blank() || row.cells.len() == 2;
    let has_quoted_key = sample.iter().any(|line| line.text.starts_with(b"\""));
    let may_be_tsv = tsv::rows(sample).iter().all(is_tsv) && (is_export || !has_quoted_key);
    let delimiter = delimiter(sample, options)?;
    let is_all_quoted = sample.iter().all(|line| line.text.starts_with(b"\""));
    Ok(Some(delimiter).filter(|delimiter| *delimiter != b'\t' || !may_be_tsv || is_all_quoted))
}

/// The separator that the line `sep=;` names for Excel.
pub(super) fn named_delimiter(line: &Line) -> Option<u8> {
    match line.text.strip_prefix(b"sep=")? {
        [delimiter] | [delimiter, b'\r'] => Some(*delimiter),
        _ => None,
    }
}

/// The separator of a CSV file with these first lines: the one that gives a header, or else pairs.
///
/// # Errors
/// Several separators are possible, and each would give other keys and values.
pub(super) fn delimiter(sample: &[Line], options: &ReadOptions) -> Result<u8, InputError> {
    if let Some(delimiter) = delimiter_of_header(sample, options) {
        return Ok(delimiter);
    }
    let readings = DELIMITERS.map(|delimiter| Reading::new(sample, delimiter));
    let mut possible = readings
        .iter()
        .filter(|reading| reading.has_only_pairs(sample));
    match (possible.next(), possible.next()) {
        (Some(only), None) => Ok(only.delimiter),
        (Some(one), Some(other)) => Err(two_readings(one, other)),
        // Reading the file with the likeliest separator finds the line that is not a pair.
        (None, _) => {
            let likeliest = readings
                .iter()
                .rev()
                .max_by_key(|reading| reading.rows_with_separator());
            Ok(likeliest.map_or(b',', |reading| reading.delimiter))
        }
    }
}

fn delimiter_of_header(sample: &[Line], options: &ReadOptions) -> Option<u8> {
    let mut delimiters = DELIMITERS.into_iter().chain([RARE_DELIMITER]);
    delimiters.find(|delimiter| header::named(&csv::rows(sample, *delimiter), options).is_some())
}

/// The first rows of a file with one separator.
struct Reading {
    delimiter: u8,
    /// The rows that are not blank.
    rows: Vec<Row>,
    /// The line where the last row begins, blank or not.
    last_line: u64,
}

impl Reading {
    fn new(sample: &[Line], delimiter: u8) -> Reading {
        let mut rows = csv::rows(sample, delimiter);
        let last_line = rows.last().map_or(0, |row| row.line);
        let is_filler = |byte: &u8| byte.is_ascii_whitespace() || DELIMITERS.contains(byte);
        rows.retain(|row| !row.cells.iter().flat_map(|cell| &cell.text).all(is_filler));
        Reading {
            delimiter,
            rows,
            last_line,
        }
    }

    /// Rows that end before the sample does have met an error, or a cell of many lines.
    fn has_only_pairs(&self, sample: &[Line]) -> bool {
        let rest = sample.iter().filter(|line| line.number > self.last_line);
        let may_be_quoted = |row: &Row| row.cells.iter().any(|cell| cell.is_quoted);
        let is_complete = rest.count() == 0 || self.rows.iter().any(may_be_quoted);
        is_complete && !self.rows.is_empty() && self.rows.iter().all(Row::is_pair)
    }

    fn rows_with_separator(&self) -> usize {
        self.rows.iter().filter(|row| row.cells.len() > 1).count()
    }
}

fn two_readings(one: &Reading, other: &Reading) -> InputError {
    let told = |reading: &Reading| {
        format!(
            "{} give {}",
            name(reading.delimiter),
            reading.rows[0].shown()
        )
    };
    let (first, second) = (name(one.delimiter), name(other.delimiter));
    let why = format!(
        "the fields may be separated by {first} or {second}: {}; {}",
        told(one),
        told(other)
    );
    let help = match other.delimiter {
        b'\t' => "--delimiter decides; --format tsv reads what kvctl export writes by default",
        _ => "--delimiter decides",
    };
    InputError::new(why).with_help(help).at(one.rows[0].line)
}

/// A separator for a message.
pub(super) fn name(delimiter: u8) -> String {
    match delimiter {
        b',' => "commas".to_owned(),
        b';' => "semicolons".to_owned(),
        b'\t' => "tabs".to_owned(),
        other => shown(&[other]),
    }
}
