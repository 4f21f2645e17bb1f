//! Produces the bytes of a snapshot, block by block.

use std::borrow::Borrow as _;
use std::ops::Bound;

use bytes::Bytes;
use kvd_api::codec;
use serde::Serialize;

use super::{
    BLOCK_BYTES, BLOCK_HEADER_BYTES, BlockKind, ChangeElement, End, HistoryHead, LeasedItem,
    MachineElement, PRELUDE_BYTES, PastItem, SNAPSHOT_MAGIC, SnapshotContext, SnapshotHeader,
};
use crate::hash::HASH_ALGORITHM;
use crate::history::Touched;
use crate::key::Key;
use crate::store::Store;

/// Iterates over the bytes of a snapshot: the prelude, then one block at a time. Their
/// concatenation is the file. The writer has its own view of the store, so writes can continue.
#[derive(Debug)]
pub struct SnapshotWriter {
    store: Store,
    header: SnapshotHeader,
    next: Next,
    number: u32,
    /// CRC of all bytes so far.
    crc: crc32fast::Hasher,
}

/// The next part of the snapshot.
#[derive(Debug)]
enum Next {
    Prelude,
    Header,
    /// Members with a higher id.
    Members(u64),
    /// Sessions with a higher id.
    Sessions(u64),
    /// State machines and their keys after this position.
    Machines(Option<MachinePlace>),
    /// Leases with a higher id.
    Leases(u64),
    History,
    /// Past records after this one.
    Past(Option<(Key, u64)>),
    /// Changes after this key of this revision; `None` before the first one.
    Changes(Option<(u64, usize)>),
    Etcd,
    Clock,
    Rights,
    /// Owners of leases with a higher id.
    LeaseOwners(u64),
    Notes,
    Guard,
    Version8,
    Roster,
    Version9,
    Deletions,
    Version10,
    /// Authors with a higher number.
    Authors(u64),
    /// Keys after this one.
    Data(Option<Key>),
    End,
    Nothing,
}

/// The name of a state machine and the last key that was written; `None` if only its name was
/// written.
type MachinePlace = (String, Option<Key>);

impl SnapshotHeader {
    /// Creates the header for a snapshot of this store.
    pub fn new(store: &Store, context: SnapshotContext) -> SnapshotHeader {
        SnapshotHeader {
            cluster: context.cluster,
            cluster_version: context.cluster_version,
            index: store.applied,
            term: context.term,
            configuration: context.configuration,
            configuration_index: context.configuration_index,
            members: if store.members.is_empty() {
                context.members
            } else {
                store.members.addresses()
            },
            revision: store.revision,
            log_time_ms: store.log_time_ms,
            hash_algorithm: HASH_ALGORITHM,
            hash: store.hash,
        }
    }
}

impl SnapshotWriter {
    /// Creates a snapshot of this state. Pass a clone of the store.
    pub fn new(store: Store, context: SnapshotContext) -> SnapshotWriter {
        let header = SnapshotHeader::new(&store, context);
        SnapshotWriter {
            store,
            header,
            next: Next::Prelude,
            number: 0,
            crc: crc32fast::Hasher::new(),
        }
    }

    /// The header.
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    fn block(&mut self, kind: BlockKind, content: &[u8]) -> Bytes {
        let length = u32::try_from(content.len()).expect("a block ends soon after BLOCK_BYTES");
        let head = super::block_head(kind as u32, length, self.number);
        self.number += 1;
        let mut block = Vec::with_capacity(BLOCK_HEADER_BYTES + content.len());
        block.extend_from_slice(&head);
        block.extend_from_slice(&super::block_crc(&head, content).to_le_bytes());
        block.extend_from_slice(content);
        self.crc.update(&block);
        block.into()
    }

    /// Continues with `more` after the last element of a block, or with `then` if it has none.
    fn go_on<P>(
        &mut self,
        kind: BlockKind,
        (content, last): (Vec<u8>, P),
        more: fn(P) -> Next,
        then: Next,
    ) -> (BlockKind, Vec<u8>) {
        self.next = if content.is_empty() { then } else { more(last) };
        (kind, content)
    }

    /// Encodes state machines and their keys until the block is full. Returns the block and the
    /// position.
    fn machines(&self, after: Option<MachinePlace>) -> (Vec<u8>, Option<MachinePlace>) {
        let start = after
            .as_ref()
            .map_or(Bound::Unbounded, |(name, _)| Bound::Included(name));
        let mut content = Vec::new();
        let mut place = after.clone();
        for (name, state) in self.store.machines.iter_from(start) {
            if place.as_ref().is_none_or(|(begun, _)| begun != name) {
                let machine = MachineElement::Machine {
                    name: name.clone(),
                    version: state.version,
                };
                content = codec::extend(content, &machine);
                place = Some((name.clone(), None));
            }
            let written = place.as_ref().and_then(|(_, key)| key.clone());
            let keys = start_after(written.as_ref());
            for (key, record) in state.data.iter_from(keys) {
                if content.len() >= BLOCK_BYTES {
                    return (content, place);
                }
                let item = record.to_item();
                content = codec::extend(content, &MachineElement::Key(item));
                place = Some((name.clone(), Some(key.clone())));
            }
        }
        (content, place)
    }

    /// Encodes past records until the block is full. Returns the block and the last record in it.
    fn past(&self, after: Option<(Key, u64)>) -> (Vec<u8>, Option<(Key, u64)>) {
        let mut content = Vec::new();
        let mut last = after;
        let Some(history) = &self.store.history else {
            return (content, last);
        };
        let start = last.clone();
        let start = start.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        // What was dropped may not be freed yet.
        let kept = history.past.iter_from(start);
        for (place, ()) in kept.filter(|((_, ended), _)| *ended >= history.first) {
            let (key, ended) = place;
            let held = LeasedItem::new(key.record());
            content = codec::extend(
                content,
                &PastItem {
                    ended: *ended,
                    held,
                },
            );
            last = Some(place.clone());
            if content.len() >= BLOCK_BYTES {
                break;
            }
        }
        (content, last)
    }

    /// Encodes changes until the block is full. Returns the block and the position.
    fn changes(&self, after: Option<(u64, usize)>) -> (Vec<u8>, Option<(u64, usize)>) {
        let mut content = Vec::new();
        let mut place = after;
        let Some(history) = &self.store.history else {
            return (content, place);
        };
        let start = after.map_or(history.first, |(revision, _)| revision);
        let last = after.and_then(|(revision, _)| history.changes.get(&revision));
        let mut signature = last.and_then(|change| change.signature.as_deref());
        for (revision, change) in history.changes.iter_from(Bound::Included(&start)) {
            if change.signature.as_deref() != signature {
                signature = change.signature.as_deref();
                content = codec::extend(content, &ChangeElement::Signature(signature.cloned()));
            }
            let written = place.filter(|(begun, _)| begun == revision);
            if written.is_none() {
                let element = ChangeElement::Revision(*revision, change.dated);
                content = codec::extend(content, &element);
                place = Some((*revision, 0));
            }
            let written = written.map_or(0, |(_, keys)| keys);
            for (key, count) in change.keys.as_slice().iter().zip(1..).skip(written) {
                if content.len() >= BLOCK_BYTES {
                    return (content, place);
                }
                let element = match &change.keys {
                    Touched::Overwritten(old) => {
                        ChangeElement::Overwritten(LeasedItem::new(old.record()))
                    }
                    Touched::One(..) | Touched::Many(..) | Touched::Indexed(..) => {
                        ChangeElement::Key(key.borrow())
                    }
                };
                content = codec::extend(content, &element);
                place = Some((*revision, count));
            }
        }
        (content, place)
    }

    fn history_head(&self) -> Option<HistoryHead> {
        let history = self.store.history.as_ref()?;
        Some(HistoryHead {
            limits: history.limits,
            first: history.first,
            added_bytes: history.added_bytes,
        })
    }

    /// The summary, if it proves anything.
    fn deletions(&self) -> Vec<u8> {
        let history = self.store.history.as_ref();
        let history = history.filter(|it| it.deletions.floor < it.first);
        let history = history.filter(|_| self.store.has_begun_version_9());
        let all = history.map(|it| it.all_deletions(&self.store.data));
        single(all.map(|all| (all.floor, all.runs())))
    }

    /// Encodes keys until the block is full. Returns the block and the last key in it.
    fn data(&self, after: Option<&Key>) -> (Vec<u8>, Option<Key>) {
        let mut content = Vec::with_capacity(2 * BLOCK_BYTES);
        let mut last = None;
        let has_leases = self.store.history.is_some();
        for (key, record) in self.store.data.iter_from(start_after(after)) {
            let leased = LeasedItem::new(record);
            content = if self.store.is_guarded() {
                codec::extend(content, &(leased, record.numbers().mark))
            } else if has_leases {
                codec::extend(content, &leased)
            } else {
                codec::extend(content, &leased.item)
            };
            last = Some(key);
            if content.len() >= BLOCK_BYTES {
                break;
            }
        }
        (content, last.cloned())
    }

    fn end(&self) -> Vec<u8> {
        single(Some(End {
            keys: self.store.data.len() as u64,
            sessions: self.store.sessions.len() as u64,
            crc: self.crc.clone().finalize(),
        }))
    }
}

impl Iterator for SnapshotWriter {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        loop {
            let (kind, content) = match std::mem::replace(&mut self.next, Next::Nothing) {
                Next::Prelude => {
                    self.next = Next::Header;
                    let prelude = prelude(self.store.feature().snapshot);
                    self.crc.update(&prelude);
                    return Some(Bytes::copy_from_slice(&prelude));
                }
                Next::Header => {
                    self.next = Next::Members(0);
                    (BlockKind::Header, single(Some(&self.header)))
                }
                Next::Members(after) => {
                    let rows = rows(self.store.members.iter_after(after));
                    self.go_on(BlockKind::Members, rows, Next::Members, Next::Sessions(0))
                }
                Next::Sessions(after) => {
                    let rows = rows(self.store.sessions.iter_after(after));
                    let then = Next::Machines(None);
                    self.go_on(BlockKind::Sessions, rows, Next::Sessions, then)
                }
                Next::Machines(after) => {
                    let rows = self.machines(after);
                    self.go_on(BlockKind::Machines, rows, Next::Machines, Next::Leases(0))
                }
                Next::Leases(after) => {
                    let rows = rows(self.store.leases.iter_after(after));
                    self.go_on(BlockKind::Leases, rows, Next::Leases, Next::History)
                }
                Next::History => {
                    let head = single(self.history_head());
                    self.go_on(BlockKind::History, (head, None), Next::Past, Next::Clock)
                }
                Next::Past(after) => {
                    let rows = self.past(after);
                    self.go_on(BlockKind::Past, rows, Next::Past, Next::Changes(None))
                }
                Next::Changes(after) => {
                    let rows = self.changes(after);
                    self.go_on(BlockKind::Changes, rows, Next::Changes, Next::Etcd)
                }
                Next::Etcd => {
                    self.next = Next::Clock;
                    (BlockKind::Etcd, single(self.store.etcd()))
                }
                Next::Clock => {
                    self.next = Next::Rights;
                    (BlockKind::Clock, single(self.store.clock_offset_ms))
                }
                Next::Rights => {
                    self.next = Next::LeaseOwners(0);
                    let index = self.store.rights().changed_at();
                    let table = (index > 0).then(|| (index, self.store.rights().table()));
                    (BlockKind::Rights, single(table))
                }
                Next::LeaseOwners(after) => {
                    let owners = self.store.leases.owners.iter_from(Bound::Excluded(&after));
                    let rows = rows(owners.map(|(id, owner)| (*id, owner)));
                    self.go_on(BlockKind::LeaseOwners, rows, Next::LeaseOwners, Next::Notes)
                }
                Next::Notes => {
                    self.next = Next::Guard;
                    (BlockKind::Notes, single(self.store.notes.as_deref()))
                }
                Next::Guard => {
                    self.next = Next::Version8;
                    (
                        BlockKind::Guard,
                        single(self.store.rights().table().guard.as_ref()),
                    )
                }
                Next::Version8 => {
                    self.next = Next::Roster;
                    (BlockKind::Version8, single(self.store.version_8_since))
                }
                Next::Roster => {
                    self.next = Next::Version9;
                    (BlockKind::Roster, single(self.store.roster.as_deref()))
                }
                Next::Version9 => {
                    self.next = Next::Deletions;
                    (BlockKind::Version9, single(self.store.version_9))
                }
                Next::Deletions => {
                    self.next = Next::Version10;
                    (BlockKind::Deletions, self.deletions())
                }
                Next::Version10 => {
                    self.next = Next::Authors(0);
                    let dropped = self.store.history.as_ref().and_then(|it| it.times.dropped);
                    let version = self.store.version_10.as_ref();
                    (
                        BlockKind::Version10,
                        single(version.map(|it| (it, dropped))),
                    )
                }
                Next::Authors(after) => {
                    let authors = self
                        .store
                        .authors
                        .by_number
                        .iter_from(Bound::Excluded(&after));
                    let rows = rows(authors.map(|(number, author)| (*number, author)));
                    self.go_on(BlockKind::Authors, rows, Next::Authors, Next::Data(None))
                }
                Next::Data(after) => {
                    let kind = match self.store.history {
                        _ if self.store.is_guarded() => BlockKind::MarkedData,
                        Some(_) => BlockKind::LeasedData,
                        None => BlockKind::Data,
                    };
                    self.go_on(kind, self.data(after.as_ref()), Next::Data, Next::End)
                }
                Next::End => (BlockKind::End, self.end()),
                Next::Nothing => return None,
            };
            if !content.is_empty() {
                return Some(self.block(kind, &content));
            }
        }
    }
}

/// The content of a block with one element; empty without one.
fn single(element: Option<impl Serialize>) -> Vec<u8> {
    element.map_or_else(Vec::new, |element| codec::extend(Vec::new(), &element))
}

/// Encodes rows of a table until the block is full. Returns the block and the last id in it.
fn rows<T: Serialize>(table: impl Iterator<Item = (u64, T)>) -> (Vec<u8>, u64) {
    let mut content = Vec::new();
    let mut last = 0;
    for (id, row) in table {
        content = codec::extend(content, &(id, row));
        last = id;
        if content.len() >= BLOCK_BYTES {
            break;
        }
    }
    (content, last)
}

fn start_after(key: Option<&Key>) -> Bound<&[u8]> {
    key.map_or(Bound::Unbounded, |key| Bound::Excluded(key.as_slice()))
}

/// Magic, version and their CRC. This format never changes, so that every program can report a
/// newer version.
pub(super) fn prelude(version: u32) -> [u8; PRELUDE_BYTES] {
    let mut prelude = [0; PRELUDE_BYTES];
    prelude[..8].copy_from_slice(&SNAPSHOT_MAGIC);
    prelude[8..12].copy_from_slice(&version.to_le_bytes());
    let crc = crc32fast::hash(&prelude[..12]);
    prelude[12..].copy_from_slice(&crc.to_le_bytes());
    prelude
}
