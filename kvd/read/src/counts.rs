//! Counts the keys of a span at a revision, and remembers the counts that took long.
//!
//! Each page of a list has the number of all keys that are left, at the revision of the first page.
//! That costs a step for each change since. But it is also the count of the page before, less the
//! keys of that page.

use std::collections::VecDeque;

use kvd_api::span::Span;
use kvd_store::history::NotKept;
use kvd_store::store::Store;
use parking_lot::Mutex;

use crate::{Pace, to_remember};

/// The lists whose last count is remembered.
const LISTS_MAX: usize = 64;

/// A count of fewer steps is not worth remembering.
const STEPS_MIN: usize = 256;

/// The last counts of some lists, the oldest first.
#[derive(Debug, Default)]
pub struct Counts(Mutex<VecDeque<Counted>>);

#[derive(Debug)]
struct Counted {
    span: Span,
    revision: u64,
    count: u64,
}

impl Counts {
    pub(crate) async fn count(
        &self,
        store: &Store,
        span: &Span,
        revision: u64,
        pace: &mut impl Pace,
    ) -> Result<u64, NotKept> {
        let Some(before) = self.take_page_before(span, revision) else {
            let (count, steps) = walk(store, span, revision, pace).await?;
            if steps >= STEPS_MIN {
                self.remember(span, revision, count);
            }
            return Ok(count);
        };
        let (start, end) = (before.span.start().clone(), span.start().clone());
        let (passed, _) = walk(store, &Span::Between { start, end }, revision, pace).await?;
        let count = before.count.saturating_sub(passed);
        self.remember(span, revision, count);
        Ok(count)
    }

    fn take_page_before(&self, span: &Span, revision: u64) -> Option<Counted> {
        let mut lists = self.0.lock();
        let found = lists.iter().rposition(|it| {
            it.revision == revision && it.span.end() == span.end() && it.span.contains(span.start())
        });
        lists.remove(found?)
    }

    fn remember(&self, span: &Span, revision: u64, count: u64) {
        let Some(span) = to_remember(span) else {
            return;
        };
        let mut lists = self.0.lock();
        if lists.len() == LISTS_MAX {
            lists.pop_front();
        }
        lists.push_back(Counted {
            span,
            revision,
            count,
        });
    }
}

/// Returns the count, and the steps that it took.
async fn walk(
    store: &Store,
    span: &Span,
    revision: u64,
    pace: &mut impl Pace,
) -> Result<(u64, usize), NotKept> {
    let (mut count, mut steps) = (0_u64, 0);
    for step in store.visit_count(span, revision)? {
        count = count.wrapping_add_signed(step);
        steps += 1;
        pace.step().await;
    }
    Ok((count, steps))
}
