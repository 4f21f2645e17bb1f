//! The list of events on the live page.

use std::collections::HashMap;
use std::mem::discriminant;

use kvd_timeline::Story;
use serde_json::{Value, json};

use crate::node::http::page::event_json;
use crate::node::observe::recent::repeats;

/// The most events in the list.
const EVENTS_MAX: usize = 100;

/// The latest events of all nodes, however old they are, the newest first. Repetitions share a
/// line, or the syncs of a slow disk would push out the election that they caused.
pub(super) fn latest_events(story: &Story) -> Vec<Value> {
    let mut lines: Vec<Value> = Vec::new();
    let mut line_of: HashMap<_, usize> = HashMap::new();
    let entries = story.entries.iter().rev();
    for entry in entries.filter(|entry| !entry.record.event.is_routine()) {
        let kind = (entry.lane, discriminant(&entry.record.event));
        if let Some(line) = line_of.get(&kind) {
            lines[*line]["since_us"] = json!(entry.at_us);
            continue;
        }
        if lines.len() == EVENTS_MAX {
            break;
        }
        if repeats(&entry.record.event) {
            line_of.insert(kind, lines.len());
        } else {
            line_of.clear();
        }
        let mut line = event_json(&entry.record);
        line["at_us"] = json!(entry.at_us);
        lines.push(line);
    }
    lines
}

#[cfg(test)]
mod tests {
    use kvd_timeline::{Event, Record};

    use super::*;

    #[test]
    fn repetitions_share_a_line_until_something_else_happens() {
        let record = |t: u64| Record {
            n: t,
            t,
            node: "n1".into(),
            boot: 1,
            event: match t {
                2 => Event::Stopping,
                _ => Event::SlowSync { ms: t },
            },
        };
        let lines = latest_events(&Story::in_order((1..=500).map(record).collect()));
        let shown = lines.iter().map(|it| json!([it["text"], it["since_us"]]));
        let expected = json!([
            ["sync took 500 ms", 3],
            ["stops", null],
            ["sync took 1 ms", null]
        ]);
        assert_eq!(shown.collect::<Value>(), expected);
    }
}
