//! Finds room for labels, so that none covers another.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::ops::RangeInclusive;

use super::round;
use crate::phrases::printable;

/// Occupied areas are indexed by strips of this height, so that the cost of a search does not
/// depend on the length of the story.
const STRIP_HEIGHT: f64 = 32.0;
/// The least distance of a label from the edge of the picture.
const EDGE: f64 = 2.0;

/// A rectangle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) left: f64,
    pub(super) top: f64,
    pub(super) width: f64,
    pub(super) height: f64,
}

/// Shapes that belong to a place in time, with their size. They are drawn to the right of and below
/// their origin.
pub(super) struct Label {
    pub(super) y: f64,
    pub(super) width: f64,
    pub(super) height: f64,
    pub(super) shapes: String,
}

/// The labels of a picture, and the room that they take.
pub(super) struct Labels {
    width: f64,
    taken: HashMap<i64, Vec<Area>>,
    svg: String,
}

impl Area {
    fn strips(&self) -> RangeInclusive<i64> {
        let strip = |y: f64| (y / STRIP_HEIGHT) as i64;
        strip(self.top)..=strip(self.top + self.height)
    }

    fn overlaps(&self, other: &Area) -> bool {
        self.left < other.left + other.width
            && other.left < self.left + self.width
            && self.top < other.top + other.height
            && other.top < self.top + self.height
    }
}

impl Labels {
    pub(super) fn new(width: f64) -> Labels {
        Labels {
            width,
            taken: HashMap::new(),
            svg: String::new(),
        }
    }

    /// Keeps later labels away from an area.
    pub(super) fn reserve(&mut self, area: Area) {
        for strip in area.strips() {
            self.taken.entry(strip).or_default().push(area);
        }
    }

    pub(super) fn is_free(&self, area: &Area) -> bool {
        let near = area.strips().filter_map(|strip| self.taken.get(&strip));
        !near.flatten().any(|other| other.overlaps(area))
    }

    /// Puts a label at the first free one of `places`, and returns its area. A place is
    /// the left edge, and the distance of the top from the time of the label.
    pub(super) fn place(
        &mut self,
        label: &Label,
        places: impl IntoIterator<Item = (f64, f64)>,
    ) -> Option<Area> {
        let area = |(left, down): (f64, f64)| Area {
            left: left.min(self.width - label.width - EDGE).max(EDGE),
            top: label.y + down,
            width: label.width,
            height: label.height,
        };
        let area = places.into_iter().map(area).find(|it| self.is_free(it))?;
        self.reserve(area);
        let _ = writeln!(
            self.svg,
            "<g class=\"at label\" transform=\"translate(0 {})\">\
             <g transform=\"translate({} {})\">{}</g></g>",
            round(label.y),
            area.left.round(),
            (area.top - label.y).round(),
            label.shapes
        );
        Some(area)
    }

    pub(super) fn finish(self) -> String {
        self.svg
    }
}

/// Size and weight of a text, as in the style sheet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Font {
    size: f64,
    stretch: f64,
}

impl Font {
    pub(super) const SMALL: Font = Font::new(10.0, 1.0);
    pub(super) const BOLD: Font = Font::new(11.0, 1.14);
    pub(super) const TITLE: Font = Font::new(13.0, 1.14);

    const fn new(size: f64, stretch: f64) -> Font {
        Font { size, stretch }
    }

    /// An upper bound for the width of a text. The reader chooses the font; these are the widths of
    /// DejaVu Sans, the widest of the usual ones.
    pub(super) fn width(self, text: &str) -> f64 {
        let letter = |letter: char| match letter {
            ' ' | '.' | ',' | ':' | ';' | '\'' | 'i' | 'j' | 'l' => 0.32,
            'f' | 'r' | 't' | '-' | '(' | ')' | '/' | 'I' => 0.41,
            'c' | 's' | 'z' => 0.55,
            'a'..='l' | 'n'..='v' | 'x' | 'y' | '0'..='9' | '_' => 0.64,
            'm' | 'M' | 'W' | '%' | '@' => 1.0,
            other if other.is_ascii() => 0.84,
            _ => 1.1,
        };
        (text.chars().map(letter).sum::<f64>() * self.size * self.stretch).ceil()
    }

    /// Removes the middle of a text until it fits into `room`. Host names tend to differ at their
    /// ends.
    pub(super) fn shorten(self, text: &str, room: f64) -> String {
        let text = printable(text);
        if self.width(&text) <= room {
            return text;
        }
        let letters: Vec<char> = text.chars().collect();
        let keeping = |count: usize| -> String {
            let (front, end) = (
                &letters[..count / 2],
                &letters[letters.len() - count.div_ceil(2)..],
            );
            front.iter().chain(&['\u{2026}']).chain(end).collect()
        };
        let shortened = (1..letters.len()).map(keeping);
        let fitting = shortened.take_while(|it| self.width(it) <= room);
        fitting.last().unwrap_or_else(|| keeping(0))
    }
}
