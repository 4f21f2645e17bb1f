//! A diagram of characters: narrow lanes on the left, time downwards, and words on the right.

use std::fmt::Write as _;

use crate::course::{Course, Mark, Trouble};
use crate::order::{Entry, Story};
use crate::phrases::{
    mark_time, outage_words, period, precise_clock, printable, trouble_words, wrap,
};
use crate::record::{Event, Role};
use crate::rows::{Row, rows};
use crate::words::length;

/// Columns of a terminal.
const WIDTH: usize = 80;
/// Columns in front of the first lane: the clock, and the sign of an outage.
const TIME_WIDTH: usize = 15;
const LANE_WIDTH: usize = 4;
/// Columns that the words get even if there are many lanes.
const WORDS_WIDTH_MIN: usize = 28;

/// The characters of a diagram.
struct Signs {
    alive: char,
    leads: char,
    away: char,
    unknown: char,
    event: char,
    elected: char,
    trouble: char,
    outage: char,
    line: char,
    to_left: char,
    to_right: char,
}

const UNICODE: Signs = Signs {
    alive: '\u{2502}',
    leads: '\u{2588}',
    away: '\u{2506}',
    unknown: '?',
    event: '\u{25cf}',
    elected: '\u{2605}',
    trouble: '\u{2717}',
    outage: '!',
    line: '\u{2500}',
    to_left: '\u{25c0}',
    to_right: '\u{25b6}',
};

const ASCII: Signs = Signs {
    alive: '|',
    leads: 'L',
    away: ':',
    unknown: '?',
    event: '#',
    elected: '*',
    trouble: 'X',
    outage: '!',
    line: '-',
    to_left: '<',
    to_right: '>',
};

struct Diagram<'a> {
    story: &'a Story,
    course: &'a Course,
    signs: &'a Signs,
    text: String,
}

/// Draws a story, with `ascii` in plain ASCII. It fits into 80 columns for up to nine nodes.
/// Control characters in names and texts are escaped.
///
/// ```
/// # fn example(story: kvd_timeline::Story) {
/// print!("{}", kvd_timeline::draw_text(&story, true));
/// # }
/// ```
#[must_use]
pub fn draw_text(story: &Story, ascii: bool) -> String {
    let course = story.course();
    let mut diagram = Diagram {
        story,
        course: &course,
        signs: if ascii { &ASCII } else { &UNICODE },
        text: String::new(),
    };
    diagram.paragraph(&story.headline());
    if course.to_us > course.from_us {
        diagram.paragraph(&period(&course));
    }
    diagram.heading();
    for (at_us, row) in rows(story, &course) {
        diagram.row(at_us, row);
    }
    diagram.legend();
    for note in &story.notes {
        diagram.paragraph(&format!("note: {note}"));
    }
    diagram.text
}

fn is_election(event: &Event) -> bool {
    matches!(event, Event::Role { to, .. } if *to == Role::Leader)
}

impl Diagram<'_> {
    fn line(&mut self, line: &str) {
        let _ = writeln!(self.text, "{}", line.trim_end());
    }

    fn paragraph(&mut self, text: &str) {
        for line in wrap(text, |line| line.chars().count() <= WIDTH) {
            self.line(&line);
        }
    }

    /// The names above their lanes. One that is wider than a lane ends its line.
    fn heading(&mut self) {
        self.line("");
        let mut line = format!("{:TIME_WIDTH$}", "time");
        for (place, lane) in self.story.lanes.iter().enumerate() {
            let name = printable(&lane.node);
            let _ = write!(line, "{name:LANE_WIDTH$}");
            if name.chars().count() >= LANE_WIDTH {
                self.line(&line);
                let passed = format!("{:LANE_WIDTH$}", self.signs.alive).repeat(place + 1);
                line = format!("{:TIME_WIDTH$}{passed}", "");
            }
        }
        self.line(&line);
    }

    /// Explains the signs that the diagram has.
    fn legend(&mut self) {
        let (signs, course) = (self.signs, self.course);
        let lacks_records = (0..self.story.lanes.len()).any(|it| self.story.lacks_records(it));
        let marks = || course.marks.iter();
        let is_unsure = marks().any(|it| it.whole.is_unsure());
        let is_away = |it: &Mark| it.trouble != Trouble::SlowDisk && !it.whole.is_unsure();
        let away = if marks().any(|it| it.trouble == Trouble::Removed) {
            "down, paused, cut off or removed"
        } else {
            "down, paused or cut off"
        };
        let events = || self.story.shown().map(|(_, it)| &it.record.event);
        let all = [
            (events().next().is_some(), signs.event, "event"),
            (events().any(is_election), signs.elected, "elected"),
            (!course.reigns.is_empty(), signs.leads, "leads"),
            (!course.outages.is_empty(), signs.outage, "no leader"),
            (marks().any(Mark::is_dated), signs.trouble, "trouble begins"),
            (marks().any(is_away), signs.away, away),
            (lacks_records || is_unsure, signs.unknown, "no records"),
        ];
        let mut line = String::new();
        self.line("");
        for (_, sign, words) in all.iter().filter(|(is_present, ..)| *is_present) {
            if line.chars().count() + 2 + words.len() > WIDTH {
                self.line(&std::mem::take(&mut line));
            }
            let _ = write!(line, "{sign} {words}   ");
        }
        self.line(&line);
    }

    fn row(&mut self, at_us: i64, row: Row<'_>) {
        let mut lanes = self.lanes(at_us);
        let mut time = if row.is_dated() {
            precise_clock(at_us)
        } else {
            String::new()
        };
        let name = |lane: usize| &self.story.lanes[lane].node;
        let words = match row {
            Row::Event(entry) => {
                self.put_event(&mut lanes, entry);
                format!("{}: {}", name(entry.lane), entry.record.event)
            }
            Row::Trouble(mark) => {
                if mark.is_dated() {
                    lanes[mark.lane * LANE_WIDTH] = self.signs.trouble;
                }
                let trouble = trouble_words(mark.trouble).to_uppercase();
                let length = mark_time(mark, self.course);
                format!("{}: {trouble} {length}", name(mark.lane))
            }
            Row::Outage(outage) => outage_words(outage).replace("no leader", "NO LEADER"),
            Row::Lull(us) => format!("... {} ...", length(us)),
        };
        let room = WIDTH.saturating_sub(TIME_WIDTH + lanes.len());
        let room = room.max(WORDS_WIDTH_MIN);
        let outage = self.outage_sign(at_us);
        for words in wrap(&words, |line| line.chars().count() <= room) {
            let drawn: String = lanes.iter().collect();
            self.line(&format!("{time:12} {outage} {drawn}{words}"));
            time.clear();
            lanes = self.lanes(at_us);
        }
    }

    fn outage_sign(&self, at_us: i64) -> char {
        let mut outages = self.course.outages.iter();
        if outages.any(|it| self.covers(it.from_us, it.to_us, at_us)) {
            self.signs.outage
        } else {
            ' '
        }
    }

    /// A span that lasts to the end of the story includes its last instant.
    fn covers(&self, from_us: i64, to_us: i64, at_us: i64) -> bool {
        from_us <= at_us && (at_us < to_us || to_us == self.course.to_us)
    }

    /// The columns of all lanes, each with the state of its node.
    fn lanes(&self, at_us: i64) -> Vec<char> {
        let mut lanes = vec![' '; self.story.lanes.len() * LANE_WIDTH];
        for (lane, columns) in lanes.chunks_mut(LANE_WIDTH).enumerate() {
            columns[0] = self.state(lane, at_us);
        }
        lanes
    }

    fn state(&self, lane: usize, at_us: i64) -> char {
        let mut reigns = self.course.reigns.iter().filter(|it| it.lane == lane);
        let marks = self.course.marks.iter();
        let absences = marks.filter(|it| it.lane == lane && it.trouble != Trouble::SlowDisk);
        let absences = absences.filter(|it| self.covers(it.from_us, it.to_us, at_us));
        let absence = absences.max_by_key(|it| it.trouble == Trouble::Pause);
        let is_paused = absence.is_some_and(|it| it.trouble == Trouble::Pause);
        if !is_paused && reigns.any(|it| self.covers(it.from_us, it.to_us, at_us)) {
            self.signs.leads
        } else if absence.is_some_and(|it| !it.whole.is_unsure()) {
            self.signs.away
        } else if absence.is_some() || self.story.lacks_records(lane) {
            self.signs.unknown
        } else {
            self.signs.alive
        }
    }

    /// Marks the lane of an event, and draws an arrow to its receiver.
    fn put_event(&self, lanes: &mut [char], entry: &Entry) {
        let own = entry.lane * LANE_WIDTH;
        lanes[own] = if is_election(&entry.record.event) {
            self.signs.elected
        } else {
            self.signs.event
        };
        match self.story.receiver(entry).map(|lane| lane * LANE_WIDTH) {
            Some(other) if other < own => {
                lanes[other + 1..own].fill(self.signs.line);
                lanes[other + 1] = self.signs.to_left;
            }
            Some(other) => {
                lanes[own + 1..other].fill(self.signs.line);
                lanes[other - 1] = self.signs.to_right;
            }
            None => {}
        }
    }
}
