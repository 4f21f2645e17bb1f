//! Decodes a file to UTF-8: converts UTF-16 and Windows-1252, and removes the byte order mark.

use std::io::{self, ErrorKind, Read};

use encoding_rs::WINDOWS_1252;
use encoding_rs_io::DecodeReaderBytesBuilder;
use kvd_api::etcd;

use super::error::InputError;
use crate::cli::TextEncoding;

/// A source of bytes, which is read on its own thread.
pub(super) type Input = Box<dyn Read + Send>;

/// Encoding of a file, as its byte order mark or the user says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Encoding {
    /// There is no byte order mark.
    #[default]
    Unmarked,
    /// UTF-8, by a byte order mark.
    Utf8,
    /// UTF-16, by a byte order mark.
    Utf16,
    Windows1252,
}

/// Decodes an input to UTF-8 by its byte order mark, or else by the `given` encoding.
///
/// # Errors
/// The input cannot be read, or has an encoding that is not supported.
pub(super) fn decode(
    mut input: Input,
    given: Option<TextEncoding>,
) -> io::Result<(Input, Encoding)> {
    let mut start = Vec::new();
    input.by_ref().take(4).read_to_end(&mut start)?;
    // Text from a pipe must not wait for more bytes.
    if start == [0; 4] {
        input.by_ref().take(16).read_to_end(&mut start)?;
    }
    if etcd::is_snapshot(&start) {
        return Err(io::Error::new(
            ErrorKind::InvalidData,
            etcd::SNAPSHOT_ADVICE,
        ));
    }
    let refuse = |what: &str| {
        let why = format!("the file {what}; save it as UTF-8");
        Err(io::Error::new(ErrorKind::InvalidData, why))
    };
    let encoding = match start.as_slice() {
        [0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff] => return refuse("is UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Encoding::Utf16,
        [0xef, 0xbb, 0xbf, ..] => Encoding::Utf8,
        _ if given == Some(TextEncoding::Bytes) => Encoding::Unmarked,
        [b'P', b'K', 3, 4] => return refuse("is a workbook or a zip archive, not text"),
        [0x1f, 0x8b, ..] => return refuse("is compressed with gzip, not text"),
        [a, 0, b, 0] | [0, a, 0, b] if *a != 0 && *b != 0 => {
            return refuse("looks like UTF-16 without a byte order mark");
        }
        _ if given == Some(TextEncoding::Windows1252) => Encoding::Windows1252,
        _ => Encoding::Unmarked,
    };
    let decoded = DecodeReaderBytesBuilder::new()
        .encoding((encoding == Encoding::Windows1252).then_some(WINDOWS_1252))
        .utf8_passthru(true)
        .strip_bom(true)
        .build(io::Cursor::new(start).chain(input));
    Ok((Box::new(decoded), encoding))
}

impl Encoding {
    /// Refuses decoded text with the character that stands for a damaged one.
    pub(super) fn check(self, text: &[u8]) -> Result<(), InputError> {
        if self == Encoding::Utf16
            && String::from_utf8_lossy(text).contains(char::REPLACEMENT_CHARACTER)
        {
            let why = "is not valid UTF-16, or has the replacement character U+FFFD";
            return Err(InputError::new(why).with_help("save the file as UTF-8"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(bytes: &[u8]) -> io::Result<(String, Encoding)> {
        let (mut input, encoding) = decode(Box::new(io::Cursor::new(bytes.to_vec())), None)?;
        let mut text = String::new();
        input.read_to_string(&mut text)?;
        Ok((text, encoding))
    }

    #[test]
    fn marked_texts_are_decoded_and_unmarked_ones_are_left_alone() {
        let text = "gr\u{fc}n\t\u{1f980}\n".repeat(3000);
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = little
            .chunks(2)
            .flat_map(|pair| [pair[1], pair[0]])
            .collect();
        for (bytes, encoding) in [
            (text.clone().into_bytes(), Encoding::Unmarked),
            ([b"\xef\xbb\xbf", text.as_bytes()].concat(), Encoding::Utf8),
            ([b"\xff\xfe", &little[..]].concat(), Encoding::Utf16),
            ([b"\xfe\xff", &big[..]].concat(), Encoding::Utf16),
        ] {
            assert_eq!(decoded(&bytes).unwrap(), (text.clone(), encoding));
        }
        for short in ["", "a", "ab\n"] {
            assert_eq!(decoded(short.as_bytes()).unwrap().0, short);
        }
    }

    #[test]
    fn unsupported_and_invalid_encodings_are_named() {
        let cases: [(&[u8], &str); 6] = [
            (b"c\0o\0l\0", "looks like UTF-16"),
            (b"\0c\0o\0l", "looks like UTF-16"),
            (b"\xff\xfe\0\0c\0\0\0", "UTF-32"),
            (b"\xff\xfe\x00\xdcab", "not valid UTF-16"),
            (b"\xff\xfea\0b", "not valid UTF-16"),
            (b"\xff\xfea\0\0\xd8", "not valid UTF-16"),
        ];
        for (bytes, why) in cases {
            let read = decoded(bytes).map_err(InputError::from);
            let checked = read.and_then(|(text, encoding)| encoding.check(text.as_bytes()));
            let error = checked.unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
