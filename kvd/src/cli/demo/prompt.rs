//! The prompt, which names the leader and follows it while a line is being typed.

use std::sync::Arc;

use parking_lot::Mutex;

use super::text::{Text, Tone};

const NO_LEADER: &str = "no leader> ";

/// Terms that may pass while one line is typed, and for which the prompt keeps room.
const TERMS_AHEAD: u64 = 3;

/// A leader and its term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Leading {
    pub(super) name: String,
    pub(super) term: u64,
}

/// What the prompt shows. The shell and the watching thread set it; the line editor reads it.
#[derive(Clone, Default)]
pub(super) struct Prompt(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    leader: Option<Leading>,
    /// The term of the last leader.
    term: u64,
}

impl Prompt {
    /// Sets the leader. Returns whether it is another one than before.
    pub(super) fn set(&self, leader: Option<Leading>) -> bool {
        let mut state = self.0.lock();
        let is_new = state.leader != leader;
        state.term = leader.as_ref().map_or(state.term, |leader| leader.term);
        state.leader = leader;
        is_new
    }

    /// Columns that are enough for each of these nodes as the next leader. The line editor measures
    /// the prompt once for each line, so its width must not change with its text.
    pub(super) fn width(&self, nodes: &[String]) -> usize {
        let term = self.0.lock().term + TERMS_AHEAD;
        let widths = nodes.iter().map(|name| with_leader(name, term).len());
        widths.fold(NO_LEADER.len(), usize::max)
    }

    /// The prompt, exactly `width` columns wide.
    pub(super) fn text(&self, width: usize) -> Text {
        let (tone, words) = match &self.0.lock().leader {
            None => (Tone::Bad, NO_LEADER.to_owned()),
            Some(Leading { name, term }) => match with_leader(name, *term) {
                whole if whole.len() <= width => (Tone::Good, whole),
                _ => (Tone::Good, format!("{name}> ")),
            },
        };
        Text::new(tone, format!("{words:width$.width$}"))
    }
}

fn with_leader(name: &str, term: u64) -> String {
    format!("{name} term {term}> ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::demo::text::Medium;

    #[test]
    fn the_prompt_keeps_its_width_whoever_leads_next() {
        let leading = |name: &str, term| {
            let name = name.to_owned();
            Some(Leading { name, term })
        };
        let prompt = Prompt::default();
        prompt.set(leading("n1", 9));
        let width = prompt.width(&["n1".to_owned(), "n10".to_owned()]);
        for (leader, shown) in [
            (leading("n10", 10), "n10 term 10> "),
            (leading("n1", 11), "n1 term 11>  "),
            (None, "no leader>   "),
            (leading("n10", 100), "n10>         "),
        ] {
            assert!(prompt.set(leader));
            assert_eq!(prompt.text(width).render(Medium::File), shown);
        }
    }
}
