//! Writes the answers of a watch as server-sent events.
//!
//! A revision may be spread over many answers. Its event is sent piece by piece, and its id comes
//! last: a client that loses the connection before that gets the whole revision again.

use kvd_api::history::Changes;
use kvd_api::protocol::Refusal;
use kvd_client::text::json;

use crate::node::http::authors::Authors;

/// A comment, which shows proxies and clients that the connection lives.
pub(super) const KEEP_ALIVE: &str = ":\n\n";

/// Milliseconds until an `EventSource` connects again after passing trouble.
const RETRY_MS: u32 = 1_000;
/// The same after lost history, where only its program can help.
const RETRY_GONE_MS: u32 = 30_000;

/// The state of one stream.
pub(super) struct Events {
    shows_previous: bool,
    /// The client accepts `text/event-stream`. Other readers get no events without changes, because
    /// they may take every line of data for a list of changes.
    pub(super) is_event_source: bool,
    /// The revision whose event has begun and not ended.
    open: Option<u64>,
    /// The last id that was sent.
    id: Option<u64>,
}

impl Events {
    pub(super) fn new(shows_previous: bool, is_event_source: bool) -> Events {
        Events {
            shows_previous,
            is_event_source,
            open: None,
            id: None,
        }
    }

    /// The text for an answer of the node.
    pub(super) fn take(&mut self, answer: &Changes, authors: &Authors) -> String {
        let mut text = String::new();
        for change in &answer.changes {
            self.close_before(change.revision, &mut text);
            text += if self.open.is_some() { "," } else { "data: [" };
            text += &json::text(&authors.change_json(change, self.shows_previous));
            self.open = Some(change.revision);
        }
        self.close_before(answer.next.revision, &mut text);
        if !text.is_empty() || self.open.is_some() {
            return text;
        }
        let done = answer.next.revision.saturating_sub(1);
        if !self.is_event_source || self.id.replace(done) == Some(done) {
            return KEEP_ALIVE.to_owned();
        }
        // Some clients ignore the id of an event without data.
        format!("event: position\ndata: {done}\nid: {done}\n\n")
    }

    fn close_before(&mut self, revision: u64, text: &mut String) {
        if let Some(complete) = self.open.take_if(|open| *open < revision) {
            *text += &format!("]\nid: {complete}\n\n");
            self.id = Some(complete);
        }
    }

    /// The last text of a stream that the node has refused.
    pub(super) fn refuse(&self, refusal: &Refusal) -> String {
        let why = refusal.to_string();
        let is_gone = matches!(refusal, Refusal::NoSuchRevision { .. });
        if is_gone && self.is_event_source && self.open.is_none() {
            return Events::gone(&why);
        }
        self.end(&why)
    }

    /// The event for an `EventSource` whose position is not in the history.
    pub(super) fn gone(why: &str) -> String {
        format!("event: gone\ndata: {why}\nretry: {RETRY_GONE_MS}\n\n")
    }

    /// Returns the `end` event, or nothing while a revision is half sent: the empty line of `end`
    /// would make the client accept that half as a whole event.
    pub(super) fn end(&self, why: &str) -> String {
        if self.open.is_some() {
            return String::new();
        }
        let why = why.trim_end().replace(['\n', '\r'], " ");
        if self.is_event_source {
            format!("event: end\ndata: {why}\nretry: {RETRY_MS}\n\n")
        } else {
            format!("event: end\ndata: {why}\n\n")
        }
    }
}
