//! The order in which the hub makes long proofs.
//!
//! The oldest span goes first, so that no watcher waits for ever. After it the smallest spans get as many
//! steps as it took, so that they do not wait for all the large ones.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use kvd_api::span::Span;

use super::WatcherId;

/// The watchers that wait for a proof.
#[derive(Default)]
pub(super) struct Unproven {
    by_span: HashMap<Span, Waiting>,
    by_age: BTreeMap<u64, Span>,
    /// The steps and the number of each span.
    by_steps: BTreeSet<(usize, u64)>,
    last_number: u64,
    /// The steps that small spans may take before the oldest one goes again.
    spare_steps: usize,
}

/// The watchers of one span.
struct Waiting {
    /// Its key in `by_age`.
    number: u64,
    steps: usize,
    /// Each with its next revision.
    watchers: BTreeMap<WatcherId, u64>,
}

impl Unproven {
    /// `steps`: an estimate for the proof.
    pub(super) fn push(&mut self, id: WatcherId, span: &Span, next: u64, steps: usize) {
        let waiting = self.by_span.entry(span.clone()).or_insert_with(|| {
            self.last_number += 1;
            self.by_age.insert(self.last_number, span.clone());
            self.by_steps.insert((steps, self.last_number));
            Waiting {
                number: self.last_number,
                steps,
                watchers: BTreeMap::new(),
            }
        });
        waiting.watchers.insert(id, next);
    }

    /// The next span, with all its watchers.
    pub(super) fn pop(&mut self) -> Option<(Span, BTreeMap<WatcherId, u64>)> {
        let (steps, smallest) = *self.by_steps.first()?;
        let span = if steps <= self.spare_steps {
            self.spare_steps -= steps;
            self.by_age[&smallest].clone()
        } else {
            let (_, oldest) = self.by_age.first_key_value()?;
            self.spare_steps = self.by_span[oldest].steps;
            oldest.clone()
        };
        let watchers = self.take(&span)?.watchers;
        Some((span, watchers))
    }

    /// A span goes with its last watcher, because nobody is charged with it any more.
    pub(super) fn remove(&mut self, id: WatcherId, span: &Span) {
        if let Some(waiting) = self.by_span.get_mut(span) {
            waiting.watchers.remove(&id);
            if waiting.watchers.is_empty() {
                self.take(span);
            }
        }
    }

    fn take(&mut self, span: &Span) -> Option<Waiting> {
        let waiting = self.by_span.remove(span)?;
        self.by_age.remove(&waiting.number);
        self.by_steps.remove(&(waiting.steps, waiting.number));
        Some(waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_and_smallest_spans_share_the_steps() {
        let mut unproven = Unproven::default();
        for (id, steps) in (0..).zip([10, 10, 10, 4, 4, 4, 4]) {
            unproven.push(id, &Span::From(id.to_string().into()), 1, steps);
        }
        let popped = std::iter::from_fn(|| unproven.pop());
        let ids = popped.flat_map(|(_, watchers)| watchers.into_keys());
        assert_eq!(ids.collect::<Vec<_>>(), [0, 3, 4, 1, 5, 6, 2]);
    }
}
