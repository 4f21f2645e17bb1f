//! Finds keys that a file has more than once.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use super::error::shown;
use super::pairs::Pair;
use super::report::FileReport;

/// Keys that are remembered, in about 20 MB. Later keys are compared only with these.
const KEYS_MAX: usize = 500_000;

#[derive(Default)]
pub(super) struct Repeats {
    /// The line of each key, by the hash of the key. A collision costs only a wrong warning.
    lines: HashMap<u64, u64>,
}

impl Repeats {
    pub(super) fn see(&mut self, pair: &Pair, report: &mut FileReport) {
        let hash = self.lines.hasher().hash_one(&pair.key);
        if let Some(earlier) = self.lines.get(&hash) {
            report.repeats += 1;
            report.first_repeat.get_or_insert_with(|| {
                let (line, key) = (pair.line, shown(&pair.key));
                format!("line {line}: repeats the key {key} of line {earlier}")
            });
        } else if self.lines.len() < KEYS_MAX {
            self.lines.insert(hash, pair.line);
        }
    }
}
