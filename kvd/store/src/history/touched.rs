//! The keys that a revision has changed. A large revision has an index of them.

use std::ops::Bound;
use std::sync::Arc;

use kvd_api::span::Span;

use crate::data::fetch;
use crate::key::Key;
use crate::store::Store;

/// A revision with more keys than this gets an index.
pub(super) const SCANNED_MAX: usize = 256;

/// The most positions that a reader copies from an index.
const COPIED_MAX: usize = 4_096;

/// The most keys of revisions without an index that [`ChangedKeys`] sorts, which cannot pause.
const SORTED_MAX: usize = 65_536;

/// The changed keys, each one once.
#[derive(Debug, Clone)]
pub(crate) enum Touched {
    /// The key with the record that it held before.
    Overwritten(Key),
    /// What the key held before is in [`History::past`](super::History::past), or nothing.
    One(Key, Effect),
    Many(Arc<[Key]>, Effect),
    Indexed(Arc<Indexed>, Effect),
}

/// What a revision has done to each of its keys. With it, a count of the past needs no search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Created,
    Overwritten,
    Deleted,
    /// The keys differ in that, or a snapshot has not told it.
    Unknown,
}

impl Effect {
    pub(super) fn common(mut effects: impl Iterator<Item = Effect>) -> Effect {
        let first = effects.next().unwrap_or(Effect::Unknown);
        let is_common = first != Effect::Unknown && effects.all(|effect| effect == first);
        if is_common { first } else { Effect::Unknown }
    }
}

/// The keys of a large revision.
#[derive(Debug)]
pub(crate) struct Indexed {
    /// In the order of their changes, which is a part of the replicated state.
    keys: Box<[Key]>,
    /// The positions of the keys, in the order of the keys.
    by_key: Box<[u32]>,
}

/// The keys that some revisions have changed.
#[derive(Debug, Default)]
pub struct ChangedKeys<'a> {
    sorted: Vec<&'a [u8]>,
    indexed: Vec<&'a Indexed>,
}

impl Touched {
    pub(crate) fn many(keys: impl ExactSizeIterator<Item = Key>, effect: Effect) -> Touched {
        if keys.len() <= SCANNED_MAX {
            return Touched::Many(keys.collect(), effect);
        }
        let keys: Box<[Key]> = keys.collect();
        let mut by_key: Box<[u32]> = (0..keys.len() as u32).collect();
        // The keys are mostly a few sorted runs, which the stable sort merges.
        by_key.sort_by_key(|at| &keys[*at as usize]);
        Touched::Indexed(Arc::new(Indexed { keys, by_key }), effect)
    }

    pub(crate) fn as_slice(&self) -> &[Key] {
        match self {
            Touched::Overwritten(key) | Touched::One(key, _) => std::slice::from_ref(key),
            Touched::Many(keys, _) => keys,
            Touched::Indexed(indexed, _) => &indexed.keys,
        }
    }

    pub(super) fn effect(&self) -> Effect {
        match self {
            Touched::Overwritten(_) => Effect::Overwritten,
            Touched::One(_, effect) | Touched::Many(_, effect) | Touched::Indexed(_, effect) => {
                *effect
            }
        }
    }

    /// The number of keys in a span.
    pub(super) fn count_in(&self, span: &Span) -> usize {
        if let Touched::Indexed(indexed, _) = self {
            return indexed.positions_in(span).len();
        }
        let keys = self.as_slice().iter();
        fetch(keys.clone());
        keys.filter(|key| span.contains(key.as_slice())).count()
    }

    /// The keys from the position `first` on, in order: all that lie in the span, and some others.
    /// Unless none is left there is at least one, so that a reader can pause at each revision.
    pub(super) fn near(
        &self,
        span: &Span,
        first: u32,
    ) -> impl Iterator<Item = (u32, &Key)> + use<'_> {
        let keys = self.as_slice();
        let mut scanned = first..keys.len() as u32;
        let mut copied = Vec::new();
        if let Touched::Indexed(indexed, _) = self {
            let inside = indexed.positions_in(span);
            let left = inside.iter().copied().filter(|at| *at >= first);
            if inside.len() <= COPIED_MAX {
                copied.extend(left);
                copied.sort_unstable();
                scanned.end = scanned
                    .end
                    .min(first.saturating_add(copied.is_empty().into()));
            } else if let Some((lowest, highest)) = left.clone().min().zip(left.max()) {
                scanned = lowest..highest + 1;
            }
        }
        let positions = copied.into_iter().chain(scanned);
        positions.map(move |at| (at, &keys[at as usize]))
    }
}

impl Indexed {
    fn key(&self, at: u32) -> &[u8] {
        self.keys[at as usize].as_slice()
    }

    fn positions_from(&self, start: &[u8]) -> &[u32] {
        &self.by_key[self.by_key.partition_point(|at| self.key(*at) < start)..]
    }

    fn positions_in(&self, span: &Span) -> &[u32] {
        let later = self.positions_from(span.start());
        &later[..later.partition_point(|at| span.contains(self.key(*at)))]
    }
}

impl<'a> ChangedKeys<'a> {
    /// The keys that were changed from a revision on; `None` if those revisions are not held any
    /// more, or are too many.
    pub fn since(revision: u64, store: &'a Store) -> Option<ChangedKeys<'a>> {
        let history = store.history.as_ref();
        let history = history.filter(|history| history.first_held() <= revision)?;
        let mut changed = ChangedKeys::default();
        for (_, change) in history.changes.iter_from(Bound::Included(&revision)) {
            if let Touched::Indexed(indexed, _) = &change.keys {
                changed.indexed.push(indexed);
            } else {
                let keys = change.keys.as_slice().iter();
                changed.sorted.extend(keys.map(Key::as_slice));
            }
            if changed.sorted.len() + changed.indexed.len() * SCANNED_MAX > SORTED_MAX {
                return None;
            }
        }
        changed.sorted.sort();
        Some(changed)
    }

    /// The first of the keys that is not less than `start`.
    pub fn first_from(&self, start: &[u8]) -> Option<&'a [u8]> {
        let sorted = self
            .sorted
            .get(self.sorted.partition_point(|key| *key < start));
        let first =
            |indexed: &&'a Indexed| Some(indexed.key(*indexed.positions_from(start).first()?));
        self.indexed
            .iter()
            .filter_map(first)
            .chain(sorted.copied())
            .min()
    }
}
