//! Finds the newest changes of a key, although the store reads changes only forwards.
//!
//! The search asks for the changes of a span that ends at the newest revision of interest. If the
//! answer is cut before that end, it halves the span. Otherwise it has these changes, and goes on
//! before them with twice the span. So a key with a million changes costs a few dozen answers.

use kvd_api::history::{Changes, KeyChange};

/// The most answers for one page.
const QUESTIONS_MAX: usize = 64;

/// A page ends when its keys and values have this size.
const PAGE_BYTES: usize = 1 << 20;

/// The search for one page.
#[derive(Debug)]
pub(super) struct Search {
    /// The newest first.
    found: Vec<KeyChange>,
    bytes: usize,
    limit: usize,
    /// Revisions `oldest..end` are left to search. No history begins at 0, so the first question is
    /// refused with the true beginning.
    oldest: u64,
    end: u64,
    span: u64,
    questions: usize,
}

impl Search {
    pub(super) fn new(newest: u64, limit: usize) -> Search {
        Search {
            found: Vec::new(),
            bytes: 0,
            limit,
            oldest: 0,
            end: newest + 1,
            span: u64::MAX,
            questions: 0,
        }
    }

    /// From which revision on changes are wanted. `None` when the page is complete.
    pub(super) fn question(&mut self) -> Option<u64> {
        self.questions += 1;
        let is_over = self.is_full() || self.rest().is_none() || self.questions > QUESTIONS_MAX;
        (!is_over).then(|| self.end.saturating_sub(self.span).max(self.oldest))
    }

    /// Changes before this revision are not kept.
    pub(super) fn note_oldest(&mut self, oldest: u64) {
        self.oldest = oldest;
    }

    /// Takes the answer to the question `from`.
    pub(super) fn take(&mut self, from: u64, answer: Changes) {
        let (end, span) = (self.end, self.end - from);
        if answer.next.revision < end {
            self.span = span.div_ceil(2);
            return;
        }
        let newest_first = answer.changes.into_iter().rev();
        for change in newest_first.filter(|change| change.revision < end) {
            if self.is_full() {
                return;
            }
            self.end = change.revision;
            self.bytes += change.key.len() + change.now.as_ref().map_or(0, |it| it.value.len());
            self.found.push(change);
        }
        (self.end, self.span) = (from, span.saturating_mul(2));
    }

    /// Takes the only change, which is older than the history.
    pub(super) fn end_with(&mut self, change: KeyChange) {
        self.found.push(change);
        self.end = self.oldest;
    }

    fn is_full(&self) -> bool {
        self.found.len() >= self.limit || self.bytes >= PAGE_BYTES
    }

    pub(super) fn found(&self) -> &[KeyChange] {
        &self.found
    }

    pub(super) fn oldest(&self) -> u64 {
        self.oldest
    }

    /// The newest revision that was not searched, if there is one.
    pub(super) fn rest(&self) -> Option<u64> {
        (self.end > self.oldest).then(|| self.end - 1)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use kvd_api::history::Position;
    use proptest::prelude::*;

    use super::*;

    const NEWEST: u64 = 1_000_000;

    /// The answer of a store in which these revisions changed the key.
    fn answer(changed: &BTreeSet<u64>, from: u64, room: usize) -> Changes {
        let mut later = changed.range(from..).copied();
        let change = |revision| KeyChange {
            revision,
            key: "k".into(),
            now: None,
            previous: None,
        };
        Changes {
            changes: later.by_ref().take(room).map(change).collect(),
            next: Position::at(later.next().unwrap_or(NEWEST + 1)),
            revision: NEWEST,
        }
    }

    fn page(changed: &BTreeSet<u64>, newest: u64, limit: usize, room: usize) -> Search {
        let mut search = Search::new(newest, limit);
        while let Some(from) = search.question() {
            match from {
                0..5 => search.note_oldest(5),
                _ => search.take(from, answer(changed, from, room)),
            }
        }
        search
    }

    #[test]
    fn first_page_of_a_busy_key_is_full_even_long_after_its_last_change() {
        for last in [NEWEST, 300_000, 20_001] {
            let search = page(&(1..=last).collect(), NEWEST, 100, 1_024);
            let found = search.found().iter().map(|change| change.revision);
            assert!(found.eq((last - 99..=last).rev()), "{last}");
        }
    }

    proptest! {
        #[test]
        fn pages_have_every_kept_change_once_and_the_newest_first(
            changed in prop::collection::btree_set(prop_oneof![1..60_u64, 1..=NEWEST], 0..60),
            limit in 1..30_usize,
            room in 1..30_usize,
        ) {
            let (mut found, mut rest) = (Vec::new(), Some(NEWEST));
            while let Some(newest) = rest {
                let search = page(&changed, newest, limit, room);
                prop_assert!(search.found().len() <= limit && search.rest() < rest);
                found.extend(search.found().iter().map(|change| change.revision));
                rest = search.rest();
            }
            prop_assert_eq!(found, changed.range(5..).rev().copied().collect::<Vec<_>>());
        }
    }
}
