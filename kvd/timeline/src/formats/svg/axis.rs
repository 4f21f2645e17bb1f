//! Draws the axis of time: its steps, its folds, and the clock times of changes.

use super::labels::{Area, Label, Labels};
use super::scale::{FOLD_HEIGHT, Stretch, is_change};
use super::spans::LINE;
use super::{LEFT, Picture, at, span, text};
use crate::phrases::precise_clock;
use crate::words::length;

/// The middle of the axis.
const AXIS: f64 = LEFT - 4.0;
/// The least height of a step of the axis.
const STEP_HEIGHT_MIN: f64 = 12.0;
/// Width of a tooth in the edge of a fold.
const TOOTH: f64 = 12.0;

impl Picture<'_> {
    /// The time between two steps of the axis: 1, 2 or 5 times a power of ten, from a millisecond.
    pub(super) fn step_us(&self) -> i64 {
        let powers = (3..9).map(|power| 10_i64.pow(power));
        let mut steps = powers.flat_map(|power| [power, 2 * power, 5 * power]);
        let step = steps.find(|us| *us as f64 * self.scale.per_us >= STEP_HEIGHT_MIN);
        step.expect("a few seconds are higher than a step")
    }

    /// A bar whose steps are light and dark in turn, like the scale of a map.
    pub(super) fn axis(&self, labels: &mut Labels) -> String {
        let whole = (self.scale.top(), self.scale.bottom());
        let mut svg = span("axis", AXIS, 3.0, whole, "");
        let step = self.step_us();
        for stretch in self.scale.stretches.iter().filter(|it| !it.is_folded) {
            for pair in stretch.from_us / (2 * step)..=stretch.to_us / (2 * step) {
                let begin = pair * 2 * step;
                let from_us = begin.max(stretch.from_us);
                let to_us = begin.saturating_add(step).min(stretch.to_us);
                if from_us < to_us {
                    let range = self.scale.range(from_us, to_us);
                    svg.push_str(&span("step", AXIS, 3.0, range, ""));
                }
            }
        }
        self.clock_times(labels);
        svg
    }

    fn clock_times(&self, labels: &mut Labels) {
        let course = self.course;
        // A start that is only a bound gets no time label.
        let ends = |is_dated: bool, from_us, to_us| [is_dated.then_some(from_us), Some(to_us)];
        let outages = course.outages.iter();
        let outages = outages.flat_map(|it| ends(it.is_dated(), it.from_us, it.to_us));
        let mut times: Vec<_> = outages.flatten().map(|us| (us, "time alarm")).collect();
        let marks = course.marks.iter();
        let marks = marks.flat_map(|it| ends(it.is_dated(), it.from_us, it.to_us));
        let reigns = course.reigns.iter().flat_map(|it| [it.from_us, it.to_us]);
        let entries = self.story.shown().map(|(_, entry)| entry);
        let changes = entries.filter(|it| is_change(&it.record.event));
        let others = marks
            .flatten()
            .chain(reigns)
            .chain([course.from_us, course.to_us]);
        let others = others.chain(changes.map(|it| it.at_us));
        times.extend(others.map(|at_us| (at_us, "time")));
        for (at_us, class) in times {
            let right = AXIS - 8.0;
            let tick = format!("<path class=\"tick\" d=\"M{right} 6h6\"/>");
            let label = Label {
                y: self.scale.y(at_us),
                width: right,
                height: LINE,
                shapes: text(class, right - 1.0, 9.5, &precise_clock(at_us)) + &tick,
            };
            labels.place(&label, [(0.0, -LINE / 2.0)]);
        }
    }

    /// The folds. Labels stay clear of them, and of the areas above and below the lanes.
    pub(super) fn folds(&self, labels: &mut Labels) -> String {
        let mut reserve = |top: f64, height: f64| {
            labels.reserve(Area {
                left: LEFT,
                top,
                width: self.width,
                height,
            });
        };
        reserve(0.0, self.scale.top() - LINE / 2.0);
        reserve(self.scale.bottom() + 2.0 * LINE - 4.0, 100.0);
        let mut svg = String::new();
        for fold in self.scale.stretches.iter().filter(|it| it.is_folded) {
            reserve(fold.top, FOLD_HEIGHT);
            svg.push_str(&at(fold.top, &self.fold(fold)));
        }
        svg
    }

    /// A strip with torn edges across the lanes.
    fn fold(&self, fold: &Stretch) -> String {
        let left = AXIS - 4.0;
        let teeth = ((self.width - 2.0 - left) / TOOTH) as usize;
        let edge = |way: f64| format!("l{0} -3 {0} 3", way * TOOTH / 2.0).repeat(teeth);
        let (there, back, height) = (edge(1.0), edge(-1.0), FOLD_HEIGHT - 3.0);
        let words = format!("{} without a change", length(fold.to_us - fold.from_us));
        let words = text("middle", (left + self.width) / 2.0, 13.5, &words);
        format!("<path class=\"fold\" d=\"M{left} 3{there}v{height}{back}z\"/>{words}")
    }
}
