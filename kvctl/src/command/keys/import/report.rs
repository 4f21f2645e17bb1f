//! Collects what `kvctl import` reports about a file: its format, its first pairs, and warnings.

use std::collections::BTreeMap;

use kvd_api::wording::counted;

use super::encoding::Encoding;
use super::error::{InputError, shown};
use super::layout;
use super::pairs::Pair;
use crate::cli::ImportFormat;

/// Pairs that `--dry-run` prints.
const PAIRS_SHOWN: usize = 10;
/// Bytes of each key and value that it prints.
const SHOWN_BYTES: usize = 100;
/// Ignored columns and fields that the summary names.
const IGNORED_SHOWN: usize = 8;

/// A difference between the text of a file and its pairs, in the order of the summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    ReturnsEndLines,
    ReturnsRemoved,
    ReturnsKept,
    /// Its line is the last one that was skipped.
    Skipped,
    Titles,
    Header,
    NoHeader,
    SpacesRemoved,
    SpacesKept,
    Apostrophes,
    TsvEscapes,
    Comments,
    Literals,
    DumpOfConsul,
    DumpOfEtcd,
}

impl Change {
    /// Says what was changed, first in this line.
    fn told(self, line: u64) -> String {
        let what = match self {
            Change::ReturnsEndLines => return "with carriage returns as line ends".to_owned(),
            Change::ReturnsRemoved => {
                return "without the carriage return that ends each line".to_owned();
            }
            Change::Skipped => return format!("after skipping {}", counted(line, "line")),
            Change::Titles => return format!("without the title that begins in line {line}"),
            Change::Header => return "without its header".to_owned(),
            Change::NoHeader => return format!("with line {line} as a pair, not a header"),
            Change::TsvEscapes => {
                return format!(
                    "with \\t \\n \\\\ \\xNN as escapes, first in line {line} (--raw reads them as text)"
                );
            }
            Change::ReturnsKept => "with the carriage returns at the end of values",
            Change::SpacesRemoved => "without the spaces around keys and values",
            Change::SpacesKept => "with the spaces around keys and values",
            Change::Apostrophes => "without the ' that marks a formula as text",
            Change::Comments => "without the comments after values",
            Change::DumpOfConsul => "with the base64 of Consul's values decoded",
            Change::DumpOfEtcd => "with the base64 of etcd's keys and values decoded",
            Change::Literals => "with numbers, true and false as they are written",
        };
        format!("{what} (first in line {line})")
    }
}

/// Findings about a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileReport {
    pub(super) format: ImportFormat,
    pub(super) encoding: Encoding,
    pub(super) delimiter: Option<u8>,
    pub(super) keys: u64,
    /// Covers all pairs, in their order.
    pub(super) checksum: u32,
    /// Bytes of the longest key, and its line.
    pub(super) longest_key: (usize, u64),
    /// Bytes of the longest value, and its line.
    pub(super) longest_value: (usize, u64),
    /// The first pairs, cut to [`SHOWN_BYTES`].
    pub(super) first: Vec<(Vec<u8>, Vec<u8>)>,
    /// Pairs whose key an earlier pair has, and a sentence about the first of them.
    pub(super) repeats: u64,
    pub(super) first_repeat: Option<String>,
    /// Each change with its first line.
    changes: BTreeMap<Change, u64>,
    /// Names of columns and fields that are neither key nor value; one more than are shown.
    ignored: Vec<Vec<u8>>,
    /// The reading that was chosen, and the warning about its first line.
    doubts: Vec<(&'static str, String)>,
}

impl FileReport {
    pub(super) fn new(encoding: Encoding) -> FileReport {
        FileReport {
            format: ImportFormat::Tsv,
            encoding,
            delimiter: None,
            keys: 0,
            checksum: 0,
            longest_key: (0, 0),
            longest_value: (0, 0),
            first: Vec::new(),
            repeats: 0,
            first_repeat: None,
            changes: BTreeMap::new(),
            ignored: Vec::new(),
            doubts: Vec::new(),
        }
    }

    pub(super) fn count(&mut self, pair: &Pair) {
        self.keys += 1;
        let mut hasher = crc32fast::Hasher::new_with_initial(self.checksum);
        for field in [&pair.key, &pair.value] {
            hasher.update(&(field.len() as u64).to_le_bytes());
            hasher.update(field);
        }
        self.checksum = hasher.finalize();
        self.longest_key = self.longest_key.max((pair.key.len(), pair.line));
        self.longest_value = self.longest_value.max((pair.value.len(), pair.line));
        if self.first.len() < PAIRS_SHOWN {
            let cut = |field: &[u8]| field[..field.len().min(SHOWN_BYTES)].to_vec();
            self.first.push((cut(&pair.key), cut(&pair.value)));
        }
    }

    pub(super) fn note(&mut self, change: Change, line: u64) {
        self.changes.entry(change).or_insert(line);
    }

    /// Notes a column or field that is not imported.
    pub(super) fn ignore(&mut self, name: &[u8]) {
        let is_new = !name.is_empty() && !self.ignored.iter().any(|known| known == name);
        if is_new && self.ignored.len() <= IGNORED_SHOWN {
            self.ignored.push(name.to_vec());
        }
    }

    /// Notes a line with two readings, and the one that was `chosen`, unless that is noted already.
    pub(super) fn warn(&mut self, doubt: &InputError, chosen: &'static str) {
        if self.doubts.iter().all(|(known, _)| *known != chosen) {
            let help: String = doubt.help.iter().map(|help| format!(" ({help})")).collect();
            self.doubts
                .push((chosen, format!("{doubt}; {chosen}{help}")));
        }
    }

    /// Says how the file was read.
    pub(super) fn understood(&self) -> String {
        let mut parts = vec![match self.delimiter {
            Some(delimiter) => format!("csv separated by {}", layout::name(delimiter)),
            None => self.format.name().to_owned(),
        }];
        match self.encoding {
            Encoding::Unmarked => {}
            Encoding::Utf8 => parts.push("without its byte order mark".to_owned()),
            Encoding::Utf16 => parts.push("decoded from UTF-16".to_owned()),
            Encoding::Windows1252 => parts.push("decoded from Windows-1252".to_owned()),
        }
        parts.extend(self.changes.iter().map(|(change, line)| change.told(*line)));
        if !self.ignored.is_empty() {
            let names = self
                .ignored
                .iter()
                .take(IGNORED_SHOWN)
                .map(|name| shown(name));
            let more = (self.ignored.len() > IGNORED_SHOWN).then(|| "and more".to_owned());
            parts.push(format!(
                "ignoring {}",
                names.chain(more).collect::<Vec<_>>().join(" ")
            ));
        }
        format!("read as {}", parts.join(", "))
    }

    /// Warnings about lines that the user may have meant differently.
    pub(super) fn warnings(&self) -> Vec<String> {
        let repeats = counted(self.repeats, "repetition");
        let repeat = self.first_repeat.iter();
        let repeat = repeat
            .map(|first| format!("{first}; the last value of a key stays ({repeats} in all)"));
        let doubts = self.doubts.iter().map(|(_, warning)| warning.clone());
        doubts.chain(repeat).collect()
    }
}
