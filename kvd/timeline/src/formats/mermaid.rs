//! A sequence diagram in the language of Mermaid.

use std::fmt::Write as _;

use kvd_api::wording::{agreeing, counted};

use crate::course::Course;
use crate::order::Story;
use crate::phrases::{mark_time, outage_words, precise_clock, printable, trouble_words};
use crate::rows::{Row, rows};
use crate::words::length;

/// Mermaid refuses more than 50,000 characters. The remainder is for the note about omitted rows.
const BYTES_MAX: usize = 49_800;
/// Characters of one name or text, so that none of them fills the diagram.
const TEXT_CHARS_MAX: usize = 300;

/// A sequence diagram for Markdown pages.
///
/// It stays below the 50,000 characters that Mermaid accepts. If the story is longer, routine
/// events are left out, the oldest first, and then the oldest other rows. A note in the diagram
/// says how many.
#[must_use]
pub fn draw_mermaid(story: &Story) -> String {
    let mut text = head(story);
    if story.lanes.is_empty() {
        return text;
    }
    let course = story.course();
    let line = |(at_us, row): (i64, Row<'_>)| {
        let is_routine = matches!(row, Row::Event(entry) if entry.record.event.is_routine());
        (is_routine, statement(story, &course, at_us, row))
    };
    let mut lines: Vec<_> = rows(story, &course).into_iter().map(line).collect();
    let count = lines.len();
    shorten(&mut lines, BYTES_MAX.saturating_sub(text.len()));
    if lines.len() < count {
        let left_out = count - lines.len();
        let (rows, verb) = (counted(count, "row"), agreeing(left_out, "is", "are"));
        let words = format!("Too long for Mermaid: {left_out} of {rows} {verb} left out");
        text.push_str(&note_over_all(story, &words));
    }
    text.extend(lines.into_iter().map(|(_, line)| line));
    text
}

fn head(story: &Story) -> String {
    let mut text = "sequenceDiagram\n".to_owned();
    for (place, lane) in story.lanes.iter().enumerate() {
        let lack = if story.lacks_records(place) {
            " (no records)"
        } else {
            ""
        };
        let _ = writeln!(
            text,
            "    participant L{place} as {}{lack}",
            plain(&lane.node)
        );
    }
    if !story.lanes.is_empty() {
        for words in [&story.headline()].into_iter().chain(&story.notes) {
            text.push_str(&note_over_all(story, words));
        }
    }
    text
}

fn statement(story: &Story, course: &Course, at_us: i64, row: Row<'_>) -> String {
    let time = if row.is_dated() {
        precise_clock(at_us) + " "
    } else {
        String::new()
    };
    match row {
        Row::Event(entry) => {
            let (own, words) = (entry.lane, plain(&entry.record.event.to_string()));
            match story.receiver(entry) {
                Some(other) => format!("    L{own}->>L{other}: {words}\n"),
                None => format!("    Note over L{own}: {words}\n"),
            }
        }
        Row::Trouble(mark) => {
            let length = mark_time(mark, course);
            let words = format!("{time}{} {length}", trouble_words(mark.trouble));
            in_red(&format!(
                "    Note over L{}: {}\n",
                mark.lane,
                words.trim_end()
            ))
        }
        Row::Outage(outage) => {
            let words = format!("{time}{}", outage_words(outage));
            in_red(&note_over_all(story, &words))
        }
        Row::Lull(us) => note_over_all(story, &format!("... {} ...", length(us))),
    }
}

fn note_over_all(story: &Story, words: &str) -> String {
    let last = story.lanes.len() - 1;
    format!("    Note over L0,L{last}: {}\n", plain(words))
}

fn in_red(statement: &str) -> String {
    format!("    rect rgba(220, 40, 40, 0.3)\n{statement}    end\n")
}

/// Removes lines from the front until the rest has at most `room` bytes: first those whose flag is
/// set, then any.
fn shorten(lines: &mut Vec<(bool, String)>, room: usize) {
    let mut bytes: usize = lines.iter().map(|(_, line)| line.len()).sum();
    for takes_any in [false, true] {
        lines.retain(|(is_routine, line)| {
            let goes = bytes > room && (takes_any || *is_routine);
            if goes {
                bytes -= line.len();
            }
            !goes
        });
    }
}

/// Mermaid ends a statement at a semicolon, and begins an entity with a number sign and a directive
/// with two percent signs.
fn plain(text: &str) -> String {
    let mut escaped = String::new();
    for letter in printable(text).chars().take(TEXT_CHARS_MAX) {
        match letter {
            '#' => escaped.push_str("#35;"),
            '%' => escaped.push_str("#37;"),
            ';' => escaped.push_str("#59;"),
            '<' => escaped.push_str("#lt;"),
            '>' => escaped.push_str("#gt;"),
            other => escaped.push(other),
        }
    }
    escaped
}
