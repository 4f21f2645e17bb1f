//! Turns the bytes of a file into text.

/// The text of a file, without the byte order marks at its start.
pub struct Decoded {
    /// It has U+FFFD in the place of invalid bytes.
    pub text: String,
    /// Whether it came from UTF-16.
    pub is_utf16: bool,
    /// Whether the file has invalid bytes. Refuse it then, unless they cannot change a value.
    pub is_damaged: bool,
}

impl Decoded {
    /// The text without the marks of files that were appended.
    pub(crate) fn without_marks(&self) -> String {
        self.text.replace('\u{feff}', "")
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark.
#[must_use]
pub fn decode(bytes: &[u8]) -> Decoded {
    let (text, encoding, is_damaged) = encoding_rs::UTF_8.decode(bytes);
    Decoded {
        // A tool that converts a file may add a second mark.
        text: text.trim_start_matches('\u{feff}').to_owned(),
        is_utf16: encoding != encoding_rs::UTF_8,
        is_damaged,
    }
}
