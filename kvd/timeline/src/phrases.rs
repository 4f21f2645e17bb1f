//! The phrases that all diagrams share.

use std::time::{Duration, UNIX_EPOCH};

use crate::clocks::TIME_MAX_US;
use crate::course::{Course, Mark, Outage, Trouble};
use crate::order::{Entry, Story};
use crate::words::clock;

const DAY_US: i64 = 86_400_000_000;

/// Escapes control characters, because names come from users and must not control a terminal. The
/// two noncharacters would make an SVG file invalid.
pub(crate) fn printable(text: &str) -> String {
    let is_unfit = |letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}');
    let escaped = text.chars().map(|letter| {
        if is_unfit(letter) {
            letter.escape_default().to_string()
        } else {
            letter.to_string()
        }
    });
    escaped.collect()
}

/// Breaks a text into lines for which `fits` holds: between words, or within a word that is too
/// long for a line.
pub(crate) fn wrap(text: &str, fits: impl Fn(&str) -> bool) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for letter in printable(text).chars() {
        line.push(letter);
        if letter == ' ' || fits(&line) {
            continue;
        }
        let last = line.len() - letter.len_utf8();
        let rest = line.split_off(line.rfind(' ').map_or(last, |space| space + 1));
        lines.push(line.trim_end().to_owned());
        line = rest;
    }
    lines.push(line);
    lines.retain(|line| !line.is_empty());
    lines
}

/// The time of day with milliseconds: `18:49:45.123`.
pub(crate) fn precise_clock(at_us: i64) -> String {
    format!("{}.{:03}", clock(at_us), at_us.max(0) / 1_000 % 1_000)
}

/// The time that a diagram covers: `2026-12-18, 03:11:30 to 03:12:30 UTC`.
pub(crate) fn period(course: &Course) -> String {
    let (from, to) = (clock(course.from_us), clock(course.to_us));
    // The clock of a simulation begins at zero.
    if course.to_us < DAY_US {
        return format!("{from} to {to}");
    }
    let (first, last) = (date(course.from_us), date(course.to_us));
    if first == last {
        format!("{first}, {from} to {to} UTC")
    } else {
        format!("{first} {from} to {last} {to} UTC")
    }
}

fn date(at_us: i64) -> String {
    let at = UNIX_EPOCH + Duration::from_micros(at_us.clamp(0, TIME_MAX_US).unsigned_abs());
    let mut text = humantime::format_rfc3339_seconds(at).to_string();
    text.truncate("2026-12-18".len());
    text
}

/// `no leader for 540 ms`
pub(crate) fn outage_words(outage: &Outage) -> String {
    let length = outage.length_in_words();
    if outage.whole().is_over {
        format!("no leader for {length}")
    } else {
        format!("no leader for {length} so far")
    }
}

/// The words that describe a node with this trouble.
pub(crate) fn trouble_words(trouble: Trouble) -> &'static str {
    match trouble {
        Trouble::Crash => "crashed",
        Trouble::Stop => "stopped",
        Trouble::Pause => "paused",
        Trouble::Cut => "cut off",
        Trouble::SlowDisk => "slow disk",
        Trouble::Silent => "silent",
        Trouble::Removed => "removed",
    }
}

/// How long a trouble lasted, if it is over: `for 2.1 s`.
pub(crate) fn mark_length(mark: &Mark) -> Option<String> {
    let length = mark.whole.is_over.then(|| mark.length_in_words());
    length.map(|length| format!("for {length}"))
}

/// The time in the row of a trouble. It includes the start unless the row stands at that time.
pub(crate) fn mark_time(mark: &Mark, course: &Course) -> String {
    if mark.is_dated() {
        mark_length(mark).unwrap_or_default()
    } else {
        mark.whole.in_words(course.to_us)
    }
}

impl Story {
    /// The lane of the member that an entry is addressed to, if it is another one.
    pub(crate) fn receiver(&self, entry: &Entry) -> Option<usize> {
        let name = entry.record.event.toward()?;
        let other = self.lanes.iter().position(|lane| lane.node == name)?;
        (other != entry.lane).then_some(other)
    }

    /// Whether the records of a node could not be read. False for a node that had nothing to
    /// record.
    pub(crate) fn lacks_records(&self, lane: usize) -> bool {
        let gap = format!("no records of {}:", self.lanes[lane].node);
        self.notes.iter().any(|note| note.starts_with(&gap))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_and_within_long_ones() {
        let lines = wrap("n1 and n2 follow abcdefghijklm\n", |line| line.len() <= 9);
        assert_eq!(lines, ["n1 and n2", "follow", "abcdefghi", "jklm\\n"]);
        assert_eq!(wrap("ab", |_| false), ["a", "b"]);
    }
}
