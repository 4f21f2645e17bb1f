//! Checks what watchers and holders were told against the log: every change once and in order, and
//! no write of a late holder.
//!
//! The expected changes come from comparing the whole contents before and after each entry, not from
//! the history of the store.

use std::collections::BTreeMap;
use std::ops::RangeBounds as _;

use bytes::Bytes;
use kvd::kv::command::{KeyRange, KeyValue, RangeQuery};
use kvd::kv::history::KeyChange;
use kvd::kv::limits::StoreLimits;
use kvd::kv::store::Store;
use raft_core::EntryKind;

use super::actor::{GUARDED, Watched};
use super::world::World;
use crate::watch::Violation;

/// All keys with their records.
type Contents = BTreeMap<Bytes, KeyValue>;

/// The changed keys of each revision, by key.
type Revisions = BTreeMap<u64, BTreeMap<Bytes, KeyChange>>;

pub(super) fn check(world: &World) -> Result<(), Violation> {
    if !world.has_actors() {
        return Ok(());
    }
    let revisions = replay(world);
    check_fences(&revisions)?;
    world
        .watched()
        .try_for_each(|watched| check_watched(watched, &revisions))
}

fn contents(store: &Store) -> Contents {
    let items = store.query(&RangeQuery::new(KeyRange::All)).items;
    items
        .into_iter()
        .map(|item| (item.key.clone(), item))
        .collect()
}

fn replay(world: &World) -> Revisions {
    let mut store = Store::new(StoreLimits::default());
    let mut before = Contents::new();
    let mut revisions = Revisions::new();
    for entry in world.committed() {
        if entry.kind != EntryKind::Command {
            store.skip(entry.index.0);
            continue;
        }
        let last = store.revision();
        store.apply(entry.index.0, &entry.payload);
        if store.revision() > last {
            let after = contents(&store);
            revisions.insert(
                store.revision(),
                difference(store.revision(), &before, &after),
            );
            before = after;
        }
    }
    revisions
}

fn difference(revision: u64, before: &Contents, after: &Contents) -> BTreeMap<Bytes, KeyChange> {
    let keys = before.keys().chain(after.keys());
    let changed = keys.filter(|key| before.get(*key) != after.get(*key));
    let change = |key: &Bytes| KeyChange {
        revision,
        key: key.clone(),
        now: after.get(key).cloned(),
        previous: before.get(key).cloned(),
    };
    changed.map(|key| (key.clone(), change(key))).collect()
}

/// Only the holder of the lock writes the guarded key, so its fencing numbers never go back.
fn check_fences(revisions: &Revisions) -> Result<(), Violation> {
    let mut last = 0;
    for changes in revisions.values() {
        let change = changes.get(GUARDED.as_bytes());
        let Some(written) = change.and_then(|change| change.now.as_ref()) else {
            continue;
        };
        let text = String::from_utf8_lossy(&written.value);
        let fence: u64 = text.parse().expect("only holders write this key");
        if fence < last {
            return Err(Violation {
                rule: "one holder at a time",
                text: format!(
                    "the holder {fence} wrote revision {}, after the holder {last}",
                    written.mod_revision
                ),
            });
        }
        last = fence;
    }
    Ok(())
}

fn check_watched(watched: &Watched, revisions: &Revisions) -> Result<(), Violation> {
    let bounds = watched.range.bounds();
    let received_until = watched.next.revision;
    let mut received = watched.changes.iter().peekable();
    for (revision, changes) in revisions.range(..received_until) {
        if watched.skipped.iter().any(|it| it.contains(revision)) {
            continue;
        }
        let expected = changes.values().filter(|it| bounds.contains(&it.key));
        let mut expected: BTreeMap<&Bytes, &KeyChange> =
            expected.map(|change| (&change.key, change)).collect();
        while let Some(change) = received.next_if(|change| change.revision == *revision) {
            if expected.remove(&change.key) != Some(change) {
                return Err(violated(watched, format!("received {change:?}")));
            }
        }
        if let Some(missing) = expected.values().next() {
            return Err(violated(watched, format!("has not received {missing:?}")));
        }
    }
    // A revision that was split may be incomplete.
    match received.find(|change| change.revision != received_until) {
        None => Ok(()),
        Some(change) => Err(violated(
            watched,
            format!("received {change:?} out of order"),
        )),
    }
}

fn violated(watched: &Watched, text: String) -> Violation {
    Violation {
        rule: "watchers miss and repeat nothing",
        text: format!("the watcher of {:?}: {text}", watched.range),
    }
}
