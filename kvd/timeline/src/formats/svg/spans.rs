//! Draws everything that has a duration: lanes, reigns, outages and troubles.

use super::labels::{Font, Label, Labels};
use super::{LEFT, MARGIN, Picture, at, icon, span, text};
use crate::course::extent::Extent;
use crate::course::{Mark, Outage, Reign, Trouble};
use crate::phrases::{mark_length, outage_words, trouble_words};

const BAND_WIDTH_MAX: f64 = 64.0;
const PILL_HEIGHT: f64 = 17.0;
/// In a hand-over the old leader learns of its successor a moment late. That is no split brain.
const STALE_HEIGHT_MIN: f64 = 3.0;
/// Height of a line of small text.
pub(super) const LINE: f64 = 12.0;

/// The name of the class, the icon and the pattern of a trouble.
pub(super) fn style_of(trouble: Trouble) -> &'static str {
    match trouble {
        Trouble::Crash => "crash",
        Trouble::Stop => "stop",
        Trouble::Pause => "pause",
        Trouble::Cut => "cut",
        Trouble::SlowDisk => "slow",
        Trouble::Silent => "silent",
        Trouble::Removed => "removed",
    }
}

impl Picture<'_> {
    pub(super) fn lanes(&self) -> String {
        let whole = (self.scale.top(), self.scale.bottom());
        let lane = |lane: usize| {
            if self.story.lacks_records(lane) {
                span("lane unknown", self.x(lane), 2.0, whole, "")
            } else {
                span("lane", self.x(lane), 2.0, whole, "")
            }
        };
        (0..self.story.lanes.len()).map(lane).collect()
    }

    fn band_width(&self) -> f64 {
        (self.lane_width - 12.0).min(BAND_WIDTH_MAX)
    }

    pub(super) fn reigns(&self, labels: &mut Labels) -> String {
        let mut svg = String::new();
        for reign in &self.course.reigns {
            let (x, width) = (self.x(reign.lane), self.band_width());
            let name = &self.story.lanes[reign.lane].node;
            let what = format!("{name} leads term {}", reign.term);
            let range = self.scale.range(reign.from_us, reign.to_us);
            let start = reign.whole.start(self.course.to_us).unwrap_or_default();
            let tip = format!("{what} from {start}");
            svg.push_str(&span("reign", x, width, range, &tip));
            let stale = self.stale_from(reign);
            if let Some(from_us) = stale {
                let range = self.scale.range(from_us, reign.to_us);
                let tip = format!("{name} takes itself for the leader, without a majority");
                svg.push_str(&span("stale", x, width, range, &tip));
                let lacking = fitting(Font::SMALL, width, &["majority", "quorum"]);
                self.write_into_band(reign.lane, range, [("", "no"), ("", lacking)], labels);
            }
            self.label_reign(reign, stale.unwrap_or(reign.to_us), labels);
        }
        svg
    }

    /// The time from which a leader continued without a majority: the start of the outage that
    /// ended its reign, or the election of a successor. `None` if that is too short to be visible.
    pub(super) fn stale_from(&self, reign: &Reign) -> Option<i64> {
        let successors = self.course.reigns.iter().filter(|it| it.term > reign.term);
        let end_us = successors.map(|it| it.from_us).fold(reign.to_us, i64::min);
        let mut outages = self.course.outages.iter();
        let last = outages.find(|it| it.from_us < end_us && end_us <= it.to_us);
        let from_us = last.map_or(end_us, |it| it.from_us).max(reign.from_us);
        let (top, bottom) = self.scale.range(from_us, reign.to_us);
        (bottom - top >= STALE_HEIGHT_MIN).then_some(from_us)
    }

    /// Writes into the band up to `to_us`, or beside it if it is too short.
    fn label_reign(&self, reign: &Reign, to_us: i64, labels: &mut Labels) {
        let (x, width) = (self.x(reign.lane), self.band_width());
        let range = self.scale.range(reign.from_us, to_us);
        let who = format!("{} leads", self.story.lanes[reign.lane].node);
        let who = fitting(Font::BOLD, width, &[&who, "leader", "leads"]);
        let (term, number) = (format!("term {}", reign.term), format!("t{}", reign.term));
        let short = fitting(Font::SMALL, width, &[&term, &number]);
        let lines = [("bold inverse", who), ("inverse", short)];
        if !self.write_into_band(reign.lane, range, lines, labels) {
            let beside = small_label("leader", range.0, &term);
            let sides = [x - width / 2.0 - 2.0 - beside.width, x + width / 2.0 + 2.0];
            let sides = sides.into_iter().filter(|left| *left >= LEFT);
            labels.place(&beside, sides.map(|left| (left, 0.0)));
        }
    }

    /// Writes two lines, each with its class, at the highest free position. Returns whether they
    /// fit.
    fn write_into_band(
        &self,
        lane: usize,
        (top, bottom): (f64, f64),
        lines: [(&str, &str); 2],
        labels: &mut Labels,
    ) -> bool {
        let width = self.band_width();
        let line = |((class, words), y): ((&str, &str), f64)| {
            text(&format!("middle {class}"), width / 2.0, y - 1.0, words)
        };
        let label = Label {
            y: top,
            width,
            height: 2.0 * LINE + 2.0,
            shapes: lines
                .into_iter()
                .zip([LINE, 2.0 * LINE])
                .map(line)
                .collect(),
        };
        let downs = (1..).map(|step| f64::from(step) * 4.0);
        let downs = downs.take_while(|down| top + down + label.height <= bottom);
        let left = self.x(lane) - width / 2.0;
        labels
            .place(&label, downs.map(|down| (left, down)))
            .is_some()
    }

    pub(super) fn outages(&self, labels: &mut Labels) -> String {
        let mut svg = String::new();
        let width = self.width - LEFT - MARGIN;
        for outage in &self.course.outages {
            let range = self.scale.range(outage.from_us, outage.to_us);
            let (class, tip) = self.class_and_tip("outage", "no leader", &outage.whole());
            svg.push_str(&span(&class, LEFT + width / 2.0, width, range, &tip));
        }
        let mut longest_first: Vec<&Outage> = self.course.outages.iter().collect();
        longest_first.sort_by_key(|it| it.from_us - it.to_us);
        for outage in longest_first {
            svg.push_str(&self.label_outage(outage, labels));
        }
        svg
    }

    /// Writes the length as near to the middle of the outage as there is room. If that is outside
    /// of the outage, returns a line between the two.
    fn label_outage(&self, outage: &Outage, labels: &mut Labels) -> String {
        let (top, bottom) = self.scale.range(outage.from_us, outage.to_us);
        let y = (top + bottom) / 2.0;
        let label = pill("lost", y, (None, &outage_words(outage)), None);
        let right = self.width - MARGIN - label.width - 3.0;
        let lefts = [(LEFT + right) / 2.0, right, LEFT + 3.0];
        let downs = (0..16).flat_map(|step| [step, -step]);
        let downs = downs.map(|step| f64::from(step) * 4.0 - PILL_HEIGHT / 2.0);
        let places = downs.flat_map(|down| lefts.map(|left| (left, down)));
        let placed = labels.place(&label, places);
        let outside = placed.filter(|it| it.top > bottom || it.top + it.height < top);
        outside.map_or_else(String::new, |it| {
            let (x, down) = (
                (it.left + it.width / 2.0).round(),
                (it.top - y).round() + 4.0,
            );
            at(y, &format!("<path class=\"tether\" d=\"M{x} 0v{down}\"/>"))
        })
    }

    pub(super) fn marks(&self, labels: &mut Labels) -> String {
        let mut svg = String::new();
        let width = (self.band_width() + 24.0).min(self.lane_width - 2.0);
        for mark in &self.course.marks {
            let name = &self.story.lanes[mark.lane].node;
            let what = format!("{name}: {}", trouble_words(mark.trouble));
            let class = format!("mark {}", style_of(mark.trouble));
            let range = self.scale.range(mark.from_us, mark.to_us);
            let (class, tip) = self.class_and_tip(&class, &what, &mark.whole);
            svg.push_str(&span(&class, self.x(mark.lane), width, range, &tip));
            self.label_mark(mark, labels);
        }
        svg
    }

    /// The class and the tip of a span. It is pale if it may have begun later.
    fn class_and_tip(&self, class: &str, what: &str, whole: &Extent) -> (String, String) {
        let unsure = if whole.is_unsure() { " unsure" } else { "" };
        let when = whole.in_words(self.course.to_us);
        (format!("{class}{unsure}"), format!("{what} {when}"))
    }

    /// Labels the trouble at its start. If there is no room for words, only the icon is drawn.
    fn label_mark(&self, mark: &Mark, labels: &mut Labels) {
        let (x, y) = (self.x(mark.lane), self.scale.y(mark.from_us));
        let (style, words) = (style_of(mark.trouble), trouble_words(mark.trouble));
        let named = format!("{} {words}", self.story.lanes[mark.lane].node);
        let words = fitting(Font::BOLD, self.lane_width - 24.0, &[&named, words]);
        let since = || {
            let whole = &mark.whole;
            let is_earlier = whole.from_us < mark.from_us && !whole.is_unsure();
            is_earlier.then(|| whole.in_words(self.course.to_us))
        };
        let length = mark_length(mark).or_else(since);
        let full = pill(style, y, (Some(style), words), length.as_deref());
        let [short, sign] = [words, ""].map(|it| pill(style, y, (Some(style), it), None));
        for label in [full, short, sign] {
            let left = x - label.width / 2.0;
            let downs = [0.0, PILL_HEIGHT + 1.0, PILL_HEIGHT + LINE + 1.0];
            let places = downs.map(|down| [0.0, -4.0, 4.0].map(|aside| (left + aside, down)));
            if labels.place(&label, places.into_iter().flatten()).is_some() {
                return;
            }
        }
    }
}

/// The first of the texts that fits into `room`, or else the last.
fn fitting<'a>(font: Font, room: f64, texts: &[&'a str]) -> &'a str {
    let found = texts.iter().find(|text| font.width(text) <= room);
    found.or(texts.last()).copied().unwrap_or_default()
}

/// Bold words behind an icon, and a second line in small print, on a coloured ground.
fn pill(class: &str, y: f64, (sign, words): (Option<&str>, &str), second: Option<&str>) -> Label {
    let indent = if sign.is_some() { 12.0 } else { 0.0 };
    let padding = if words.is_empty() { 6.0 } else { 8.0 };
    let width = (indent + Font::BOLD.width(words)).max(Font::SMALL.width(second.unwrap_or("")));
    let width = width + padding;
    let height = PILL_HEIGHT + second.map_or(0.0, |_| LINE - 1.0);
    let mut shapes =
        format!("<rect class=\"pill {class}\" width=\"{width}\" height=\"{height}\" rx=\"4\"/>");
    shapes.extend(sign.map(|it| icon(it, 9.0, PILL_HEIGHT / 2.0)));
    shapes.push_str(&text(
        "bold middle inverse",
        (indent + width) / 2.0,
        12.5,
        words,
    ));
    shapes.extend(second.map(|it| text("middle inverse", width / 2.0, height - 4.0, it)));
    Label {
        y,
        width,
        height,
        shapes,
    }
}

/// A line of small text on a ground of its own.
pub(super) fn small_label(class: &str, y: f64, words: &str) -> Label {
    let width = Font::SMALL.width(words) + 4.0;
    let ground = format!("<rect class=\"ground\" width=\"{width}\" height=\"{LINE}\" rx=\"3\"/>");
    Label {
        y,
        width,
        height: LINE,
        shapes: ground + &text(&format!("middle {class}"), width / 2.0, 9.5, words),
    }
}
