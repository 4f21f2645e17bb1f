//! The last events before a failure, one in a line.

use kvd_timeline::{Event, Record, Role};

use super::finding::Execution;
use super::journal::Journal;
use super::values::cut;
use crate::sim::{Timeline, Us};

/// The last events of the cluster that are shown.
const EVENTS_MAX: usize = 8;
/// The last commands that are shown.
const COMMANDS_MAX: usize = 6;
/// Characters of an event.
const CHARS_MAX: usize = 100;

/// Faults, starts and elections, with their times.
pub(super) fn events(timeline: &Timeline, faults: Vec<(u64, String)>) -> Vec<(Us, String)> {
    let faults = faults.into_iter().map(|(ms, text)| (ms * 1_000, text));
    let of_nodes = timeline.of_nodes();
    let of_nodes = of_nodes.filter_map(|record| Some((record.t, described(record)?)));
    let mut events: Vec<(Us, String)> = faults.chain(of_nodes).collect();
    events.sort_by_key(|(at, _)| *at);
    events
}

fn described(record: &Record) -> Option<String> {
    let what = match &record.event {
        Event::Role {
            to: Role::Leader, ..
        } => "becomes the leader",
        Event::SnapshotInstalled { .. } => "installs a snapshot",
        Event::Note { text } if text.starts_with("starts") => "starts",
        Event::Note { text } if text == "killed" => "is killed",
        Event::Note { text } if text == "power cut" => "loses power",
        _ => return None,
    };
    Some(format!("{} {what}", record.node))
}

/// The last events until `end`, and the commands up to the one with this index.
pub(super) fn draw(events: &[(Us, String)], journal: &Journal, end: Us, index: u64) -> String {
    let events = events.iter().rev().filter(|(at, _)| *at <= end);
    let commands = journal.firsts.range(..=index).rev().take(COMMANDS_MAX);
    let commands = commands.map(|(_, first)| (first.execution.at, applied(&first.execution)));
    let mut lines: Vec<(Us, String)> = commands.chain(events.take(EVENTS_MAX).cloned()).collect();
    lines.reverse();
    lines.sort_by_key(|(at, _)| *at);
    let line = |(at, text)| format!("  {:6.3} s  {}\n", at as f64 / 1e6, cut(text, CHARS_MAX));
    lines.into_iter().map(line).collect()
}

fn applied(execution: &Execution) -> String {
    let Execution {
        index,
        command,
        result,
        ..
    } = execution;
    format!("command {index}: {command} -> {result}")
}
