//! Proves that a watcher has missed nothing in the revisions that the cluster has dropped by itself.
//! See `docs/dev/design/035`.
//!
//! A proof finds the newest change that those revisions have made in a span. That does not depend on
//! where a watcher begins, so all watchers of the span share it until the next cut.

use std::collections::VecDeque;

use bytes::Bytes;
use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::history::{Event, Item, NotKept, Trace, Visits};

use crate::{Pace, first_change, to_remember};

/// The spans whose last proof is remembered.
const SPANS_MAX: usize = 64;

/// The last proofs of some spans, the oldest first.
#[derive(Debug, Default)]
pub struct Proofs(VecDeque<(Span, Proof)>);

#[derive(Debug, Clone)]
struct Proof {
    /// [`Store::oldest_change`] of the state that was read.
    cut: u64,
    /// The newest revision before the cut at which a key may have been deleted.
    deleted_at: u64,
    /// The newest puts before the cut.
    puts: Option<Puts>,
    /// It did not end at a change that its watcher had missed.
    is_whole: bool,
    /// No revision from the cut on and before this one has changed the span.
    quiet_until: u64,
}

/// The puts of one dropped revision, which the state at the cut still shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Puts {
    /// Their revision.
    pub revision: u64,
    /// Their number.
    pub count: usize,
    /// The size of their keys and values.
    pub bytes: usize,
    /// From the first of their keys to the last.
    span: Span,
}

/// Where a watcher goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resumed {
    /// The dropped puts of its first revision.
    pub puts: Option<Puts>,
    /// The first revision that the watcher must read. All earlier ones have no further event for it.
    pub next: u64,
}

impl Proofs {
    /// Takes a watcher from a dropped revision to its next event, in one state. So a later cut cannot
    /// make this work useless.
    ///
    /// # Errors
    /// It may have missed a change.
    pub async fn resume(
        &mut self,
        store: &Store,
        span: &Span,
        from: u64,
        pace: &mut impl Pace,
    ) -> Result<Resumed, NotKept> {
        let puts = self.pass_cut(store, span, from, pace).await?;
        let known = self.find(store, span);
        let from = known
            .as_ref()
            .map_or(store.oldest_change(), |proof| proof.quiet_until);
        let next = first_change(store, span, from, pace).await?;
        let next = next.unwrap_or(from.max(store.revision() + 1));
        if let Some(proof) = known {
            proof.quiet_until = next;
        }
        Ok(Resumed { puts, next })
    }

    /// Proves that the span has no change from a revision on and before [`Store::oldest_change`], other
    /// than the returned puts of the revision `from` itself.
    pub(crate) async fn pass_cut(
        &mut self,
        store: &Store,
        span: &Span,
        from: u64,
        pace: &mut impl Pace,
    ) -> Result<Option<Puts>, NotKept> {
        if from < store.oldest_provable() {
            return Err(store.changes_not_kept());
        }
        let known = self
            .find(store, span)
            .filter(|proof| proof.is_whole || proof.refuses(from));
        let proof = if let Some(proof) = known {
            proof.clone()
        } else {
            let proof = Proof::make(store, span, from, pace).await?;
            self.remember(span, &proof);
            proof
        };
        if proof.refuses(from) {
            return Err(store.changes_not_kept());
        }
        Ok(proof.puts.filter(|puts| puts.revision == from))
    }

    fn find(&mut self, store: &Store, span: &Span) -> Option<&mut Proof> {
        let (_, proof) = self.0.iter_mut().find(|(known, _)| known == span)?;
        (proof.cut == store.oldest_change()).then_some(proof)
    }

    fn remember(&mut self, span: &Span, proof: &Proof) {
        self.0.retain(|(known, _)| known != span);
        self.0
            .extend(to_remember(span).map(|span| (span, proof.clone())));
        if self.0.len() > SPANS_MAX {
            self.0.pop_front();
        }
    }
}

impl Proof {
    /// Ends early at a change that a watcher from `from` has missed.
    async fn make(
        store: &Store,
        span: &Span,
        from: u64,
        pace: &mut impl Pace,
    ) -> Result<Proof, NotKept> {
        let mut deleted_at = 0;
        let mut is_whole = true;
        // The first and the last of the newest puts, their number, and their size.
        let mut newest: Option<(Item<'_>, &[u8], usize, usize)> = None;
        for trace in store.visit_cut(span)? {
            pace.step().await;
            match trace {
                Some(Trace::Deletion(revision)) => deleted_at = deleted_at.max(revision),
                Some(Trace::Put(item)) => {
                    newest.take_if(|(first, ..)| first.mod_revision < item.mod_revision);
                    let (first, last, count, bytes) = newest.get_or_insert((item, item.key, 0, 0));
                    if first.mod_revision == item.mod_revision {
                        *last = item.key;
                        *count += 1;
                        *bytes += item.key.len() + item.value_len();
                    }
                }
                None => {}
            }
            if deleted_at >= from || newest.is_some_and(|(first, ..)| first.mod_revision > from) {
                is_whole = false;
                break;
            }
        }
        let puts = newest.map(|(first, last, count, bytes)| Puts {
            revision: first.mod_revision,
            count,
            bytes,
            span: Span::Between {
                start: Bytes::copy_from_slice(first.key),
                end: [last, &[0]].concat().into(),
            },
        });
        Ok(Proof {
            cut: store.oldest_change(),
            deleted_at,
            puts,
            is_whole,
            quiet_until: store.oldest_change(),
        })
    }

    fn refuses(&self, from: u64) -> bool {
        self.deleted_at >= from || self.puts.as_ref().is_some_and(|puts| puts.revision > from)
    }
}

impl Puts {
    /// The steps of a walk through them, in the order of their keys and without previous values. After a
    /// later cut some may be missing, so the caller must compare their number.
    ///
    /// # Errors
    /// The store has no history.
    pub fn steps<'a>(
        &'a self,
        store: &'a Store,
    ) -> Result<Visits<'a, (u64, Option<Event<'a>>)>, NotKept> {
        let items = store.visit_items(&self.span, store.oldest_change() - 1)?;
        let event = |item: Item<'a>| Event {
            key: item.key,
            now: Some(item),
            previous: None,
        };
        Ok(Box::new(items.map(move |item| {
            let put = item.filter(|item| item.mod_revision == self.revision);
            (self.revision, put.map(event))
        })))
    }
}
