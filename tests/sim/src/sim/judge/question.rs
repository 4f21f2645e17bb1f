//! Asks the nodes as `kvctl why leader` does, and compares the answer with the truth.

use std::fmt::Write as _;

use kvd_timeline::{Accuracy, Cause, Change, Event, NodeRecords, Presence, Record, Story, Window};

use super::score::Score;
use super::truth::Office;
use super::{EPOCH_US, Trial};
use crate::sim::{Place, Us, node};

/// Records that are read from before an incident. kvctl reads ten minutes of them.
const CONTEXT_US: Us = 35_000_000;

/// By how much a stated outage may be off: two heartbeats, and records of commits that come a tenth
/// of a second late.
const TOLERANCE_US: Us = 180_000;

/// Clocks that differ more are corrected.
const CORRECTED_US: Us = 1_000_000;

/// When the nodes are asked, and which records they have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Question {
    /// While the faults last, so that some nodes do not answer.
    Meanwhile,
    /// When all nodes are back.
    Afterwards,
    /// Afterwards, with only the records that release 0.1 writes.
    OldRelease,
    /// Afterwards, with no record from before the incident.
    RecordsRemoved,
}

impl Trial {
    /// Asks about the changes since `began`.
    pub(super) fn ask(&self, began: Us, question: Question, score: &mut Score) {
        let story = self.story(began, question);
        let changes = story.changes();
        let offices = &self.truth.offices;
        for ((old_term, old), (term, new)) in offices.iter().zip(offices.iter().skip(1)) {
            if new.elected <= began {
                continue;
            }
            let is_it = |it: &&Change| it.new.as_ref().is_some_and(|new| new.1 == *term);
            let Some(change) = changes.iter().find(is_it) else {
                score.unknown += 1;
                continue;
            };
            // Nobody who answers may know of a short reign in between.
            let told = change.old.as_ref().map_or(old_term, |(_, term)| term);
            let old = offices.get(told).unwrap_or(old);
            let at_work = self.truth.at_work(old, new.elected);
            let tell = || self.describe(&story, change, old, new, &at_work);
            score.add_causes(&change.causes, &at_work, tell);
            // A candidate that was paused can count its votes after the next term has a leader.
            let outage_us = new.elected.saturating_sub(old.served);
            score.add_outage(self.is_outage_right(change, outage_us), tell);
        }
    }

    fn story(&self, began: Us, question: Question) -> Story {
        let is_old = question == Question::OldRelease;
        let from = if question == Question::RecordsRemoved {
            began
        } else {
            began.saturating_sub(CONTEXT_US)
        };
        let mut nodes = Vec::new();
        // Any clock may be the one that the others are corrected to, so the window is wide.
        let mut window = Window::since(0, (EPOCH_US + self.world.now()).cast_signed());
        for place in 0..self.world.nodes() {
            let name = node::name(place);
            if !self.world.is_awake(place) || self.truth.is_hidden(place, self.world.now()) {
                nodes.push(NodeRecords::missing(&name, "no answer"));
                window = window.with(&name, Presence::Silent);
                continue;
            }
            let led = self.world.led_term(place);
            window = window.with(&name, led.map_or(Presence::Runs, Presence::Leads));
            nodes.push(self.read(place, from, is_old));
        }
        Story::merge(nodes).within(&window)
    }

    fn read(&self, place: Place, from: Us, is_old: bool) -> NodeRecords {
        let records = self.world.recorded(place).iter();
        let records = records
            .filter(|record| record.t >= self.clocks_us[place] + from)
            .cloned();
        NodeRecords {
            node: node::name(place),
            records: if is_old {
                records.filter_map(as_of_older_release).collect()
            } else {
                records.collect()
            },
            gaps: Vec::new(),
        }
    }

    /// Whether the stated outage fits the true one; `None` if none is stated.
    fn is_outage_right(&self, change: &Change, true_us: Us) -> Option<bool> {
        let outage = change.outage?;
        let stated_us = (outage.to_us - outage.from_us).unsigned_abs();
        let clocks = self.clocks_us.iter().map(|clock| clock.abs_diff(EPOCH_US));
        let skew_us = clocks.filter(|us| *us < CORRECTED_US).max().unwrap_or(0);
        let tolerance_us = TOLERANCE_US + skew_us;
        Some(match change.accuracy {
            Accuracy::AtLeast => stated_us <= true_us + tolerance_us,
            Accuracy::AtMost => true_us <= stated_us + tolerance_us,
            _ => stated_us.abs_diff(true_us) <= tolerance_us,
        })
    }

    /// A wrong answer with the truth and the records around it.
    fn describe(
        &self,
        story: &Story,
        change: &Change,
        old: &Office,
        new: &Office,
        at_work: &[Cause],
    ) -> String {
        let (served, elected) = (old.served / 1_000, new.elected / 1_000);
        let clocks = self
            .clocks_us
            .iter()
            .map(|it| (it.cast_signed() - EPOCH_US.cast_signed()) / 1_000);
        let mut text = format!(
            "seed {}: {}\nat work: {at_work:?}; no leader from {served} to {elected} ms; clocks {:?}\n",
            self.seed,
            change.explanation.text,
            clocks.collect::<Vec<i64>>(),
        );
        for entry in story
            .entries
            .iter()
            .filter(|it| !it.record.event.is_routine())
        {
            let ms = (entry.record.t - self.clocks_us[entry.lane]) / 1_000;
            if (served.saturating_sub(1_000)..elected + 2_000).contains(&ms) {
                let (node, event) = (&entry.record.node, &entry.record.event);
                writeln!(text, "  {ms} {node} {event}").expect("a string takes any text");
            }
        }
        text
    }
}

/// What release 0.1 would have recorded instead.
fn as_of_older_release(mut record: Record) -> Option<Record> {
    if let Event::Unfit { .. } = record.event {
        let text = "is not fit to lead, another should".to_owned();
        record.event = Event::Note { text };
    }
    let is_new = matches!(
        record.event,
        Event::Paused { .. }
            | Event::LeaderUnheard { .. }
            | Event::MajorityUnheard { .. }
            | Event::MajorityHeard
            | Event::PeerStopped { .. }
            | Event::Alive { .. }
    );
    (!is_new).then_some(record)
}
