//! Decodes a file to UTF-8: converts UTF-16 and Windows-1252, and removes the byte order mark.

use std::io::{self, BufReader, ErrorKind, Read};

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
    let refuse = |what: &str| {
        let why = format!("the file {what}; save it as UTF-8");
        Err(io::Error::new(ErrorKind::InvalidData, why))
    };
    let (mark_bytes, encoding) = match start.as_slice() {
        [0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff] => return refuse("is UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => (2, Encoding::Utf16),
        [0xef, 0xbb, 0xbf, ..] => (3, Encoding::Utf8),
        _ if given == Some(TextEncoding::Bytes) => (0, Encoding::Unmarked),
        [b'P', b'K', 3, 4] => return refuse("is a workbook or a zip archive, not text"),
        [0x1f, 0x8b, ..] => return refuse("is compressed with gzip, not text"),
        [a, 0, b, 0] | [0, a, 0, b] if *a != 0 && *b != 0 => {
            return refuse("looks like UTF-16 without a byte order mark");
        }
        _ if given == Some(TextEncoding::Windows1252) => (0, Encoding::Windows1252),
        _ => (0, Encoding::Unmarked),
    };
    let is_big_endian = start.first() == Some(&0xfe);
    let rest = io::Cursor::new(start.split_off(mark_bytes)).chain(input);
    let decoded: Input = match encoding {
        Encoding::Utf16 | Encoding::Windows1252 => Box::new(Decoder {
            input: BufReader::new(rest),
            encoding,
            is_big_endian,
            ready: Vec::new(),
            taken: 0,
        }),
        Encoding::Unmarked | Encoding::Utf8 => Box::new(rest),
    };
    Ok((decoded, encoding))
}

/// Bytes decoded at a time.
const DECODED_BYTES: usize = 8 << 10;

/// The characters of the bytes 0x80 to 0x9f in Windows-1252. Every other byte is its code point.
const WINDOWS_1252: [char; 32] = [
    '\u{20ac}', '\u{81}', '\u{201a}', '\u{192}', '\u{201e}', '\u{2026}', '\u{2020}', '\u{2021}',
    '\u{2c6}', '\u{2030}', '\u{160}', '\u{2039}', '\u{152}', '\u{8d}', '\u{17d}', '\u{8f}',
    '\u{90}', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}', '\u{2022}', '\u{2013}', '\u{2014}',
    '\u{2dc}', '\u{2122}', '\u{161}', '\u{203a}', '\u{153}', '\u{9d}', '\u{17e}', '\u{178}',
];

struct Decoder<R> {
    input: BufReader<R>,
    encoding: Encoding,
    is_big_endian: bool,
    ready: Vec<u8>,
    taken: usize,
}

impl<R: Read> Decoder<R> {
    fn next_char(&mut self) -> io::Result<Option<char>> {
        if self.encoding == Encoding::Utf16 {
            return self.next_utf16();
        }
        let byte = self.input.by_ref().bytes().next().transpose()?;
        Ok(byte.map(|byte| match byte {
            0x80..0xa0 => WINDOWS_1252[usize::from(byte - 0x80)],
            _ => char::from(byte),
        }))
    }

    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        let mut pair = [0; 2];
        if self.input.read(&mut pair[..1])? == 0 {
            return Ok(None);
        }
        self.input.read_exact(&mut pair[1..])?;
        if self.is_big_endian {
            pair.reverse();
        }
        Ok(Some(u16::from_le_bytes(pair)))
    }

    fn next_utf16(&mut self) -> io::Result<Option<char>> {
        let Some(unit) = self.next_unit()? else {
            return Ok(None);
        };
        let second = match unit {
            0xd800..0xdc00 => self.next_unit()?,
            _ => None,
        };
        let mut decoded = char::decode_utf16(std::iter::once(unit).chain(second));
        let broken = || io::Error::new(ErrorKind::InvalidData, "is not valid UTF-16");
        let c = decoded.next().and_then(Result::ok).ok_or_else(broken)?;
        Ok(Some(c))
    }
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.ready.len() {
            let mut text = String::new();
            while text.len() < DECODED_BYTES
                && let Some(c) = self.next_char()?
            {
                text.push(c);
            }
            self.ready = text.into_bytes();
            self.taken = 0;
        }
        let read = (&self.ready[self.taken..]).read(into)?;
        self.taken += read;
        Ok(read)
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
        let cases: [(&[u8], &str); 4] = [
            (b"c\0o\0l\0", "looks like UTF-16"),
            (b"\0c\0o\0l", "looks like UTF-16"),
            (b"\xff\xfe\0\0c\0\0\0", "UTF-32"),
            (b"\xff\xfe\x00\xdcab", "not valid UTF-16"),
        ];
        for (bytes, why) in cases {
            let error = decoded(bytes).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
