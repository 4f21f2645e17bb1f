//! The error for input that cannot be read, or that can be read in two ways.

use std::{fmt, io};

/// Characters of a key or value that a message shows.
const SHOWN_CHARS: usize = 60;

pub(super) const ENCODING_HELP: &str =
    "save the file as UTF-8; or --encoding windows-1252 converts it";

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

pub(super) fn empty_json() -> InputError {
    InputError::new("is empty, and so is not JSON")
}

/// The caller adds the line, because serde_json may have read only a part of the file.
pub(super) fn not_json(error: &serde_json::Error) -> InputError {
    let message = error.to_string();
    let why = message
        .rsplit_once(" at line ")
        .map_or(&*message, |(why, _)| why);
    if why == "invalid unicode code point" {
        InputError::new("is not UTF-8").with_help(ENCODING_HELP)
    } else if error.is_syntax() {
        let help = "JSON has no comments, no single quotes, and no comma after the last element";
        InputError::new(format!("is not JSON: {why}")).with_help(help)
    } else if error.is_eof() {
        InputError::new("is not JSON: the file ends too early")
    } else {
        InputError::new(why)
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
