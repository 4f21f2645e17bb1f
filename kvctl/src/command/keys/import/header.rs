//! Finds the header of a table among its first rows, and the columns of keys and values.

use super::error::InputError;
use super::options::{ReadOptions, is_named};
use super::report::{Change, FileReport};
use super::row::{Cell, Row};
use crate::cli::ImportFormat;

/// A header is looked for in this many rows that are not blank.
const FIRST_ROWS: usize = 20;
/// Usual names of columns. A first row with one of each is probably not a pair.
const KEY_WORDS: [&str; 12] = [
    "key",
    "keys",
    "name",
    "id",
    "setting",
    "variable",
    "property",
    "parameter",
    "option",
    "field",
    "attribute",
    "item",
];
const VALUE_WORDS: [&str; 5] = ["value", "values", "val", "content", "data"];
/// What a warning says of a row that may be a header.
pub(super) const AS_PAIR: &str = "it is read as a key and its value";

/// Where the keys and values of a table are.
#[derive(Debug)]
pub(super) struct Columns {
    pub(super) header: Option<Row>,
    pub(super) key: usize,
    pub(super) value: usize,
}

const NO_HEADER: Columns = Columns {
    header: None,
    key: 0,
    value: 1,
};

/// The first row that names the columns of keys and values.
pub(super) fn named<'a>(rows: &'a [Row], options: &ReadOptions) -> Option<&'a Row> {
    let mut rows = rows.iter().filter(|row| !row.is_blank()).take(FIRST_ROWS);
    let found = rows.find(|row| has_names(row, options));
    found.filter(|_| !options.given.no_header)
}

/// Whether a row names the columns of keys and values.
pub(super) fn has_names(row: &Row, options: &ReadOptions) -> bool {
    let has = |name| row.cells.iter().any(|cell| is_named(&cell.text, name));
    has(options.key_name()) && has(options.value_name())
}

/// The columns of a table with these first rows. `is_export`: `kvctl export` may have written them.
///
/// # Errors
/// A row may be a header, a title or a pair, or the named columns are missing.
pub(super) fn columns(
    rows: &[Row],
    is_export: bool,
    options: &ReadOptions,
    report: &mut FileReport,
) -> Result<Columns, InputError> {
    let first = rows.iter().find(|row| !row.is_blank());
    let Some(first) = first.filter(|_| !options.given.no_header) else {
        return Ok(NO_HEADER);
    };
    if options.given.header {
        return from_header(first, options, report);
    }
    match named(rows, options) {
        Some(row) if is_export && !options.names_columns() => {
            if row.line == first.line {
                check_exported(row, options)?;
            }
            check_first_pair(first, rows, is_export, options, report).map(|()| NO_HEADER)
        }
        Some(header) => {
            skip_titles(rows, header, report)?;
            from_header(header, options, report)
        }
        None if options.names_columns() => Err(missing_columns(first, options)),
        None => check_first_pair(first, rows, is_export, options, report).map(|()| NO_HEADER),
    }
}

fn from_header(
    header: &Row,
    options: &ReadOptions,
    report: &mut FileReport,
) -> Result<Columns, InputError> {
    let key = position(header, options.key_name())?;
    let value = position(header, options.value_name())?;
    let given = &options.given;
    let is_missing = key.is_none() && given.key_column.is_some()
        || value.is_none() && given.value_column.is_some();
    let has_two = header.is_pair() && !is_missing;
    let (key, value) = match (key, value) {
        (Some(key), Some(value)) => (key, value),
        (Some(key), None) if has_two => (key, 1 - key),
        (None, Some(value)) if has_two => (1 - value, value),
        (None, None) if has_two => {
            by_usual_names(header).ok_or_else(|| missing_columns(header, options))?
        }
        _ => return Err(missing_columns(header, options)),
    };
    report.note(Change::Header, header.line);
    let others = header.cells.iter().enumerate();
    for (_, cell) in others.filter(|(at, _)| *at != key && *at != value) {
        report.ignore(cell.trimmed());
    }
    Ok(Columns {
        header: Some(header.clone()),
        key,
        value,
    })
}

/// The columns of keys and values among two. `None` if one name suggests that values come first,
/// and the other does not confirm it.
fn by_usual_names(header: &Row) -> Option<(usize, usize)> {
    let is_value_first = is_one_of(&header.cells[0], &VALUE_WORDS);
    let is_key_second = is_one_of(&header.cells[1], &KEY_WORDS);
    match (is_value_first, is_key_second) {
        (false, false) => Some((0, 1)),
        (true, true) => Some((1, 0)),
        (true, false) | (false, true) => None,
    }
}

fn position(header: &Row, name: &str) -> Result<Option<usize>, InputError> {
    let mut found = (0..header.cells.len()).filter(|at| is_named(&header.cells[*at].text, name));
    match (found.next(), found.next()) {
        (Some(one), Some(other)) => {
            let why = format!(
                "the columns {} and {} are both named {name}",
                one + 1,
                other + 1
            );
            Err(InputError::new(why)
                .with_help("rename one of them")
                .at(header.line))
        }
        (found, _) => Ok(found),
    }
}

fn missing_columns(row: &Row, options: &ReadOptions) -> InputError {
    let (key, value) = (options.key_name(), options.value_name());
    let why = format!(
        "expected the columns {key} and {value}, but found {}",
        row.shown()
    );
    let help = "--key-column and --value-column name the columns";
    InputError::new(why).with_help(help).at(row.line)
}

fn header_or_pair(row: &Row) -> InputError {
    let why = format!("{} may be a header, or a key and its value", row.shown());
    let help = match row.line - 1 {
        0 => "--header or --no-header decides".to_owned(),
        above => format!("--skip-lines {above} with --header, or --no-header decides"),
    };
    InputError::new(why).with_help(help).at(row.line)
}

/// An export has no header, but may begin with the key `key` and the value `value`. It is read as
/// it was written. Another spelling in a file is more likely a header above sorted rows.
fn check_exported(first: &Row, options: &ReadOptions) -> Result<(), InputError> {
    let is_lower_case = first.cells[0].text == b"key" && first.cells[1].text == b"value";
    let is_named_csv = options.format_by_name == Some(ImportFormat::Csv);
    if !options.is_pipe && (is_named_csv || !is_lower_case) {
        return Err(header_or_pair(first));
    }
    Ok(())
}

/// The rows above a header are titles, unless one of them may be a pair.
fn skip_titles(rows: &[Row], header: &Row, report: &mut FileReport) -> Result<(), InputError> {
    let above = &rows[..rows.partition_point(|row| row.line < header.line)];
    // Without a blank row before the header, a title may be a key with an empty value.
    let adjoins = header.is_pair() && above.last().is_some_and(|row| !row.is_blank());
    for row in above.iter().filter(|row| !row.is_blank()) {
        if row.filled().count() > 1 || adjoins && row.is_pair() && row.width() == 1 {
            let (line, skipped) = (header.line, header.line - 1);
            let why = format!(
                "{} may be a title above the header in line {line}, or data",
                row.shown()
            );
            let help = format!("--skip-lines {skipped} or --no-header decides");
            return Err(InputError::new(why).with_help(help).at(row.line));
        }
        report.note(Change::Titles, row.line);
    }
    Ok(())
}

/// Checks the beginning of a table that is read without a header. An export gets only warnings.
fn check_first_pair(
    first: &Row,
    rows: &[Row],
    is_export: bool,
    options: &ReadOptions,
    report: &mut FileReport,
) -> Result<(), InputError> {
    let below_titles = rows.iter().position(|row| row.width() > 1);
    if let Some([row, later @ ..]) = below_titles.map(|at| &rows[at..])
        && (is_header_like(row) || has_one_name(row, later, options))
    {
        if is_export {
            report.warn(&header_or_pair(row), AS_PAIR)
        } else {
            return Err(header_or_pair(row));
        }
    }
    if !is_export {
        report.note(Change::NoHeader, first.line);
    }
    check_title(first, rows, is_export, report)
}

/// Checks a first row without a value.
fn check_title(
    first: &Row,
    rows: &[Row],
    is_export: bool,
    report: &mut FileReport,
) -> Result<(), InputError> {
    let later = &rows[rows.partition_point(|row| row.line <= first.line)..];
    if !first.is_pair() || first.width() > 1 || later.iter().all(|row| row.width() < 2) {
        return Ok(());
    }
    let why = format!(
        "{} may be a title, or a key with an empty value",
        first.shown()
    );
    let help = format!("--skip-lines {} or --no-header decides", first.line);
    let doubt = InputError::new(why).with_help(help).at(first.line);
    if later[0].is_blank() && !is_export {
        return Err(doubt);
    }
    report.warn(&doubt, "it is read as a key");
    Ok(())
}

/// Whether a row has two usual names of columns.
pub(super) fn is_header_like(row: &Row) -> bool {
    let has_words = |key: usize, value: usize| {
        is_one_of(&row.cells[key], &KEY_WORDS) && is_one_of(&row.cells[value], &VALUE_WORDS)
    };
    row.is_pair() && (has_words(0, 1) || has_words(1, 0))
}

/// Whether `key` or `value` may name a column, as in `value,path`. It does not if the column has
/// the word again, as generated data does, or if the file has no further row.
fn has_one_name(row: &Row, later: &[Row], options: &ReadOptions) -> bool {
    let is_name = |(at, cell): (usize, &Cell)| {
        is_one_of(cell, &["key", "value"]) && later.iter().all(|it| it.cells.get(at) != Some(cell))
    };
    let may_go_on = options.is_pipe || !later.is_empty();
    row.is_pair() && may_go_on && row.cells.iter().enumerate().any(is_name)
}

fn is_one_of(cell: &Cell, words: &[&str]) -> bool {
    words.iter().any(|word| is_named(&cell.text, word))
}
