//! Arranges what is known of the cluster as lines for a terminal of any size.

use std::collections::VecDeque;

use indicatif::BinaryBytes;
use kvd_api::health::State;
use kvd_client::client::NodeReport;

use super::super::records::entry_fields;
use super::look::Look;
use super::rate::milliseconds;
use crate::command::table::table;
use crate::escape::escape;

/// Events that are kept for high terminals.
const EVENTS_MAX: usize = 200;

/// Meaning of a line, which selects its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tone {
    Plain,
    Head,
    Good,
    Warning,
    Bad,
}

/// A line that fits the terminal and has no control characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) text: String,
    pub(super) tone: Tone,
}

/// The latest look, and the events of all looks.
pub(super) struct Picture {
    look: Look,
    events: VecDeque<[String; 3]>,
}

const COLUMNS: [&str; 9] = [
    "NODE",
    "STATE",
    "TERM",
    "COMMIT",
    "BEHIND",
    "SYNC MS",
    "DISK FREE",
    "LOG",
    "STORAGE",
];

impl Picture {
    pub(super) fn of(look: Look) -> Picture {
        let events = VecDeque::new();
        let mut picture = Picture { look, events };
        picture.keep_events();
        picture
    }

    pub(super) fn update(&mut self, look: Look) {
        self.look = look;
        self.keep_events();
    }

    fn keep_events(&mut self) {
        self.events
            .extend(self.look.events.iter().map(entry_fields));
        let surplus = self.events.len().saturating_sub(EVENTS_MAX);
        self.events.drain(..surplus);
    }

    /// At most `height` lines, none longer than `width`. The events get what is left of the height.
    pub(super) fn lines(&self, width: usize, height: usize) -> Vec<Line> {
        let mut page = Page {
            width,
            lines: Vec::new(),
        };
        self.draw_head(&mut page);
        self.draw_nodes(&mut page);
        for warning in self.look.status.warnings().iter().chain(&self.look.notes) {
            page.wrap(Tone::Warning, &format!("! {warning}"));
        }
        page.put(Tone::Plain, "");
        page.put(Tone::Head, "EVENTS                 q: quit");
        let room = height.saturating_sub(page.lines.len());
        let first = self.events.len().saturating_sub(room);
        for [time, node, event] in self.events.range(first..) {
            // The date is known.
            let time = time.get(11..23).unwrap_or(time);
            page.put(Tone::Plain, &format!("{time}  {node}  {event}"));
        }
        page.lines.truncate(height);
        page.lines
    }

    fn draw_head(&self, page: &mut Page) {
        let status = &self.look.status;
        let (_, name) = status.cluster();
        let tone = match status.health.state {
            State::Healthy => Tone::Good,
            State::Degraded => Tone::Warning,
            State::Unavailable => Tone::Bad,
        };
        page.wrap(tone, &format!("cluster {name}  {}", status.health));
        let writes = self.look.writes.map(|writes| {
            let [rate, total, queue, log, quorum, apply, slowest] = writes.fields();
            match writes.slowest_us {
                0 => "no writes".to_owned(),
                _ => format!(
                    "{rate} writes/s, {total} ms each: queue {queue}, log {log}, quorum {quorum}, apply {apply}; at most {slowest}"
                ),
            }
        });
        page.wrap(Tone::Plain, &writes.unwrap_or_default());
        page.put(Tone::Plain, "");
    }

    fn draw_nodes(&self, page: &mut Page) {
        let nodes = &self.look.status.cluster_status.nodes;
        let rows: Vec<_> = nodes.iter().map(|node| row(node, &self.look)).collect();
        for (at, line) in table(&COLUMNS, &rows).lines().enumerate() {
            let tone = match at.checked_sub(1).map(|at| &nodes[at].status) {
                None => Tone::Head,
                Some(Ok(_)) => Tone::Plain,
                Some(Err(_)) => Tone::Bad,
            };
            page.put(tone, line);
        }
    }
}

/// A node in the table.
fn row(node: &NodeReport, look: &Look) -> Vec<String> {
    let name = node.name.clone().unwrap_or_else(|| node.address.clone());
    let status = match &node.status {
        Ok(status) => status,
        Err(found) => {
            let mut row = vec![name, found.to_string()];
            row.resize(COLUMNS.len(), String::new());
            return row;
        }
    };
    let behind = look.leader.as_ref().and_then(|leader| {
        let matched = if leader.name == status.name {
            leader.last_index
        } else {
            *leader.match_index.get(&status.name)?
        };
        Some(leader.last_index.saturating_sub(matched))
    });
    let storage = &status.storage;
    vec![
        name,
        look.status.state_word(status).to_owned(),
        status.term.to_string(),
        status.commit_index.to_string(),
        behind.map_or_else(|| "-".to_owned(), |entries| entries.to_string()),
        milliseconds(storage.sync_p99_us),
        BinaryBytes(storage.disk_free_bytes).to_string(),
        BinaryBytes(storage.log_bytes).to_string(),
        look.status.storage_word(status).to_owned(),
    ]
}

struct Page {
    width: usize,
    lines: Vec<Line>,
}

impl Page {
    /// Adds a line, cut to the width.
    fn put(&mut self, tone: Tone, text: &str) {
        let text = escape(text.as_bytes()).chars().take(self.width).collect();
        self.lines.push(Line { text, tone });
    }

    /// Adds a text in as many lines as it needs.
    fn wrap(&mut self, tone: Tone, text: &str) {
        let mut line = String::new();
        for word in text.split(' ') {
            let is_full = line.chars().count() + 1 + word.chars().count() > self.width;
            if is_full && !line.trim().is_empty() {
                self.put(tone, &line);
                line = " ".to_owned();
            }
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
        self.put(tone, &line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_fit_the_width_and_cannot_control_the_terminal() {
        let mut page = Page {
            width: 12,
            lines: Vec::new(),
        };
        page.put(Tone::Plain, "a\u{1b}[2J and more than fits");
        page.wrap(
            Tone::Warning,
            "! n1: start it and look at averylongaddress:7400",
        );
        let texts: Vec<&str> = page.lines.iter().map(|line| &line.text[..]).collect();
        let expected = [
            "a\\x1b[2J and",
            "! n1: start",
            "  it and",
            "  look at",
            "  averylonga",
        ];
        assert_eq!(texts, expected);
    }
}
