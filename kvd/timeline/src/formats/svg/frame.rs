//! Draws the title and names above the lanes, and the legend and notes below them.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;

use super::labels::Font;
use super::spans::{LINE, style_of};
use super::{MARGIN, Picture, icon, lane_middle, text};
use crate::course::Course;
use crate::formats::escape;
use crate::order::Story;
use crate::phrases::{period, trouble_words, wrap};

use crate::words::length;

const TITLE_LINE: f64 = 17.0;
const LEGEND_LINE: f64 = 17.0;
/// Width of a sample in the legend, with the room behind it.
const SAMPLE_WIDTH: f64 = 22.0;

/// The title and the names of the lanes, and their height.
pub(super) fn head(story: &Story, course: &Course, width: f64, lane_width: f64) -> (String, f64) {
    let room = width - 2.0 * MARGIN;
    let mut svg = String::new();
    let mut y = MARGIN - 3.0;
    for line in wrap(&story.headline(), |line| Font::TITLE.width(line) <= room) {
        y += TITLE_LINE;
        let _ = writeln!(svg, "{}", text("title", MARGIN, y, &line));
    }
    if course.to_us > course.from_us {
        y += LINE + 3.0;
        let _ = writeln!(svg, "{}", text("faint", MARGIN, y, &period(course)));
    }
    let (names, bottom) = names(story, lane_width, y + 22.0);
    (svg + &names, bottom + 7.0)
}

/// The names of the lanes from the baseline `y` on, and their last baseline.
fn names(story: &Story, lane_width: f64, y: f64) -> (String, f64) {
    let mut svg = "<g id=\"names\">".to_owned();
    let mut bottom = y;
    for (place, lane) in story.lanes.iter().enumerate() {
        let x = lane_middle(place, lane_width);
        let name = Font::BOLD.shorten(&lane.node, lane_width - 4.0);
        let (whole, name) = (escape(&lane.node), text("name bold middle", x, y, &name));
        let _ = write!(svg, "<g><title>{whole}</title>{name}</g>");
        if story.lacks_records(place) {
            bottom = y + LINE;
            svg.push_str(&text("middle faint", x, bottom, "no records"));
        }
    }
    (svg + "</g>\n", bottom)
}

impl Picture<'_> {
    /// The legend and the notes, from the end of the lanes on, and their height.
    pub(super) fn foot(&self) -> (String, f64) {
        let mut svg = String::new();
        let (mut x, mut y) = (MARGIN, 34.0);
        for (sample, words) in self.legend() {
            let width = SAMPLE_WIDTH + Font::SMALL.width(&words);
            if x + width > self.width - MARGIN {
                (x, y) = (MARGIN, y + LEGEND_LINE);
            }
            let words = text("faint", SAMPLE_WIDTH, 0.0, &words);
            let _ = write!(
                svg,
                "\n<g transform=\"translate({x} {y})\">{sample}{words}</g>"
            );
            x += width + 12.0;
        }
        let room = self.width - 2.0 * MARGIN;
        for note in &self.story.notes {
            y += 5.0;
            for line in wrap(&format!("Note: {note}"), |it| Font::SMALL.width(it) <= room) {
                y += LINE + 1.0;
                svg.push_str(&text("faint", MARGIN, y, &line));
            }
        }
        (svg, y + MARGIN + 2.0)
    }

    /// A sample and its meaning for each kind of element in the picture.
    fn legend(&self) -> Vec<(String, String)> {
        let course = self.course;
        let is_stale = course.reigns.iter().any(|it| self.stale_from(it).is_some());
        let messages = self
            .unfolded()
            .filter(|it| self.story.receiver(it).is_some());
        let arrows: HashSet<_> = messages.map(|it| self.arrow_class(it)).collect();
        let arrow = |class: &str| format!("<path class=\"{class}\" d=\"M0 -4h17\"/>");
        let dot = "<circle class=\"dot\" cx=\"12\" cy=\"-4\" r=\"2\"/>".to_owned();
        let step = format!("{} a step", length(self.step_us()));
        let bar = "<path class=\"step\" d=\"M11 -11h3v7h-3z\"/><path class=\"axis\" d=\"M11 -4h3v7h-3z\"/>";
        let is_unsure = course.marks.iter().any(|it| it.whole.is_unsure())
            || course.outages.iter().any(|it| it.whole().is_unsure());
        let spans = [
            (!course.reigns.is_empty(), swatch("reign"), "leader"),
            (is_stale, swatch("stale"), "leader without a majority"),
            (!course.outages.is_empty(), swatch("outage"), "no leader"),
            (
                is_unsure,
                swatch("mark stop unsure"),
                "pale: start not known",
            ),
        ];
        let points = [
            (arrows.contains("vote"), arrow("vote"), "vote"),
            (
                arrows.contains("message"),
                arrow("message"),
                "other message",
            ),
            (self.unfolded().next().is_some(), dot, "event"),
            (course.to_us > course.from_us, bar.to_owned(), &step),
        ];
        let all = spans
            .into_iter()
            .chain(self.trouble_samples())
            .chain(points);
        let present = all.filter(|(is_present, ..)| *is_present);
        present
            .map(|(_, sample, words)| (sample, words.to_owned()))
            .collect()
    }

    fn trouble_samples<'a>(&self) -> impl Iterator<Item = (bool, String, &'a str)> + use<'a> {
        let marks = self.course.marks.iter();
        let troubles: BTreeMap<_, _> = marks.map(|it| (style_of(it.trouble), it.trouble)).collect();
        troubles.into_iter().map(|(style, trouble)| {
            let sample = swatch(&format!("pill {style}")) + &icon(style, 9.0, -3.5);
            (true, sample, trouble_words(trouble))
        })
    }
}

fn swatch(class: &str) -> String {
    format!("<rect class=\"{class}\" y=\"-10\" width=\"18\" height=\"13\" rx=\"2\"/>")
}
