//! Reads a `.env` file.
//!
//! The format has no standard. This reads what the shell and the dotenv libraries mostly agree on,
//! and refuses a value that they read differently. It expands nothing.

use super::error::{InputError, shown};
use super::lines::{Line, Lines, RECORD_BYTES_MAX};
use super::pairs::Pair;
use super::report::{Change, FileReport};
use super::row::MARK;

const RAW_HELP: &str = "--raw takes values as they are written, and so do single quotes";

pub(super) struct Dotenv {
    pub(super) lines: Lines,
    /// Backslashes, `$` and `#` within a value are text.
    is_raw: bool,
}

impl Dotenv {
    pub(super) fn new(lines: Lines, is_raw: bool) -> Dotenv {
        Dotenv { lines, is_raw }
    }

    pub(super) fn next(&mut self, report: &mut FileReport) -> Result<Option<Pair>, InputError> {
        while let Some(line) = self.next_line(report)? {
            if !matches!(line.text.trim_ascii_start(), [] | [b'#', ..]) {
                let pair = self.pair(&line, report);
                return pair.map(Some).map_err(|error| error.at(line.number));
            }
        }
        Ok(None)
    }

    fn next_line(&mut self, report: &mut FileReport) -> Result<Option<Line>, InputError> {
        let Some(mut line) = self.lines.next()? else {
            return Ok(None);
        };
        while line.text.pop_if(|last| *last == b'\r').is_some() {
            report.note(Change::ReturnsRemoved, line.number);
        }
        if line.text.starts_with(MARK) {
            let why = "begins with a byte order mark, as where two files were joined";
            let help = "import the files one by one";
            return Err(InputError::new(why).with_help(help).at(line.number));
        }
        if line.text.contains(&b'\r') {
            let why = "has a carriage return, which may end a line, or be text";
            let help = "save the file with one kind of line end";
            return Err(InputError::new(why).with_help(help).at(line.number));
        }
        Ok(Some(line))
    }

    fn pair(&mut self, line: &Line, report: &mut FileReport) -> Result<Pair, InputError> {
        let (name, rest) = assignment(&line.text)?;
        let value = match rest.trim_ascii_start() {
            [b'\'', rest @ ..] => self.quoted(rest, b'\'', line.number, report)?,
            [b'"', rest @ ..] => {
                let text = self.quoted(rest, b'"', line.number, report)?;
                self.double_quoted(text, line.number, report)?
            }
            _ => self.unquoted(rest, line.number, report)?,
        };
        Ok(Pair {
            line: line.number,
            key: name.to_vec(),
            value,
        })
    }

    fn unquoted(
        &self,
        rest: &[u8],
        line: u64,
        report: &mut FileReport,
    ) -> Result<Vec<u8>, InputError> {
        let comment = rest
            .windows(2)
            .position(|it| matches!(it, [b' ' | b'\t', b'#']));
        let text = &rest[..comment.unwrap_or(rest.len())];
        let value = text.trim_ascii();
        if comment.is_some() {
            report.note(Change::Comments, line);
        } else if value != text {
            report.note(Change::SpacesRemoved, line);
        }
        if !self.is_raw {
            check_unquoted(value)?;
        }
        Ok(value.to_vec())
    }

    /// The text up to the closing quote, which may be in a later line.
    fn quoted(
        &mut self,
        rest: &[u8],
        quote: u8,
        mut number: u64,
        report: &mut FileReport,
    ) -> Result<Vec<u8>, InputError> {
        let has_escapes = quote == b'"' && !self.is_raw;
        let (mut text, mut from) = (rest.to_vec(), 0);
        loop {
            if let Some(end) = closing_quote(&text[from..], quote, has_escapes) {
                let after = text.split_off(from + end);
                check_after_quote(&after[1..], number, report)?;
                return Ok(text);
            }
            let line = self
                .next_line(report)?
                .filter(|_| text.len() <= RECORD_BYTES_MAX);
            let line = line.ok_or_else(|| InputError::new("a quote is never closed"))?;
            text.push(b'\n');
            (from, number) = (text.len(), line.number);
            text.extend(line.text);
        }
    }

    fn double_quoted(
        &self,
        text: Vec<u8>,
        line: u64,
        report: &mut FileReport,
    ) -> Result<Vec<u8>, InputError> {
        if self.is_raw {
            return Ok(text);
        }
        check_no_expansion(&text)?;
        let value = unescape(&text)?;
        if value != text {
            let why = "the backslashes in the value may be escapes, or text";
            let doubt = InputError::new(why).with_help(RAW_HELP).at(line);
            report.warn(&doubt, "they are read as escapes");
        }
        Ok(value)
    }
}

/// The name of `export NAME=...`, and what follows the `=`.
fn assignment(line: &[u8]) -> Result<(&[u8], &[u8]), InputError> {
    let invalid = || InputError::new(format!("{} is not NAME=VALUE", shown(line)));
    let sign = line
        .iter()
        .position(|byte| *byte == b'=')
        .ok_or_else(invalid)?;
    let name = match line[..sign].trim_ascii() {
        [b'e', b'x', b'p', b'o', b'r', b't', b' ' | b'\t', name @ ..] => name.trim_ascii(),
        name => name,
    };
    let is_allowed =
        |byte: &u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_.-/".contains(byte);
    if name.iter().all(is_allowed) {
        Ok((name, &line[sign + 1..]))
    } else {
        Err(invalid().with_help("a name has letters, digits and _ . - /"))
    }
}

fn closing_quote(text: &[u8], quote: u8, has_escapes: bool) -> Option<usize> {
    let mut is_escaped = false;
    text.iter().position(|byte| {
        let closes = *byte == quote && !is_escaped;
        is_escaped = has_escapes && *byte == b'\\' && !is_escaped;
        closes
    })
}

fn check_after_quote(after: &[u8], line: u64, report: &mut FileReport) -> Result<(), InputError> {
    match after.trim_ascii() {
        [] => {}
        [b'#', ..] => report.note(Change::Comments, line),
        text => {
            let why = format!("{} follows the closing quote in line {line}", shown(text));
            return Err(InputError::new(why).with_help("put the whole value in one pair of quotes"));
        }
    }
    Ok(())
}

/// The value is not shown, because it is often a secret.
fn two_readings(what: &str, other: &str) -> InputError {
    let why = format!("{what} in the value may be text, or {other}");
    InputError::new(why).with_help(RAW_HELP)
}

fn check_unquoted(value: &[u8]) -> Result<(), InputError> {
    if value.contains(&b'#') {
        return Err(two_readings("the #", "begin a comment"));
    }
    if value.contains(&b'\\') {
        return Err(two_readings("the backslash", "an escape"));
    }
    if value.contains(&b'\t') {
        return Err(two_readings(
            "the tab",
            "separate a key from its value in tsv",
        ));
    }
    check_no_expansion(value)
}

fn check_no_expansion(text: &[u8]) -> Result<(), InputError> {
    if text.contains(&b'`') {
        return Err(two_readings("the backtick", "a quote, or begin a command"));
    }
    let begins_variable = |byte: u8| byte.is_ascii_alphanumeric() || b"_{($@*#?!-".contains(&byte);
    if text
        .windows(2)
        .any(|it| it[0] == b'$' && begins_variable(it[1]))
    {
        Err(two_readings(
            "the $",
            "begin a variable, which import does not expand",
        ))
    } else {
        Ok(())
    }
}

/// Reads the escapes that most dialects have. `\t` is not among them, and is common in paths.
fn unescape(text: &[u8]) -> Result<Vec<u8>, InputError> {
    let mut value = Vec::with_capacity(text.len());
    let mut bytes = text.iter().copied();
    while let Some(byte) = bytes.next() {
        value.push(match byte {
            b'\\' => match bytes.next() {
                Some(b'n') => b'\n',
                Some(escaped @ (b'"' | b'\\')) => escaped,
                Some(_) | None => return Err(two_readings("a backslash", "an escape")),
            },
            byte => byte,
        });
    }
    Ok(value)
}
