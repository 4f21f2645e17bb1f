//! The revisions that the cluster drops by itself, and the proof that a watcher has missed nothing
//! in them. See `docs/dev/design/035`.
//!
//! If a key was changed in such revisions, its last change there was a put or a deletion. The put
//! is in the state that the oldest kept change has found. The deletion is in the
//! [summary](super::deletions), or in a revision that is not freed yet.

use std::iter::once;

use kvd_api::etcd::{HISTORY_LIMITS, RAISED_AGE_MS};
use kvd_api::history::HistoryLimits;
use kvd_api::span::Span;

use super::deletions::outlasts;
use super::{Dated, History, Item, NotKept, Visits};
use crate::record::Record;
use crate::store::Store;

/// What a dropped revision has left of a change.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub enum Trace<'a> {
    /// The last put of a key among the dropped revisions.
    Put(Item<'a>),
    /// A key may have been deleted at this revision.
    Deletion(u64),
}

/// The newest revision that a cut has dropped, unless a client's compaction has passed it.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct Cut {
    dated: Dated,
    /// The limits of the history would have kept it.
    pub is_for_memory: bool,
}

impl Cut {
    /// When that revision was written.
    pub fn log_time_ms(&self) -> u64 {
        self.dated.log_time_ms
    }
}

impl History {
    /// As [`History::compact`], but quiet watchers can go on.
    pub(crate) fn cut(&mut self, revision: u64, log_time_ms: u64, data_bytes: u64) {
        if let Some(change) = self.changes.get(&(revision - 1)) {
            self.last_cut = Some(Cut {
                dated: change.dated,
                is_for_memory: self.is_within_limits(change.dated, log_time_ms, data_bytes),
            });
        }
        self.drop_before(revision);
    }
}

#[doc(hidden)]
impl Store {
    /// The oldest revision from which on [`Store::visit_cut`] misses no change.
    pub fn oldest_provable(&self) -> u64 {
        let history = self.history.as_ref();
        history.map_or(self.revision + 1, |history| history.deletions.floor)
    }

    /// Visits the traces of the revisions before [`Store::oldest_change`] in a span. A key of the span
    /// was not changed in those revisions after its newest trace.
    ///
    /// # Errors
    /// The store has no history.
    pub fn visit_cut<'a>(
        &'a self,
        span: &'a Span,
    ) -> Result<Visits<'a, Option<Trace<'a>>>, NotKept> {
        let history = self.history.as_ref().ok_or(self.changes_not_kept())?;
        let items = self.visit_items(span, history.first - 1)?;
        let puts = items.map(|item| item.map(Trace::Put));
        let oldest = history.changes.first();
        let has_unfreed = oldest.is_some_and(|(revision, _)| *revision < history.first);
        let unfreed = has_unfreed
            .then(|| history.past_in(span))
            .into_iter()
            .flatten();
        let unfreed = unfreed.map(|(key, ended)| {
            let is_deletion =
                *ended < history.first && !outlasts(key, *ended, &history.past, &self.data);
            is_deletion.then_some(Trace::Deletion(*ended))
        });
        // The summary may have merged a key that has stayed with neighbours that come and go.
        let is_old = |record: &Record| record.mod_revision() < history.first;
        let has_stayed =
            matches!(span, Span::Key(key) if self.data.get(&key[..]).is_some_and(is_old));
        let summary = history.deletions.newest_in(span).filter(|_| !has_stayed);
        Ok(Box::new(
            once(summary.map(Trace::Deletion))
                .chain(unfreed)
                .chain(puts),
        ))
    }

    /// The cut with which the history begins. A state that was read from a snapshot knows of none.
    pub fn last_cut(&self) -> Option<Cut> {
        let history = self.history.as_ref()?;
        history
            .last_cut
            .filter(|_| history.deletions.floor < history.first)
    }

    /// Whether the limits of the history would still keep a revision that was cut for memory.
    pub fn has_cut_within_limits(&self, log_time_ms: u64) -> bool {
        let (Some(history), Some(cut)) = (&self.history, self.last_cut()) else {
            return false;
        };
        cut.is_for_memory && history.is_within_limits(cut.dated, log_time_ms, self.data_bytes)
    }

    /// Whether somebody has set the limits of the history, or has compacted it.
    pub fn is_history_managed(&self) -> bool {
        self.has_administered_history() || self.etcd().is_some_and(|it| it.compacted().is_some())
    }

    /// The same without the compactions through etcd's API.
    pub fn has_administered_history(&self) -> bool {
        let limits = self.history_limits();
        let is_unasked =
            limits.is_default() || limits == HISTORY_LIMITS || limits.max_age_ms == RAISED_AGE_MS;
        self.version_9.is_some_and(|it| it.is_history_managed) || !is_unasked
    }

    /// Gives the history the default age of command version 10, unless somebody has decided about it.
    pub(crate) fn lengthen_default_history(&mut self) {
        let is_due = self.has_begun_version_10() && !self.has_administered_history();
        if let Some(history) = self
            .history
            .as_mut()
            .filter(|it| is_due && it.limits.is_default())
        {
            history.limits = HistoryLimits::WEEK;
        }
    }

    /// Whether the state of a revision may be read. That includes the state which the oldest change has
    /// found, unless a client has compacted it.
    pub fn has_state_of(&self, revision: u64) -> bool {
        let is_cut = self.oldest_provable() < self.oldest_change();
        let oldest = if is_cut {
            self.oldest_change() - 1
        } else {
            self.oldest_revision()
        };
        (oldest..=self.revision).contains(&revision)
    }
}
