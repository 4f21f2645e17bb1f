//! Collects what `kvctl import` reports about a file: its format, its first pairs, and warnings.

use super::encoding::Encoding;
use super::layout;
use super::pairs::Pair;
use crate::cli::ImportFormat;

/// Pairs that `--dry-run` prints.
const PAIRS_SHOWN: usize = 10;
/// Bytes of each key and value that it prints.
const SHOWN_BYTES: usize = 100;

/// Findings about a file. Line numbers are those of the first line with the property.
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
    pub(super) blank_lines: u64,
    pub(super) has_header: bool,
    /// A line with a backslash.
    pub(super) escaped: Option<u64>,
    /// Whether all lines end with a carriage return, which is removed; `None` before the first
    /// line.
    pub(super) returns_removed: Option<bool>,
    /// A line whose value ends with a carriage return.
    pub(super) kept_return: Option<u64>,
    /// A line whose quotes are part of its key or value.
    pub(super) quoted: Option<u64>,
    /// A line that is not UTF-8.
    pub(super) not_utf8: Option<u64>,
}

impl FileReport {
    pub(super) fn new(format: ImportFormat, encoding: Encoding) -> FileReport {
        FileReport {
            format,
            encoding,
            delimiter: None,
            keys: 0,
            checksum: 0,
            longest_key: (0, 0),
            longest_value: (0, 0),
            first: Vec::new(),
            blank_lines: 0,
            has_header: false,
            escaped: None,
            returns_removed: None,
            kept_return: None,
            quoted: None,
            not_utf8: None,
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

    /// Says how the file was read.
    pub(super) fn understood(&self) -> String {
        let mut parts = vec![match (self.format, self.delimiter) {
            (ImportFormat::Csv, Some(delimiter)) => {
                format!("csv separated by {}", layout::name(delimiter))
            }
            (format, _) => format.name().to_owned(),
        }];
        match self.encoding {
            Encoding::Unmarked => {}
            Encoding::Utf8 => parts.push("without its byte order mark".to_owned()),
            Encoding::Utf16 => parts.push("decoded from UTF-16".to_owned()),
        }
        if self.returns_removed == Some(true) {
            parts.push("without the carriage return that ends each line".to_owned());
        }
        if self.has_header {
            parts.push("without its header".to_owned());
        }
        if let Some(line) = self.escaped {
            parts.push(format!(
                "with \\t \\n \\\\ \\xNN as escapes, first in line {line} (--raw reads them as text)"
            ));
        }
        format!("read as {}", parts.join(", "))
    }

    /// Warnings about lines that the user may have meant differently.
    pub(super) fn warnings(&self) -> Vec<String> {
        let kept = [
            (
                self.quoted,
                "has quotes, which are kept as part of its key and value; --format csv reads what spreadsheets write",
            ),
            (
                self.not_utf8,
                "is not UTF-8; its bytes are kept as they are",
            ),
            (
                self.kept_return,
                "ends with a carriage return, which is kept as part of the value",
            ),
        ];
        let warning = |(line, what): (Option<u64>, &str)| Some(format!("line {} {what}", line?));
        kept.into_iter().filter_map(warning).collect()
    }
}
