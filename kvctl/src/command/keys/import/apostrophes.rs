//! Reads the apostrophe with which CSV marks a formula as text, as in `'=1+1`.
//!
//! Only a spreadsheet and `export` mean it so. For other programs it is part of the text. So it is
//! removed only if an option says so, or if `export` would have written exactly this file.

use super::error::{InputError, shown};
use super::lines::Line;
use super::options::ReadOptions;
use super::report::{Change, FileReport};
use super::row::Row;
use crate::cli::Treatment;
use crate::command::keys::export::csv::{HEADER, needs_apostrophe, quotes};

pub(super) struct Apostrophes {
    given: Option<Treatment>,
    is_pipe: bool,
    /// The last key, as long as `export` may have written the rows so far.
    exported_key: Option<Vec<u8>>,
    /// The first cell whose apostrophe was removed without an option.
    removed: Option<InputError>,
}

impl Apostrophes {
    /// `first` is the first line of the file, unless it is known that this is no export.
    pub(super) fn new(first: Option<&Line>, options: &ReadOptions) -> Apostrophes {
        let has_header = first.is_some_and(|line| line.text == HEADER.trim_end().as_bytes());
        Apostrophes {
            given: options.given.apostrophes,
            is_pipe: options.is_pipe,
            exported_key: has_header.then(Vec::new),
            removed: None,
        }
    }

    /// Whether `export` may have written the rows so far.
    pub(super) fn is_export(&self) -> bool {
        self.exported_key.is_some()
    }

    /// Takes note of a row below the header.
    pub(super) fn see(&mut self, row: &Row) {
        let previous = self.exported_key.take();
        self.exported_key =
            previous.and_then(|previous| exported_key(row).filter(|key| *key > previous));
    }

    /// The key or value that a cell with this text stands for.
    pub(super) fn text(
        &mut self,
        text: &[u8],
        line: u64,
        report: &mut FileReport,
    ) -> Result<Vec<u8>, InputError> {
        let rest = unmarked(text);
        if rest.len() == text.len() || self.given == Some(Treatment::Keep) {
            return Ok(text.to_vec());
        }
        if self.given.is_none() {
            if !self.is_export() {
                return Err(doubt(text, line));
            }
            self.removed.get_or_insert_with(|| doubt(text, line));
        }
        report.note(Change::Apostrophes, line);
        Ok(rest.to_vec())
    }

    /// Judges at the end, when it is known whether `export` may have written the file. The pairs
    /// of a pipe are written by then, so it gets only a warning.
    pub(super) fn finish(&mut self, report: &mut FileReport) -> Result<(), InputError> {
        match self.removed.take() {
            Some(doubt) if !self.is_export() && !self.is_pipe => return Err(doubt),
            Some(doubt) => report.warn(&doubt, "the apostrophe is removed"),
            None => {}
        }
        Ok(())
    }
}

fn unmarked(text: &[u8]) -> &[u8] {
    let rest = text.strip_prefix(b"'");
    rest.filter(|rest| needs_apostrophe(rest)).unwrap_or(text)
}

/// The key of a row that has the quotes and apostrophes that `export` gives it.
fn exported_key(row: &Row) -> Option<Vec<u8>> {
    let [key, value] = row.cells.as_slice() else {
        return None;
    };
    let is_quoted = [key.is_quoted, value.is_quoted];
    let [key, value] = [key, value].map(|cell| {
        let text = unmarked(&cell.text);
        let lacks_mark = needs_apostrophe(text) && text.len() == cell.text.len();
        str::from_utf8(text).ok().filter(|_| !lacks_mark)
    });
    let (key, value) = (key?, value?);
    (quotes(key, value) == is_quoted).then(|| key.into())
}

fn doubt(text: &[u8], line: u64) -> InputError {
    let why = format!(
        "{} may be this text, or {} marked as text for a spreadsheet",
        shown(text),
        shown(unmarked(text))
    );
    let help = "--apostrophes keep or --apostrophes drop decides";
    InputError::new(why).with_help(help).at(line)
}
