//! Tells a node that waits for changes from a dead one. This is pure code: time is an argument.
//!
//! Both are silent. So the engine asks a silent node for the members, which every release answers
//! from memory, and leaves it if no answer comes.

use std::time::Duration;

use tokio::time::Instant;

/// After this silence the node is asked for a sign of life.
const QUIET: Duration = Duration::from_millis(800);

/// The time for the answer. With [`QUIET`] it leaves 400 ms of two seconds to find another node.
const PATIENCE_MIN: Duration = Duration::from_millis(800);

/// The most time for the answer, on the slowest link.
const PATIENCE_MAX: Duration = Duration::from_secs(30);

/// The signs of life of the connected node.
#[derive(Debug)]
pub(super) struct Pulse {
    patience: Duration,
    /// When the node was asked, if it has said nothing since.
    asked: Option<Instant>,
    /// The node has said something after its greeting.
    has_answered: bool,
}

impl Pulse {
    pub(super) fn new() -> Pulse {
        Pulse {
            patience: PATIENCE_MIN,
            asked: None,
            has_answered: false,
        }
    }

    /// When to ask the node, or to leave it if it [was asked](Pulse::asked).
    pub(super) fn due(&self, last_heard: Instant) -> Instant {
        match self.asked {
            Some(asked) => asked + self.patience,
            None => last_heard + QUIET,
        }
    }

    /// When the node was asked, if it has said nothing since.
    pub(super) fn asked(&self) -> Option<Instant> {
        self.asked
    }

    pub(super) fn note_question(&mut self, now: Instant) {
        self.asked = Some(now);
    }

    pub(super) fn note_answer(&mut self, now: Instant) {
        self.has_answered = true;
        if self.asked.take().is_some_and(|it| now < it + PATIENCE_MIN) {
            self.patience = PATIENCE_MIN;
        }
    }

    /// The node is left for its silence. If it has only just greeted, it is more likely slow than
    /// dead: a large answer on a slow link must get through in the end.
    pub(super) fn note_silence(&mut self) {
        if !self.has_answered {
            self.patience = (self.patience * 2).min(PATIENCE_MAX);
        }
    }

    pub(super) fn note_new_link(&mut self) {
        self.asked = None;
        self.has_answered = false;
    }
}
