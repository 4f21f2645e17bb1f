//! Draws single events: an arrow for each message, a dot for each event, and some captions.

use std::collections::HashSet;
use std::mem::discriminant;

use super::labels::{Area, Font, Labels};
use super::spans::{LINE, small_label};
use super::{LEFT, MARGIN, Picture, at, round};
use crate::formats::escape;
use crate::order::Entry;
use crate::phrases::precise_clock;
use crate::record::{Event, Role};

/// The classes of an arrow that appears only with the zoom.
const DETAIL: &str = "message detail";

/// Possible vertical offsets of a caption from its dot: below, above, and a line further.
const CAPTION_DOWNS: [f64; 4] = [3.0, -LINE - 3.0, LINE + 4.0, -2.0 * LINE - 4.0];

impl Picture<'_> {
    /// The entries outside of folds.
    pub(super) fn unfolded(&self) -> impl Iterator<Item = &Entry> {
        let entries = self.story.shown().map(|(_, entry)| entry);
        entries.filter(|entry| !self.scale.is_folded(entry.at_us))
    }

    /// Arrows are arcs, so that simultaneous ones do not cover each other. A longer arc is higher.
    pub(super) fn arrows(&self, labels: &mut Labels) -> String {
        let mut svg = String::new();
        for entry in self.unfolded() {
            let Some(receiver) = self.story.receiver(entry) else {
                continue;
            };
            let (from, y) = self.place_of(entry);
            let to = self.x(receiver);
            let rise = arc_rise(from, to);
            let class = self.arrow_class(entry);
            // The simulator has too many messages to keep labels clear of them.
            if class != DETAIL && !matches!(entry.record.event, Event::Sent { .. }) {
                labels.reserve(Area {
                    left: from.min(to),
                    top: y - rise,
                    width: (to - from).abs(),
                    height: rise,
                });
            }

            let (middle, pull) = ((from + to) / 2.0, round(-2.0 * rise));
            let arc = format!("M{from} 0Q{middle} {pull} {to} 0");
            svg.push_str(&at(y, &format!("<path class=\"{class}\" d=\"{arc}\"/>")));
        }
        svg
    }

    /// Some arrows are details that appear with the zoom: a pre-vote would lie under its vote, and
    /// a refusal matters only while nobody leads.
    pub(super) fn arrow_class(&self, entry: &Entry) -> &'static str {
        let event = &entry.record.event;
        let mut outages = self.course.outages.iter();
        let is_idle_refusal = matches!(event, Event::VoteRefused { .. })
            && !outages.any(|it| (it.from_us..=it.to_us).contains(&entry.at_us));
        if matches!(event, Event::VoteGranted { .. }) {
            "vote"
        } else if is_idle_refusal || matches!(event, Event::PreVoteGranted { .. }) {
            DETAIL
        } else {
            "message"
        }
    }

    /// Events that would share a pixel share a dot, and none is drawn into a label.
    pub(super) fn dots(&self, labels: &mut Labels) -> String {
        let mut svg = String::new();
        let mut dotted = HashSet::new();
        for entry in self.unfolded() {
            let (x, y) = self.place_of(entry);
            let point = Area {
                left: x,
                top: y,
                width: 0.0,
                height: 0.0,
            };
            if labels.is_free(&point) && dotted.insert((entry.lane, y as i64)) {
                let tip = format!("{} {}", precise_clock(entry.at_us), entry.record.event);
                let dot = format!(
                    "<circle class=\"dot\" cx=\"{x}\" r=\"2\"><title>{}</title></circle>",
                    escape(&tip)
                );
                svg.push_str(&at(y, &dot));
            }
        }
        self.captions(labels);
        svg
    }

    /// Places captions where there is room. A repeated event gets one caption between two folds.
    fn captions(&self, labels: &mut Labels) {
        let mut told = HashSet::new();
        let mut messages_last: Vec<&Entry> = self.unfolded().collect();
        messages_last.retain(|entry| self.arrow_class(entry) != DETAIL);
        messages_last.sort_by_key(|it| matches!(it.record.event, Event::Sent { .. }));
        for entry in messages_last {
            let event = &entry.record.event;
            let Some(words) = caption(event) else {
                continue;
            };
            let stretch = self.scale.index_at(entry.at_us);
            let lane = self.story.receiver(entry).unwrap_or(entry.lane);
            let key = (lane, stretch, discriminant(event));
            let repeats = matches!(
                event,
                Event::SlowSync { .. } | Event::VoteGranted { .. } | Event::VoteRefused { .. }
            );
            if !(repeats && told.contains(&key)) && self.place_caption(entry, &words, labels) {
                told.insert(key);
            }
        }
    }

    fn place_caption(&self, entry: &Entry, words: &str, labels: &mut Labels) -> bool {
        let (x, y) = self.place_of(entry);
        let words = Font::SMALL.shorten(words, self.width - LEFT - MARGIN);
        let is_vote = matches!(entry.record.event, Event::VoteGranted { .. });
        let label = small_label(if is_vote { "voted" } else { "" }, y, &words);
        let middle = |x: f64| (x - label.width / 2.0).max(LEFT);
        let places = match self.story.receiver(entry).map(|lane| self.x(lane)) {
            Some(to) => {
                let above = -arc_rise(x, to) - LINE - 1.0;
                vec![(middle((x + to) / 2.0), above), (middle(x), 3.0)]
            }
            None => CAPTION_DOWNS.map(|down| (middle(x), down)).into(),
        };
        labels.place(&label, places).is_some()
    }
}

fn arc_rise(from: f64, to: f64) -> f64 {
    (4.0 + (to - from).abs() * 0.06).min(22.0)
}

/// The caption of an event that adds something to the bands and marks.
fn caption(event: &Event) -> Option<String> {
    let is_told_in_full = matches!(
        event,
        Event::Members { .. }
            | Event::SnapshotInstalled { .. }
            | Event::TransferAborted { .. }
            | Event::SlowSync { .. }
            | Event::Sent { .. }
            | Event::Note { .. }
    );
    let short = if matches!(event, Event::VoteGranted { .. }) {
        "vote"
    } else if matches!(event, Event::VoteRefused { .. }) {
        "refuses"
    } else if matches!(event, Event::Started { .. }) {
        "starts"
    } else if matches!(event, Event::TransferStarted { .. }) {
        "hands over"
    } else if matches!(event, Event::Role { from, .. } if *from == Role::Leader) {
        "steps down"
    } else {
        return is_told_in_full.then(|| event.to_string());
    };
    Some(short.to_owned())
}
