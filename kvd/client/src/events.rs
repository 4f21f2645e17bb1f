//! The event files of a node: what it did, as JSON lines of `kvd-timeline`.
//!
//! They are in the folder [`DIR`] of the data directory. Each is named after the number of its
//! first record, and the oldest are removed when all together reach their limit. Only starts, stops
//! and the end of a reign are synced, so a power cut can take the last seconds. The death of the
//! process can take the appended and committed entries of the last tenth of a second, which share a
//! record.

use std::fs;
use std::io::{self, BufRead as _, BufReader, ErrorKind};
use std::path::Path;

use serde::Deserialize;

/// Name of the folder in the data directory.
pub const DIR: &str = "events";
/// What the name of an event file begins and ends with.
const NAME: (&str, &str) = ("events-", ".jsonl");

/// Consecutive lines of event files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventsPage {
    /// Whole lines.
    pub lines: Vec<u8>,
    /// More records follow.
    pub more: bool,
    /// Number of the last record that was looked at: the next page begins after it.
    pub last: u64,
}

/// The name of the file that begins with this record.
#[must_use]
pub fn file_name(first: u64) -> String {
    let (front, end) = NAME;
    format!("{front}{first:020}{end}")
}

/// The first records of the event files in a folder, ascending.
///
/// # Errors
/// The folder cannot be read. One that does not exist has no files.
pub fn files(dir: &Path) -> io::Result<Vec<u64>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| {
            let number = name.strip_prefix(NAME.0)?.strip_suffix(NAME.1)?;
            number.parse::<u64>().ok()
        });
        files.extend(number);
    }
    files.sort_unstable();
    Ok(files)
}

/// What tells whether a record is wanted.
#[derive(Deserialize)]
struct Head {
    n: u64,
    t: u64,
}

/// Reads records after number `after` that are not older than `since_us` (microseconds since 1970
/// by the clock of the node), about `max_bytes` of them. Damaged lines are passed on: readers name
/// them.
///
/// # Errors
/// The files cannot be read.
pub fn read(dir: &Path, after: u64, since_us: u64, max_bytes: usize) -> io::Result<EventsPage> {
    let files = files(dir)?;
    // All records of a file come before the first one of the next.
    let begin = files.partition_point(|first| *first <= after.saturating_add(1));
    let mut page = EventsPage {
        last: after,
        ..EventsPage::default()
    };
    for first in &files[begin.saturating_sub(1)..] {
        let file = match fs::File::open(dir.join(file_name(*first))) {
            // Removed meanwhile, because newer ones need the room.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            file => file?,
        };
        let mut reader = BufReader::new(file);
        let mut line = Vec::new();
        while reader.read_until(b'\n', &mut line)? > 0 {
            if !line.ends_with(b"\n") {
                // It is being written, or the node died while it wrote it.
                break;
            }
            if page.lines.len() >= max_bytes {
                page.more = true;
                return Ok(page);
            }
            let head = serde_json::from_slice::<Head>(&line);
            let is_wanted = head.as_ref().map_or(page.last > after, |head| {
                head.n > after && head.t >= since_us
            });
            if is_wanted {
                page.lines.extend_from_slice(&line);
            }
            if let Ok(head) = head {
                page.last = page.last.max(head.n);
            }
            line.clear();
        }
    }
    Ok(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(n: u64) -> String {
        format!(
            "{{\"n\":{n},\"t\":{},\"node\":\"n1\",\"boot\":1,\"event\":\"stopping\"}}\n",
            n * 10
        )
    }

    #[test]
    fn pages_follow_each_other_through_all_files() {
        let dir = tempfile::tempdir().unwrap();
        for first in [1, 4, 7] {
            let lines: String = (first..first + 3).map(line).collect();
            fs::write(dir.path().join(file_name(first)), lines).unwrap();
        }
        fs::write(dir.path().join("notes.txt"), "x").unwrap();
        assert_eq!(files(dir.path()).unwrap(), [1, 4, 7]);
        let (mut after, mut all) = (0, Vec::new());
        loop {
            let page = read(dir.path(), after, 0, 1).unwrap();
            all.extend(page.lines);
            after = page.last;
            if !page.more {
                break;
            }
        }
        let expected: String = (1..10).map(line).collect();
        assert_eq!(String::from_utf8(all).unwrap(), expected);
        let late = read(dir.path(), 0, 85, usize::MAX).unwrap();
        assert_eq!(late.lines, line(9).as_bytes());
        let rest = read(dir.path(), 7, 0, usize::MAX).unwrap();
        assert_eq!(rest.lines, [line(8), line(9)].concat().as_bytes());
        let none = read(&dir.path().join("none"), 0, 0, 1).unwrap();
        assert_eq!(none, EventsPage::default());
    }
}
