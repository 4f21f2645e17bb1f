//! The form of a line of the log: text or JSON, with or without a priority for the journal.

use std::time::SystemTime;

use serde_json::json;
use tracing::Level;

#[derive(Clone, Copy, Debug)]
pub(super) struct Style {
    pub(super) is_json: bool,
    /// The journal reads the log.
    pub(super) has_priorities: bool,
}

impl Style {
    /// A message that does not come from `tracing`. As text it has neither time nor level.
    pub(super) fn message(self, level: Level, message: &str, now: SystemTime) -> Vec<u8> {
        let text = match self.is_json {
            false => message.to_owned(),
            true => json!({
                "timestamp": humantime::format_rfc3339_micros(now).to_string(),
                "level": level.as_str(),
                "fields": { "message": message },
                "target": "kvd",
            })
            .to_string(),
        };
        self.with_priority(level, format!("{text}\n").as_bytes())
    }

    /// Begins each line with the priority of sd-daemon(3), if the journal reads it.
    pub(super) fn with_priority(self, level: Level, lines: &[u8]) -> Vec<u8> {
        if !self.has_priorities {
            return lines.to_vec();
        }
        let priority: &[u8] = match level {
            Level::ERROR => b"<3>",
            Level::WARN => b"<4>",
            Level::INFO => b"<6>",
            _ => b"<7>",
        };
        let lines = lines.split_inclusive(|byte| *byte == b'\n');
        let parts: Vec<&[u8]> = lines.flat_map(|line| [priority, line]).collect();
        parts.concat()
    }
}
