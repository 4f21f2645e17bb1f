//! Diagrams for documents and browsers.

use std::fmt::Write as _;

use crate::order::{Entry, Story};
use crate::record::{Event, Role};
use crate::text::{offset, printable};

/// Style and behaviour of the page; both without anything from elsewhere.
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// Text between tags and in attributes.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for letter in printable(text).chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
    }
    escaped
}

/// How an entry is coloured.
fn kind(event: &Event) -> &'static str {
    match event {
        Event::Role {
            to: Role::Leader, ..
        } => "leader",
        Event::Role { .. }
        | Event::Leader { .. }
        | Event::PreVotesAsked { .. }
        | Event::VotesAsked { .. }
        | Event::PreVoteGranted { .. }
        | Event::VoteGranted { .. }
        | Event::VoteRefused { .. }
        | Event::TransferStarted { .. }
        | Event::TransferAborted { .. } => "election",
        Event::Appended { .. }
        | Event::Committed { .. }
        | Event::Truncated { .. }
        | Event::Sent { .. }
        | Event::Writes { .. } => "log",
        Event::SlowSync { .. } | Event::SlowDisk { .. } | Event::LinkDown { .. } => "trouble",
        Event::Started { .. }
        | Event::Stopping
        | Event::Members { .. }
        | Event::SnapshotWritten { .. }
        | Event::SnapshotSent { .. }
        | Event::SnapshotInstalled { .. }
        | Event::LinkUp { .. }
        | Event::PeerStopped { .. }
        | Event::Paused { .. }
        | Event::LeaderUnheard { .. }
        | Event::MajorityUnheard { .. }
        | Event::MajorityHeard
        | Event::Unfit { .. }
        | Event::Alive { .. }
        | Event::Asked { .. }
        | Event::Note { .. }
        | Event::Unknown => "node",
    }
}

/// Lane of the member that an entry is about, if it is another one.
fn other_lane(story: &Story, entry: &Entry) -> Option<usize> {
    let name = entry.record.event.toward()?;
    let mut lanes = story.lanes.iter();
    let other = lanes.position(|lane| lane.node == name)?;
    (other != entry.lane).then_some(other)
}

fn begin(story: &Story) -> i64 {
    story.entries.first().map_or(0, |entry| entry.at_us)
}

fn clock(us: i64) -> String {
    let at = std::time::Duration::from_micros(u64::try_from(us).unwrap_or(0));
    humantime::format_rfc3339_millis(std::time::UNIX_EPOCH + at).to_string()
}

/// A page in one file, with a filter and a zoom, for light and dark screens. It needs no other file
/// and no network.
#[must_use]
pub fn draw_html(story: &Story) -> String {
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>kvd timeline</title>\n<style>\n{STYLE}</style>\n\
         <header><h1>kvd timeline</h1>\n<input id=\"filter\" type=\"search\" placeholder=\"filter\" aria-label=\"filter\">\n"
    );
    for name in ["election", "log", "trouble", "node"] {
        let _ = writeln!(
            page,
            "<label><input type=\"checkbox\" value=\"{name}\" checked> {name}</label>"
        );
    }
    page.push_str("<button id=\"smaller\">-</button><button id=\"larger\">+</button></header>\n");
    let lanes = story.lanes.len();
    let _ = write!(
        page,
        "<div class=\"scroll\"><table style=\"--lanes: {lanes}\">\n<thead><tr><th>time</th>"
    );
    for lane in &story.lanes {
        let _ = write!(page, "<th>{}</th>", escape(&lane.node));
    }
    page.push_str("</tr></thead>\n<tbody>\n");
    let begin = begin(story);
    for (place, entry) in story.entries.iter().enumerate() {
        let _ = write!(
            page,
            "<tr class=\"{}\"><td title=\"{}\">{}</td>",
            kind(&entry.record.event),
            clock(entry.at_us),
            offset(entry.at_us - begin)
        );
        cells(&mut page, story, place, entry);
        page.push_str("</tr>\n");
    }
    page.push_str("</tbody></table></div>\n");
    for note in &story.notes {
        let _ = writeln!(page, "<p class=\"note\">{}</p>", escape(note));
    }
    let _ = write!(page, "<script>\n{SCRIPT}</script>\n</html>\n");
    page
}

/// The cells of a row: an event that concerns another member spans the lanes between the two.
fn cells(page: &mut String, story: &Story, place: usize, entry: &Entry) {
    let words = escape(&entry.record.event.to_string());
    let (own, other) = (entry.lane, other_lane(story, entry).unwrap_or(entry.lane));
    let (first, last) = (own.min(other), own.max(other));
    let mut lane = 0;
    while lane < story.lanes.len() {
        if lane == first {
            let span = last - first + 1;
            let class = match own.cmp(&other) {
                std::cmp::Ordering::Less => "event right",
                std::cmp::Ordering::Equal => "event",
                std::cmp::Ordering::Greater => "event left",
            };
            let _ = write!(
                page,
                "<td class=\"{class}\" colspan=\"{span}\"><span>{words}</span></td>"
            );
            lane += span;
        } else {
            let class = match story.is_silent(lane, place) {
                true => " class=\"silent\"",
                false => "",
            };
            let _ = write!(page, "<td{class}></td>");
            lane += 1;
        }
    }
}

const LANE_WIDTH: usize = 260;
/// An upper bound for the width of a letter.
const LETTER_WIDTH: usize = 8;
const LEFT: usize = 84;
const TOP: usize = 34;
const ROW_HEIGHT: usize = 18;

/// A picture that scales and follows the colours of the reader's screen.
#[must_use]
pub fn draw_svg(story: &Story) -> String {
    let height = TOP + (story.entries.len() + story.notes.len() + 1) * ROW_HEIGHT;
    // Texts may be longer than their lane is wide.
    let ends = story.entries.iter().map(|entry| {
        let letters = entry.record.event.to_string().chars().count();
        LEFT + entry.lane * LANE_WIDTH + 30 + letters * LETTER_WIDTH
    });
    let width = ends.chain([LEFT + LANE_WIDTH]).max().unwrap_or(LEFT);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" \
         font-family=\"ui-monospace, monospace\" font-size=\"12\">\n<style>\n{}</style>\n\
         <rect class=\"page\" width=\"100%\" height=\"100%\"/>\n",
        include_str!("picture.css")
    );
    let lane_x = |lane: usize| LEFT + lane * LANE_WIDTH + 8;
    for (place, lane) in story.lanes.iter().enumerate() {
        let (x, name) = (lane_x(place), escape(&lane.node));
        let _ = writeln!(svg, "<text class=\"name\" x=\"{x}\" y=\"20\">{name}</text>");
        let mut from = 0;
        for silent in lane
            .silent
            .iter()
            .chain([&(story.entries.len()..usize::MAX)])
        {
            let (top, end) = (TOP + from * ROW_HEIGHT, TOP + silent.start * ROW_HEIGHT);
            let _ = writeln!(svg, "<path class=\"lane\" d=\"M{x} {top} V{end}\"/>");
            if silent.end < usize::MAX {
                let back = TOP + silent.end * ROW_HEIGHT;
                let _ = writeln!(
                    svg,
                    "<path class=\"lane silent\" d=\"M{x} {end} V{back}\"/>"
                );
                from = silent.end;
            }
        }
    }
    let begin = begin(story);
    for (place, entry) in story.entries.iter().enumerate() {
        let (y, x) = (TOP + place * ROW_HEIGHT + 13, lane_x(entry.lane));
        let (class, words) = (
            kind(&entry.record.event),
            escape(&entry.record.event.to_string()),
        );
        let time = offset(entry.at_us - begin);
        let _ = writeln!(svg, "<text class=\"time\" x=\"4\" y=\"{y}\">{time}</text>");
        let middle = y - 4;
        let text_x = match other_lane(story, entry).map(lane_x) {
            Some(to) => {
                let tip = if to > x { to - 8 } else { to + 8 };
                let (up, down) = (middle - 4, middle + 4);
                let _ = writeln!(
                    svg,
                    "<path class=\"{class} way\" d=\"M{x} {middle} H{to} M{tip} {up} L{to} {middle} L{tip} {down}\"/>"
                );
                x.min(to) + 14
            }
            None => x + 8,
        };
        let _ = writeln!(
            svg,
            "<circle class=\"{class}\" cx=\"{x}\" cy=\"{middle}\" r=\"4\"/>\
             <text class=\"{class}\" x=\"{text_x}\" y=\"{y}\">{words}</text>"
        );
    }
    for (row, note) in story.notes.iter().enumerate() {
        let y = TOP + (story.entries.len() + row) * ROW_HEIGHT + 13;
        let _ = writeln!(
            svg,
            "<text class=\"time\" x=\"4\" y=\"{y}\">{}</text>",
            escape(note)
        );
    }
    svg.push_str("</svg>\n");
    svg
}

/// A sequence diagram for Markdown pages.
#[must_use]
pub fn draw_mermaid(story: &Story) -> String {
    // Mermaid ends a statement at a semicolon and begins an entity with a number sign.
    let plain = |text: &str| {
        let mut escaped = String::new();
        for letter in printable(text).chars() {
            match letter {
                '#' => escaped.push_str("#35;"),
                ';' => escaped.push_str("#59;"),
                '<' => escaped.push_str("#lt;"),
                '>' => escaped.push_str("#gt;"),
                other => escaped.push(other),
            }
        }
        escaped
    };
    let mut text = "sequenceDiagram\n".to_owned();
    for (place, lane) in story.lanes.iter().enumerate() {
        let _ = writeln!(text, "    participant L{place} as {}", plain(&lane.node));
    }
    for entry in &story.entries {
        let (own, words) = (entry.lane, plain(&entry.record.event.to_string()));
        let _ = match other_lane(story, entry) {
            Some(other) => writeln!(text, "    L{own}->>L{other}: {words}"),
            None => writeln!(text, "    Note over L{own}: {words}"),
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{node, role};

    /// A name that tries to leave its place in every format.
    const HOSTILE: &str = "</text><script>alert(1)</script>; end #quot;&\u{1b}[2J\n\"'";

    fn story() -> Story {
        let name = serde_json::to_string(HOSTILE).unwrap();
        let elected = role("candidate", "leader", 2, "election_won");
        let vote = format!(r#""vote_granted","term":2,"to":{name}"#);
        let lost = format!(r#""link_down","peer":{name}"#);
        let mut hostile = node("n1", &[(2, r#""votes_asked","term":2"#), (5, &elected)]);
        hostile.node = HOSTILE.to_owned();
        Story::merge(vec![hostile, node("n2", &[(3, &vote), (4, &lost)])])
    }

    #[test]
    fn names_cannot_break_a_page_or_a_picture() {
        for drawn in [draw_html(&story()), draw_svg(&story())] {
            assert_eq!(
                drawn.matches("alert(1)").count(),
                drawn.matches("&gt;alert(1)").count()
            );
            assert!(drawn.contains("&lt;/text&gt;&lt;script&gt;alert(1)"));
            assert!(!drawn.contains('\u{1b}') && !drawn.contains("&\\u"));
            assert_eq!(
                drawn.matches("<script>").count(),
                drawn.matches("</html>").count()
            );
        }
    }

    #[test]
    fn names_cannot_add_statements_to_a_mermaid_diagram() {
        let drawn = draw_mermaid(&story());
        // A heading, two participants and four events.
        assert_eq!(drawn.lines().count(), 7, "{drawn}");
        assert!(drawn.contains("L1->>L0: vote for #lt;/text#gt;"), "{drawn}");
        let unescaped = drawn.replace("#35;", "").replace("#59;", "");
        let unescaped = unescaped.replace("#lt;", "").replace("#gt;", "");
        assert!(!unescaped.contains([';', '#', '<']), "{drawn}");
    }

    #[test]
    fn page_and_picture_need_nothing_from_elsewhere() {
        for drawn in [draw_html(&story()), draw_svg(&story())] {
            let drawn = drawn.replace("http://www.w3.org/2000/svg", "");
            for outside in ["http:", "https:", "src=", "@import", "url("] {
                assert!(!drawn.contains(outside), "{outside}");
            }
        }
    }

    /// Each row of the table has as many columns as there are nodes, and one for the time.
    #[test]
    fn rows_of_the_page_fill_all_lanes() {
        let page = draw_html(&story());
        let rows: Vec<&str> = page
            .lines()
            .filter(|line| line.starts_with("<tr class"))
            .collect();
        assert_eq!(rows.len(), 4);
        for row in rows {
            let spans = row.split("colspan=\"").skip(1);
            let wide: usize = spans.map(|it| it[..1].parse::<usize>().unwrap() - 1).sum();
            assert_eq!(row.matches("<td").count() + wide, 3, "{row}");
        }
    }
}
