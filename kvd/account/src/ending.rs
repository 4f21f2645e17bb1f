//! Chooses the holders that must give their memory back.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use crate::door::SURPLUS_MAX;
use crate::{ALLOWANCE_BYTES, Account, Door, Holder, Kind};

/// A reader is slow after this time without progress.
pub(crate) const SLOW_MS: u64 = 500;

/// The same for a stream whose connection makes progress: other streams may have had their turn.
const STREAM_SLOW_MS: u64 = 4 * SLOW_MS;

impl Account {
    /// Ends slow readers, the largest first, until half of the room for answers is free.
    pub fn end_slow_readers(&self) {
        let kept = self.limit_of(Kind::Answer) / 2;
        let bytes = self.sums.of(Kind::Answer).saturating_sub(kept);
        self.end_by_size(bytes, |it| {
            let unread = it.held(Kind::Answer);
            (unread > ALLOWANCE_BYTES / 8 && it.is_slow()).then_some(unread)
        });
    }

    /// Ends the largest holders, until they add up to `bytes`. A connection within its allowance is
    /// ended only while there are too many at its door.
    pub fn end_largest(&self, bytes: usize) {
        let crowded = self.crowded_door();
        self.end_by_size(bytes, |it| {
            let kinds = [Kind::Watcher, Kind::Request, Kind::Answer];
            let is_large = kinds.iter().any(|kind| it.held(*kind) > ALLOWANCE_BYTES);
            let is_in_crowd = crowded.is_some() && it.door() == crowded;
            (is_large || is_in_crowd).then(|| it.sums.total())
        });
    }

    /// Ends the holders of the views that were taken before this turnover.
    pub fn end_views(&self, before: u64) {
        for holder in self.all() {
            if holder.view_from.load(Relaxed) < before {
                holder.end();
            }
        }
    }

    /// Of equal holders, the newest goes first.
    fn end_by_size(&self, mut bytes: usize, size: impl Fn(&Holder) -> Option<usize>) {
        let sized = self
            .all()
            .into_iter()
            .filter_map(|it| Some((size(&it)?, it)));
        let mut sized: Vec<_> = sized.filter(|(size, _)| *size > 0).collect();
        sized.sort_by_cached_key(|(size, it)| (it.is_ended(), Reverse((*size, it.id))));
        for (size, holder) in sized {
            if bytes == 0 {
                return;
            }
            bytes = bytes.saturating_sub(size);
            match &holder.parent {
                // What a stream has passed to its connection stays there until the client reads.
                Some(connection) if holder.is_ended() => connection.end(),
                _ => holder.end(),
            }
        }
    }

    /// The door with the most connections, if there is no room for more.
    fn crowded_door(&self) -> Option<Door> {
        let mut counts = BTreeMap::<Door, usize>::new();
        for door in self.all().iter().filter_map(|it| it.door()) {
            *counts.entry(door).or_default() += 1;
        }
        let (door, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        (count > SURPLUS_MAX && self.room(Kind::Connection) == 0).then_some(door)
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

impl Holder {
    fn is_slow(&self) -> bool {
        let patience_ms = match &self.parent {
            Some(connection) if connection.stalled_ms() < SLOW_MS => STREAM_SLOW_MS,
            _ => SLOW_MS,
        };
        self.stalled_ms() >= patience_ms
    }
}
