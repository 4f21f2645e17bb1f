//! The picture: a lane for each node, and time downwards and to scale.
//!
//! It is narrow, so that it can be read on a phone and as an image in a README. Every element with
//! a time is either a `rect.span` with `y` and `height`, or a `g.at` that is moved to its `y`. The
//! page zooms by changing only these, so text keeps its size.

mod axis;
mod events;
mod frame;
mod labels;
mod scale;
mod spans;

use std::fmt::Write as _;

use self::labels::Labels;
use self::scale::Scale;
use super::escape;
use crate::course::Course;
use crate::order::{Entry, Story};

const STYLE: &str = include_str!("picture.css");
const DEFINITIONS: &str = include_str!("definitions.svg");

/// The width, unless there are too many lanes for it. All lengths are units of the `viewBox`.
const WIDTH_MIN: f64 = 400.0;
/// Pixels for each unit, where there is room.
const MAGNIFICATION: f64 = 1.25;
/// Room around everything.
const MARGIN: f64 = 8.0;
/// Where the first lane begins; the clock times are in front of it.
const LEFT: f64 = 84.0;
const LANE_WIDTH_MIN: f64 = 52.0;

/// The geometry of the picture of a story.
pub(super) struct Picture<'a> {
    story: &'a Story,
    course: &'a Course,
    scale: Scale,
    width: f64,
    lane_width: f64,
    /// Title and names of the lanes, as SVG.
    head: String,
}

/// A picture that scales and follows the colours of the reader's screen.
///
/// Time runs downwards and to scale; long stretches without a change are folded. Reigns are bands,
/// time without a leader is red, and troubles of nodes have marks.
#[must_use]
pub fn draw_svg(story: &Story) -> String {
    Picture::new(story, &story.course()).draw()
}

impl<'a> Picture<'a> {
    pub(super) fn new(story: &'a Story, course: &'a Course) -> Picture<'a> {
        let lanes = story.lanes.len().max(1) as f64;
        let lane_width = ((WIDTH_MIN - LEFT - MARGIN) / lanes / 2.0).floor() * 2.0;
        let lane_width = lane_width.max(LANE_WIDTH_MIN);
        let width = (LEFT + lanes * lane_width + MARGIN).max(WIDTH_MIN);
        let (head, top) = frame::head(story, course, width, lane_width);
        Picture {
            story,
            course,
            scale: Scale::new(story, course, top),
            width,
            lane_width,
            head,
        }
    }

    pub(super) fn draw(&self) -> String {
        // Labels are placed in this order, so the most important ones come first.
        let mut labels = Labels::new(self.width);
        let folds = self.folds(&mut labels);
        let marks = self.marks(&mut labels);
        let reigns = self.reigns(&mut labels);
        let arrows = self.arrows(&mut labels);
        let outages = self.outages(&mut labels);
        let axis = self.axis(&mut labels);
        let dots = self.dots(&mut labels);
        let (foot, foot_height) = self.foot();

        let mut svg = self.opening((self.scale.bottom() + foot_height).ceil());
        let lanes = self.lanes();
        let layers = [lanes, outages, marks, reigns, axis, folds, dots, arrows];
        svg.extend(layers);
        let foot = at(self.scale.bottom(), &foot);
        let _ = writeln!(svg, "{}{}{foot}</svg>", labels.finish(), self.head);
        svg
    }

    fn opening(&self, height: f64) -> String {
        let width = self.width;
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"timeline\" role=\"img\" \
             viewBox=\"0 0 {width} {height}\" width=\"{}\" height=\"{}\" aria-label=\"{}\">\n\
             <style>\n{STYLE}</style>\n{DEFINITIONS}\
             <rect class=\"page\" width=\"100%\" height=\"100%\" rx=\"6\"/>\n",
            width * MAGNIFICATION,
            height * MAGNIFICATION,
            escape(&self.story.headline())
        )
    }

    /// The place of an entry: the middle of its lane, and its time.
    pub(super) fn place_of(&self, entry: &Entry) -> (f64, f64) {
        (self.x(entry.lane), self.y(entry.at_us))
    }

    pub(super) fn y(&self, at_us: i64) -> f64 {
        round(self.scale.y(at_us))
    }

    fn x(&self, lane: usize) -> f64 {
        lane_middle(lane, self.lane_width)
    }
}

fn lane_middle(lane: usize, lane_width: f64) -> f64 {
    LEFT + (lane as f64 + 0.5) * lane_width
}

/// Exact enough for the largest zoom of the page.
fn round(length: f64) -> f64 {
    (length * 1_000.0).round() / 1_000.0
}

/// Positions shapes on the time axis. Their `y` is relative to that position.
fn at(y: f64, shapes: &str) -> String {
    let y = round(y);
    format!("<g class=\"at\" transform=\"translate(0 {y})\">{shapes}</g>\n")
}

/// A rectangle that lasts from `top` to `bottom`. `tip` appears under the pointer.
fn span(class: &str, middle: f64, width: f64, (top, bottom): (f64, f64), tip: &str) -> String {
    let (x, y, height) = (middle - width / 2.0, round(top), round(bottom - top));
    let height = height.max(0.0);
    let open = format!(
        "<rect class=\"span {class}\" x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\""
    );
    if tip.is_empty() {
        format!("{open}/>\n")
    } else {
        format!("{open}><title>{}</title></rect>\n", escape(tip))
    }
}

/// A line of text.
fn text(class: &str, x: f64, y: f64, words: &str) -> String {
    let (x, y, words) = (round(x), round(y), escape(words));
    format!("<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{words}</text>")
}

/// One of the icons in the definitions, around a point.
fn icon(name: &str, x: f64, y: f64) -> String {
    let (x, y) = (round(x), round(y));
    format!("<use class=\"icon\" href=\"#{name}\" x=\"{x}\" y=\"{y}\"/>")
}
