//! Finds the blocks in a PEM text.

use std::ops::Range;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::der::{INTEGER, OID};
use super::{Kind, PemError};

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
const NEWLINES: [char; 2] = ['\n', '\r'];

/// A complete block.
pub(crate) struct Section<'a> {
    /// Its bytes, without the end of its last line.
    pub(crate) range: Range<usize>,
    label: &'a str,
    body: &'a str,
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
        is_block.then_some(Section { range, label, body })
    }

    pub(crate) fn kind(&self) -> Kind {
        Kind::of(self.label)
    }

    pub(crate) fn der(&self) -> Option<Vec<u8>> {
        BASE64_STANDARD
            .decode(String::from_iter(self.body.split_whitespace()))
            .ok()
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.label.starts_with("ENCRYPTED") || self.body.contains("4,ENCRYPTED")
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

/// The blocks, if the text around them has no trace of another one.
pub(crate) fn checked_sections(text: &str) -> Result<Vec<Section<'_>>, PemError> {
    let (all, mut end) = (Vec::from_iter(sections(text)), 0);
    for section in &all {
        check_gap(&text[end..section.range.start])?;
        end = section.range.end;
    }
    check_gap(&text[end..]).map(|()| all)
}

fn check_gap(gap: &str) -> Result<(), PemError> {
    if gap.contains([INTEGER, OID].map(char::from)) {
        return Err(PemError::Binary);
    }
    for line in gap.split(NEWLINES) {
        // A comment that has lost its newline swallows the block behind it.
        if line.contains(BEGIN) && line.contains(END) && base64_in(line).next().is_some() {
            return Err(PemError::LostNewlines);
        }
        if !is_comment(line) && is_part_of_a_block(line) {
            return Err(PemError::Cut);
        }
    }
    Ok(())
}

/// The runs of base64 that are about as long as a line of a block.
fn base64_in(line: &str) -> impl Iterator<Item = &str> {
    let runs = line.split(|it: char| !it.is_ascii_alphanumeric() && !"+/".contains(it));
    runs.filter(|run| run.len() >= 60)
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

/// Word processors replace the dashes, so the first line of base64 counts too: that of a long value
/// in DER, or of a whole PEM file.
fn is_part_of_a_block(line: &str) -> bool {
    let has_any = |words: &[&str]| words.iter().any(|it| line.contains(it));
    has_any(&["--BEGIN", "--END"]) && has_any(&["CERTIFICATE-", "KEY-", "CRL-"])
        || line
            .split_once(BEGIN)
            .is_some_and(|(_, rest)| !rest.contains(DASHES))
        || base64_in(line)
            .any(|run| run.starts_with("MI") || run.starts_with(super::BEGIN_IN_BASE64))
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
