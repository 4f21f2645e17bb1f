//! The rows and cells of a table, in TSV or CSV.

use super::error::{InputError, shown};

/// The most columns of a table, as in common spreadsheets. This bounds the memory of a row.
pub(super) const COLUMNS_MAX: usize = 16_384;

/// The byte order mark of UTF-8. Within a file, it shows where another file was appended.
pub(super) const MARK: &[u8] = b"\xef\xbb\xbf";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cell {
    /// The text between the quotes of CSV, or else between the separators.
    pub(super) text: Vec<u8>,
    pub(super) is_quoted: bool,
}

impl Cell {
    pub(super) fn unquoted(text: &[u8]) -> Cell {
        Cell {
            text: text.to_vec(),
            is_quoted: false,
        }
    }

    /// The text without the spaces that no quotes protect.
    pub(super) fn trimmed(&self) -> &[u8] {
        if self.is_quoted {
            &self.text
        } else {
            self.text.trim_ascii()
        }
    }

    pub(super) fn is_padded(&self) -> bool {
        !self.is_quoted && (self.text.starts_with(b" ") || self.text.ends_with(b" "))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Row {
    /// The line where the row begins.
    pub(super) line: u64,
    pub(super) cells: Vec<Cell>,
}

impl Row {
    /// The cells that have more than spaces.
    pub(super) fn filled(&self) -> impl Iterator<Item = &Cell> {
        self.cells.iter().filter(|cell| !cell.trimmed().is_empty())
    }

    pub(super) fn is_blank(&self) -> bool {
        self.filled().next().is_none()
    }

    /// The number of cells up to the last filled one. Spreadsheets give each row as many cells as
    /// the widest one has.
    pub(super) fn width(&self) -> usize {
        let last = self.cells.iter().rposition(|it| !it.trimmed().is_empty());
        last.map_or(0, |last| last + 1)
    }

    /// Whether the row can be a key and a value, and nothing else.
    pub(super) fn is_pair(&self) -> bool {
        self.cells.len() >= 2 && self.width() <= 2
    }

    /// The first cells, for a message.
    pub(super) fn shown(&self) -> String {
        let cells = self.filled().take(8).map(|cell| shown(cell.trimmed()));
        cells.collect::<Vec<_>>().join(", ")
    }
}

pub(super) fn too_many_columns() -> InputError {
    InputError::new(format!("has more than {COLUMNS_MAX} columns"))
}
