//! Takes keys and values from the rows of a table, in TSV or CSV.

use kvd_api::wording::counted;

use super::apostrophes::Apostrophes;
use super::csv;
use super::error::{InputError, shown};
use super::header::{self, Columns};
use super::lines::Lines;
use super::options::ReadOptions;
use super::pairs::Pair;
use super::report::{Change, FileReport};
use super::row::{Cell, MARK, Row};
use super::tsv::{self, Tsv};
use crate::cli::Treatment;

/// How the lines of a table are split into cells.
pub(super) enum Syntax {
    Tsv(Box<Tsv>),
    Csv {
        delimiter: u8,
        apostrophes: Apostrophes,
    },
}

impl Syntax {
    /// Whether `export` may have written the rows so far.
    fn is_export(&self) -> bool {
        match self {
            Syntax::Tsv(tsv) => tsv.is_export(),
            Syntax::Csv { apostrophes, .. } => apostrophes.is_export(),
        }
    }
}

pub(super) struct Table {
    pub(super) lines: Lines,
    syntax: Syntax,
    columns: Columns,
    options: ReadOptions,
    /// What becomes of the spaces around a cell, if that is known.
    spaces: Option<Treatment>,
    /// The first cell of TSV whose spaces were kept without an option.
    padded: Option<InputError>,
}

impl Table {
    pub(super) fn new(
        lines: Lines,
        syntax: Syntax,
        columns: Columns,
        options: &ReadOptions,
    ) -> Table {
        // A header such as `key, value` shows that spaces are layout in this file.
        let is_padded = |header: &Row| header.filled().any(Cell::is_padded);
        let by_header = columns
            .header
            .iter()
            .any(is_padded)
            .then_some(Treatment::Drop);
        Table {
            spaces: options.given.spaces.or(by_header),
            lines,
            syntax,
            columns,
            options: options.clone(),
            padded: None,
        }
    }

    pub(super) fn next(&mut self, report: &mut FileReport) -> Result<Option<Pair>, InputError> {
        let header_line = self.columns.header.as_ref().map_or(0, |row| row.line);
        while let Some(row) = self.next_row(report)? {
            if row.line > header_line && !self.is_blank(&row) {
                let pair = self.pair(&row, report);
                return pair.map(Some).map_err(|error| error.at(row.line));
            }
        }
        match &mut self.syntax {
            Syntax::Tsv(tsv) => tsv.finish(report)?,
            Syntax::Csv { apostrophes, .. } => apostrophes.finish(report)?,
        }
        if let Some(doubt) = self.padded.take().filter(|_| !self.syntax.is_export()) {
            report.warn(&doubt, "the spaces are kept");
        }
        Ok(None)
    }

    fn next_row(&mut self, report: &mut FileReport) -> Result<Option<Row>, InputError> {
        match &mut self.syntax {
            Syntax::Csv { delimiter, .. } => csv::next_row(&mut self.lines, *delimiter),
            Syntax::Tsv(tsv) => self
                .lines
                .next()?
                .map(|line| tsv.row(line, report))
                .transpose(),
        }
    }

    /// In an export, a key may consist of spaces.
    fn is_blank(&self, row: &Row) -> bool {
        let may_be_exported =
            matches!(self.syntax, Syntax::Tsv(_)) && self.columns.header.is_none();
        let has_key = may_be_exported && row.cells.len() == 2 && !row.cells[0].text.is_empty();
        row.is_blank() && !has_key
    }

    fn pair(&mut self, row: &Row, report: &mut FileReport) -> Result<Pair, InputError> {
        if let Syntax::Csv { apostrophes, .. } = &mut self.syntax {
            apostrophes.see(row);
        }
        self.check_mark(row, report)?;
        self.check_second_header(row, report)?;
        match &self.columns.header {
            Some(header) => self.check_below_header(row, header)?,
            None => self.check_without_header(row, report.keys == 0)?,
        }
        Ok(Pair {
            line: row.line,
            key: self.text(&row.cells[self.columns.key], row.line, report)?,
            value: self.text(&row.cells[self.columns.value], row.line, report)?,
        })
    }

    fn check_below_header(&self, row: &Row, header: &Row) -> Result<(), InputError> {
        // A row that is too short or too long has its cells below the wrong names.
        if row.cells.len() < header.width().max(2) || row.width() > header.width().max(2) {
            let (cells, columns) = (counted(row.cells.len(), "field"), header.width());
            let why = format!(
                "has {cells}, and the header in line {} has {columns}",
                header.line
            );
            return Err(match self.syntax {
                Syntax::Csv { .. } if row.cells.len() > columns => {
                    InputError::new(why).with_help("put a cell with a separator in quotes")
                }
                Syntax::Csv { .. } | Syntax::Tsv(_) => InputError::new(why),
            });
        }
        Ok(())
    }

    fn check_mark(&self, row: &Row, report: &mut FileReport) -> Result<(), InputError> {
        if row.cells[0].is_quoted || !row.cells[0].text.starts_with(MARK) {
            return Ok(());
        }
        let why = "begins with a byte order mark, as where two files were joined";
        let doubt = InputError::new(why).with_help("import the files one by one");
        if !self.syntax.is_export() {
            return Err(doubt);
        }
        report.warn(&doubt.at(row.line), "the mark is read as part of the key");
        Ok(())
    }

    /// A row with the names of the columns may begin a table that was appended, in another order.
    fn check_second_header(&self, row: &Row, report: &mut FileReport) -> Result<(), InputError> {
        let given = &self.options.given;
        let header = self.columns.header.as_ref();
        let is_repeated = header.is_some_and(|header| header.cells == row.cells);
        if given.no_header || !is_repeated && !header::has_names(row, &self.options) {
            return Ok(());
        }
        let doubt = |what: &str, help: &str| {
            let why = format!("{what}; it may begin a second table, or be a key and its value");
            InputError::new(why).with_help(help).at(row.line)
        };
        let (like, repeats) = ("is like a header", "repeats the header");
        match header {
            None => report.warn(&doubt(like, "--no-header confirms it"), header::AS_PAIR),
            Some(_) if self.syntax.is_export() => {}
            Some(_) if given.header => {
                report.warn(
                    &doubt(repeats, "or import the tables one by one"),
                    header::AS_PAIR,
                );
            }
            Some(_) => {
                let help = "import the tables one by one; --header imports the line";
                return Err(doubt(repeats, help));
            }
        }
        Ok(())
    }

    fn check_without_header(&self, row: &Row, is_first: bool) -> Result<(), InputError> {
        let is_tsv = matches!(self.syntax, Syntax::Tsv(_));
        let names_help = "--key-column and --value-column name the columns of a header";
        match row.cells.as_slice() {
            [only] if is_tsv => Err(tsv::no_tab(&only.text)),
            [_] => Err(InputError::new("has one field, not a key and a value")
                .with_help("--delimiter sets the separator, and --skip-lines skips a title")),
            _ if row.is_pair() && !is_tsv && is_first && !self.options.given.no_header => {
                check_single_quotes(row)
            }
            _ if row.is_pair() => Ok(()),
            _ if is_tsv => Err(InputError::new(
                "has a second tab; a tab in a value is written \\t",
            )
            .with_help(format!(
                "--raw reads all after the first tab as the value; {names_help}"
            ))),
            _ => {
                let why = format!(
                    "has {}, not a key and a value: {}",
                    counted(row.width(), "field"),
                    row.shown()
                );
                Err(InputError::new(why).with_help(names_help))
            }
        }
    }

    /// The key or value that a cell stands for.
    fn text(
        &mut self,
        cell: &Cell,
        line: u64,
        report: &mut FileReport,
    ) -> Result<Vec<u8>, InputError> {
        let text = self.without_spaces(cell, line, report)?;
        match &mut self.syntax {
            Syntax::Tsv(tsv) => tsv.text(text, line, report),
            Syntax::Csv { apostrophes, .. } => apostrophes.text(text, line, report),
        }
    }

    fn without_spaces<'a>(
        &mut self,
        cell: &'a Cell,
        line: u64,
        report: &mut FileReport,
    ) -> Result<&'a [u8], InputError> {
        if !cell.is_padded() {
            return Ok(&cell.text);
        }
        if self.spaces == Some(Treatment::Drop) {
            report.note(Change::SpacesRemoved, line);
            return Ok(cell.trimmed());
        }
        report.note(Change::SpacesKept, line);
        if self.spaces.is_none() && !self.options.given.raw && self.padded.is_none() {
            let why = format!(
                "{} may be meant with its spaces, or as {}",
                shown(&cell.text),
                shown(cell.trimmed())
            );
            let doubt = InputError::new(why).with_help("--spaces keep or --spaces drop decides");
            match self.syntax {
                Syntax::Csv { .. } => return Err(doubt),
                Syntax::Tsv(_) => self.padded = Some(doubt.at(line)),
            }
        }
        Ok(&cell.text)
    }
}

/// Some programs quote with `'`, which is text in CSV.
fn check_single_quotes(row: &Row) -> Result<(), InputError> {
    let has_quotes = |cell: &Cell| !cell.is_quoted && matches!(cell.trimmed(), [b'\'', .., b'\'']);
    if row.cells.iter().take(2).all(has_quotes) {
        let why = format!(
            "the single quotes of {} may be quotes, or text",
            row.shown()
        );
        let help = "write double quotes; --no-header reads the row as it is";
        return Err(InputError::new(why).with_help(help));
    }
    Ok(())
}
