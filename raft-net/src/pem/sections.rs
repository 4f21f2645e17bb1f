//! Finds where the blocks of a PEM text are, so that each can be read or replaced alone.

use std::ops::Range;

use rustls_pki_types::pem::{PemObject as _, SectionKind};

use super::{Kind, PemError};

pub(super) const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
const NEWLINES: [char; 2] = ['\n', '\r'];

/// A complete block.
pub(crate) struct Section<'a> {
    /// Its bytes, without the end of its last line.
    pub(crate) range: Range<usize>,
    label: &'a str,
    text: &'a str,
}

impl Section<'_> {
    fn at(text: &str, start: usize) -> Option<Section<'_>> {
        let (label, rest) = text[start + BEGIN.len()..].split_once(DASHES)?;
        // A block that was cut off must not swallow the next one.
        let (body, rest) = rest.split_at(rest.find(DASHES)?);
        let rest = rest
            .strip_prefix(END)?
            .strip_prefix(label)?
            .strip_prefix(DASHES)?;
        let range = start..text.len() - rest.len();
        let is_block =
            body.contains(NEWLINES) && !is_comment(text[..start].rsplit(NEWLINES).next()?);
        let text = &text[range.clone()];
        is_block.then_some(Section { range, label, text })
    }

    pub(crate) fn kind(&self) -> Kind {
        Kind::of(self.label)
    }

    /// The library's errors are dropped, because they quote the file.
    pub(crate) fn der(&self) -> Option<Vec<u8>> {
        let plain = without_comments(self.text);
        let (_, der) = <(SectionKind, Vec<u8>)>::from_pem_slice(plain.as_bytes()).ok()?;
        Some(der)
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.label.starts_with("ENCRYPTED") || self.text.contains("4,ENCRYPTED")
    }

    /// The library knows neither the parameters that `openssl ecparam` writes, nor the requests of `keytool`.
    fn is_known(&self) -> bool {
        SectionKind::try_from(self.label.as_bytes()).is_ok()
            || self.kind() == Kind::Key
            || self.label.ends_with(" PARAMETERS")
            || self.label == "NEW CERTIFICATE REQUEST"
    }
}

/// The complete blocks. Others are passed over.
pub(crate) fn sections(text: &str) -> impl Iterator<Item = Section<'_>> {
    let mut end = 0;
    text.match_indices(BEGIN).filter_map(move |(start, _)| {
        let section = Section::at(text, start).filter(|_| start >= end)?;
        end = section.range.end;
        Some(section)
    })
}

/// The blocks, if there are as many as BEGIN and END lines, no data is left beside them, and all are of
/// known kinds.
pub(crate) fn checked_sections(text: &str) -> Result<Vec<Section<'_>>, PemError> {
    let all: Vec<_> = sections(text).collect();
    let plain = without_comments(text);
    let marks = ["--BEGIN", "--END"].map(|mark| plain.matches(mark).count());
    if marks != [all.len(); 2] || text.split(NEWLINES).any(has_block) {
        return Err(PemError::Cut);
    }
    let in_blocks = all
        .iter()
        .map(|block| data_lines(&without_comments(block.text)));
    if data_lines(&plain) != in_blocks.sum::<usize>() {
        return Err(PemError::Stray);
    }
    match all.iter().position(|section| !section.is_known()) {
        Some(at) => Err(PemError::Unknown(at + 1)),
        None => Ok(all),
    }
}

/// The number of lines of data. They reveal a block whatever has happened to its BEGIN and END lines.
fn data_lines(text: &str) -> usize {
    text.split_whitespace().filter(|word| is_data(word)).count()
}

/// Whether a word is base64, and fills a line of a block. A fingerprint in hexadecimal does not count.
fn is_data(word: &str) -> bool {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    word.len() >= 60
        && word.bytes().all(is_base64)
        && !word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether a line has a whole block. A comment that has lost its newline would hide it.
fn has_block(line: &str) -> bool {
    line.contains(BEGIN) && line.contains(END) && line.split([' ', '-']).any(is_data)
}

/// Also removes the blanks around each line.
fn without_comments(text: &str) -> String {
    text.split(NEWLINES)
        .filter(|line| !is_comment(line))
        .flat_map(|line| [line.trim(), "\n"])
        .collect()
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

/// The certificates or keys of a PEM text. Each block has the comments before it, and ends with a
/// newline.
#[must_use]
pub fn pem_blocks(text: &str) -> Vec<String> {
    let mut end = 0;
    let block = |Section { range, .. }| {
        let parts = [&text[end..range.start], &text[range.clone()]];
        end = range.end;
        let lines = parts
            .into_iter()
            .flat_map(|it| it.split(NEWLINES))
            .map(str::trim);
        lines
            .filter(|line| !line.is_empty())
            .flat_map(|line| [line, "\n"])
            .collect()
    };
    sections(text).map(block).collect()
}
