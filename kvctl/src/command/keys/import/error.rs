//! The error for input that cannot be read, or that can be read in two ways.

use std::{fmt, io};

/// Characters of a key or value that a message shows.
const SHOWN_CHARS: usize = 60;

/// Why the input cannot be read further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct InputError {
    /// The line with the error, if the error is about one.
    pub(super) line: Option<u64>,
    pub(super) why: String,
    pub(super) help: Option<String>,
}

impl InputError {
    pub(super) fn new(why: impl ToString) -> InputError {
        InputError {
            line: None,
            why: why.to_string(),
            help: None,
        }
    }

    pub(super) fn with_help(self, help: impl ToString) -> InputError {
        InputError {
            help: Some(help.to_string()),
            ..self
        }
    }

    /// Sets the line, unless the error has one.
    pub(super) fn at(self, line: u64) -> InputError {
        InputError {
            line: self.line.or(Some(line)),
            ..self
        }
    }
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.why),
            None => f.write_str(&self.why),
        }
    }
}

impl From<io::Error> for InputError {
    fn from(error: io::Error) -> InputError {
        InputError::new(error)
    }
}

/// Text of the file for a message: short, on one line, and harmless on a terminal.
pub(super) fn shown(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let mut chars = text.chars();
    let mut shown = String::new();
    for c in chars.by_ref().take(SHOWN_CHARS) {
        if c.is_control() {
            shown.extend(c.escape_default())
        } else {
            shown.push(c)
        }
    }
    let rest = if chars.next().is_some() { "..." } else { "" };
    format!("`{shown}{rest}`")
}
