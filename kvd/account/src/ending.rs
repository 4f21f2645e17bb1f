//! Chooses the holders that must give their memory back.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use crate::charge::SharedValue;
use crate::listener::SURPLUS_MAX;
use crate::{ALLOWANCE_BYTES, Account, Holder, Kind, Listener};

/// A reader is slow after this time without progress.
pub(crate) const SLOW_MS: u64 = 500;

/// The same for a stream whose connection makes progress: other streams may have had their turn.
const STREAM_SLOW_MS: u64 = 4 * SLOW_MS;

/// About a thousand watchers.
const MANY_WATCHERS_BYTES: usize = 1 << 20;

impl Account {
    /// Ends slow readers, the largest first, until half of the room for answers is free.
    pub fn end_slow_readers(&self) {
        let kept = self.limit_of(Kind::Answer) / 2;
        let bytes = self.sums.of(Kind::Answer).saturating_sub(kept);
        // Otherwise many streams with a short message each could hold up all others for ever.
        let counts_short = !self.takes_short_messages();
        let size = |it: &Holder| {
            let long = it.unread().filter(|_| it.is_slow());
            long.or(it.stuck_bytes().filter(|_| counts_short))
        };
        self.largest(bytes, size).for_each(end);
    }

    /// Ends the readers with the most unread answers, until those add up to `bytes`.
    pub fn end_readers(&self, bytes: usize) {
        self.largest(bytes, Holder::unread).for_each(end);
    }

    /// Dismisses connections with many watchers or in a crowd, until they add up to `bytes`.
    pub fn dismiss_connections(&self, bytes: usize) {
        let crowded = self.crowded_listener();
        let size = |it: &Holder| {
            let watchers =
                Some(it.held(Kind::Watcher)).filter(|bytes| *bytes > MANY_WATCHERS_BYTES);
            watchers.or(it.size_in(crowded))
        };
        self.largest(bytes, size).for_each(|it| it.dismiss());
    }

    /// Ends the largest holders, until they add up to `bytes`. A modest connection is
    /// ended only while there are too many at its listener.
    pub fn end_largest(&self, bytes: usize) {
        // Ended holders free their memory when their tasks run. Others may grow meanwhile.
        let leaving = self
            .all()
            .into_iter()
            .filter(|it| it.is_ended() && !it.is_slow());
        let bytes = bytes.saturating_sub(leaving.map(|it| it.sums.total() / 4).sum());
        let crowded = self.crowded_listener();
        let size = |it: &Holder| {
            let kinds = [Kind::Request, Kind::Answer];
            let is_large = kinds.iter().any(|kind| it.held(*kind) > ALLOWANCE_BYTES)
                || it.held(Kind::Watcher) > MANY_WATCHERS_BYTES;
            is_large.then(|| it.sums.total()).or(it.size_in(crowded))
        };
        self.largest(bytes, size).for_each(end);
    }

    /// Ends the holders of the views that were taken before this turnover.
    pub fn end_views(&self, before: u64) {
        for holder in self.all() {
            if holder.view_from.load(Relaxed) < before {
                holder.end();
            }
        }
    }

    /// The largest holders whose end frees `bytes`. Of equal ones, the newest goes first.
    fn largest(
        &self,
        mut bytes: usize,
        size: impl Fn(&Holder) -> Option<usize>,
    ) -> impl Iterator<Item = Arc<Holder>> {
        let all = self.all().into_iter();
        let mut sized: Vec<_> = all.filter_map(|it| Some((size(&it)?, it))).collect();
        sized.sort_by_cached_key(|(size, it)| (it.is_ended(), Reverse((*size, it.id))));
        let mut readers = self.shared_values.lock().clone();
        sized.into_iter().map_while(move |(size, holder)| {
            let is_needed = bytes > 0;
            let freed = size.saturating_sub(holder.kept_by_others(&mut readers));
            bytes = bytes.saturating_sub(freed);
            is_needed.then_some(holder)
        })
    }

    /// The listener with the most connections, if there is no room for more.
    fn crowded_listener(&self) -> Option<Listener> {
        let mut counts = BTreeMap::<Listener, usize>::new();
        for listener in self.all().iter().filter_map(|it| it.listener()) {
            *counts.entry(listener).or_default() += 1;
        }
        let (listener, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        (count > SURPLUS_MAX && self.room(Kind::Connection) == 0).then_some(listener)
    }

    /// The lock is free afterwards, because a holder takes it when it is dropped.
    fn all(&self) -> Vec<Arc<Holder>> {
        self.holders
            .lock()
            .values()
            .filter_map(Weak::upgrade)
            .collect()
    }
}

fn end(holder: Arc<Holder>) {
    holder.account.note_turned_away();
    match &holder.parent {
        // What a stream has passed to its connection stays there until the client reads.
        Some(connection) if holder.is_ended() => connection.end(),
        _ => holder.end(),
    }
}

impl Holder {
    /// All connections of a crowd count as equal, so that the earlier ones stay.
    fn size_in(&self, crowded: Option<Listener>) -> Option<usize> {
        crowded
            .filter(|_| self.listener() == crowded)
            .map(Listener::connection_bytes)
    }

    /// Takes it out of the `readers` of its shared values. Returns the size of those that have further
    /// readers, and so would stay.
    fn kept_by_others(&self, readers: &mut BTreeMap<SharedValue, usize>) -> usize {
        let mut kept_bytes = 0;
        for value in self.shared_values.lock().iter() {
            if let Some(count @ 2..) = readers.get_mut(value) {
                *count -= 1;
                kept_bytes += value.bytes;
            }
        }
        kept_bytes
    }

    /// Its unread answers, unless they are short.
    fn unread(&self) -> Option<usize> {
        Some(self.held(Kind::Answer)).filter(|bytes| *bytes > ALLOWANCE_BYTES / 8)
    }

    /// The unread answers of a stream that has long made no progress, however short they are.
    fn stuck_bytes(&self) -> Option<usize> {
        let is_stuck = self.parent.is_some() && self.stalled_ms() >= STREAM_SLOW_MS;
        Some(self.held(Kind::Answer)).filter(|bytes| is_stuck && *bytes > 0)
    }

    fn is_slow(&self) -> bool {
        let patience_ms = match &self.parent {
            Some(connection) if connection.stalled_ms() < SLOW_MS => STREAM_SLOW_MS,
            _ => SLOW_MS,
        };
        self.stalled_ms() >= patience_ms
    }
}
