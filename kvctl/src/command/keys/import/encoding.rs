//! Decodes a file to UTF-8: converts UTF-16 and Windows-1252, and removes the byte order mark.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};

use encoding_rs::DecoderResult::{self, Malformed};
use encoding_rs::{UTF_16BE, UTF_16LE, WINDOWS_1252};
use kvd_api::etcd;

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
    let source = match encoding {
        Encoding::Unmarked | Encoding::Utf8 => return Ok((Box::new(rest), encoding)),
        Encoding::Utf16 if is_big_endian => UTF_16BE,
        Encoding::Utf16 => UTF_16LE,
        Encoding::Windows1252 => WINDOWS_1252,
    };
    let decoded = Decoded {
        input: BufReader::new(rest),
        decoder: source.new_decoder_without_bom_handling(),
        ready: VecDeque::new(),
        end: None,
    };
    Ok((Box::new(decoded), encoding))
}

/// Bytes decoded at a time.
const DECODED_BYTES: usize = 8 << 10;

struct Decoded<R> {
    input: BufReader<R>,
    decoder: encoding_rs::Decoder,
    ready: VecDeque<u8>,
    /// Why no text follows the ready one.
    end: Option<DecoderResult>,
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty() && self.end.is_none() {
            let bytes = self.input.fill_buf()?;
            let mut text = String::with_capacity(DECODED_BYTES);
            let (result, taken) = self.decoder.decode_to_string_without_replacement(
                bytes,
                &mut text,
                bytes.is_empty(),
            );
            self.end = (bytes.is_empty() || matches!(result, Malformed(..))).then_some(result);
            self.input.consume(taken);
            self.ready = text.into_bytes().into();
        }
        if self.ready.is_empty() && matches!(self.end, Some(Malformed(..))) {
            // Every byte is valid in Windows-1252.
            let why = "is not valid UTF-16";
            return Err(io::Error::new(ErrorKind::InvalidData, why));
        }
        self.ready.read(into)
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
    fn text_before_an_invalid_unit_is_delivered_so_that_the_error_has_its_line() {
        let (mut input, _) = decode(Box::new(&b"\xff\xfea\0b\0\n\0\0\xdcc\0"[..]), None).unwrap();
        let mut text = Vec::new();
        input.read_to_end(&mut text).unwrap_err();
        assert_eq!(text, b"ab\n");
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
            let error = decoded(bytes).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
