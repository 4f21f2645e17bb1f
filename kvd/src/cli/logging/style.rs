//! The form of a line of the log: text or JSON, with or without a priority for the journal.

use std::time::SystemTime;

use serde_json::{Value, json};
use tracing::Level;

#[derive(Clone, Copy, Debug)]
pub(super) struct Style {
    pub(super) is_json: bool,
    /// JSON also has the time and the message where the readers of etcd's log look for them.
    pub(super) has_etcd_keys: bool,
    /// The journal reads the log.
    pub(super) has_priorities: bool,
}

impl Style {
    /// A message that does not come from `tracing`. As text it has neither time nor level.
    pub(super) fn message(self, level: Level, message: &str, now: SystemTime) -> Vec<u8> {
        let text = if !self.is_json {
            message.to_owned()
        } else {
            json!({
                "timestamp": humantime::format_rfc3339_micros(now).to_string(),
                "level": level.as_str(),
                "fields": { "message": message },
                "target": "kvd",
            })
            .to_string()
        };
        self.finish(level, format!("{text}\n").as_bytes())
    }

    /// Adds what this style has beyond the formats of `tracing`.
    pub(super) fn finish(self, level: Level, lines: &[u8]) -> Vec<u8> {
        let extended = self.has_etcd_keys.then(|| with_etcd_keys(lines)).flatten();
        self.with_priority(level, extended.as_deref().unwrap_or(lines))
    }

    /// Begins each line with the priority of sd-daemon(3), if the journal reads it.
    fn with_priority(self, level: Level, lines: &[u8]) -> Vec<u8> {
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

/// `None` unless the line is an object of JSON.
fn with_etcd_keys(line: &[u8]) -> Option<Vec<u8>> {
    let object: Value = serde_json::from_slice(line).ok()?;
    let message = object["fields"]["message"].as_str().unwrap_or_default();
    let keys = format!(r#","ts":{},"msg":{}"#, object["timestamp"], json!(message));
    Some([line.strip_suffix(b"}\n")?, keys.as_bytes(), b"}\n"].concat())
}
