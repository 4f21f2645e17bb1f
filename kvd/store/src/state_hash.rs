//! The hash that replicas compare at consistency checkpoints, which are fixed positions of the log.
//!
//! The rolling hash of a store covers all commands and their results. It does not detect a value
//! that was damaged in memory, or that faulty hardware stored incorrectly, until a result depends
//! on it. The state hash therefore also includes a slice of the stored elements. The position and
//! the history determine where the slice begins. It ends at a limit of keys and bytes; after the
//! last key it continues with the first one. A small store is hashed completely at each checkpoint,
//! a large one over time.
//!
//! The constants below limit the cost of one hash regardless of the size of the store, so it is
//! computed in the main loop. See `docs/dev/design/009`.

use std::borrow::Borrow;
use std::ops::Bound;

use kvd_api::codec;

use super::data::Data;
use super::hash::Hasher;
use super::history::History;
use super::map::CowMap;
use super::record::Record;
use super::session::Session;
use super::store::Store;
use crate::mark::Mark;

/// Identifies the algorithm. Hashes of different algorithms are never compared. It includes
/// [`HASH_ALGORITHM`](super::HASH_ALGORITHM) but has its own numbers: when that one changes, this
/// one must change too.
pub const STATE_HASH_ALGORITHM: u8 = 1;

/// The most keys in one slice.
const SLICE_KEYS: usize = 1024;
/// The most sessions in one slice.
const SLICE_SESSIONS: usize = 64;
/// The most leases in one slice.
const SLICE_LEASES: usize = 256;
/// The most past records in one slice.
const SLICE_PAST: usize = 256;
/// A slice ends with the element that reaches this size, so it can exceed it by one value.
const SLICE_BYTES: usize = 1 << 20;

/// The approximate size of an element without its variable parts.
const ELEMENT_BYTES: usize = 64;

impl Store {
    /// Hashes the present state: everything that was applied, its results, and a slice of the
    /// contents. Equal replicas have the same hash, whether they applied all entries or started
    /// from a snapshot.
    pub fn state_hash(&self) -> u64 {
        let mut hasher = Hasher::new(self.hash);
        for word in [self.applied, self.revision, self.log_time_ms] {
            hasher.word(word);
        }
        hasher.word(self.members.recount());
        let chosen = hasher.finish();
        note_data(&mut hasher, &self.data, chosen);
        hasher.word(self.sessions.len() as u64);
        slice(
            self.sessions.by_id(),
            chosen,
            SLICE_SESSIONS,
            |id, session| note_session(&mut hasher, *id, session),
        );
        hasher.word(self.machines.len() as u64);
        for (name, machine) in self.machines.iter() {
            hasher.bytes(name.as_bytes());
            hasher.word(u64::from(machine.version));
            note_data(&mut hasher, &machine.data, chosen);
        }
        if let Some(history) = &self.history {
            hasher.word(self.leases.len() as u64);
            slice(self.leases.by_id(), chosen, SLICE_LEASES, |id, lease| {
                hasher.word(*id);
                hasher.word(lease.ttl_ms);
                hasher.word(lease.due_ms);
                ELEMENT_BYTES
            });
            note_history(&mut hasher, history, chosen);
        }
        if let Some(table) = self.etcd() {
            hasher.bytes(&codec::extend(Vec::new(), table));
        }
        if let Some(notes) = self.notes.as_deref() {
            hasher.bytes(&codec::extend(Vec::new(), notes));
        }
        if self.rights.changed_at() > 0 || self.is_guarded() {
            hasher.word(self.rights.digest());
            hasher.word(self.leases.owners.len() as u64);
        }
        if let Some(offset_ms) = self.clock_offset_ms {
            hasher.word(offset_ms.cast_unsigned());
        }
        if let Some(roster) = self.roster.as_deref() {
            hasher.bytes(&codec::extend(Vec::new(), roster));
        }
        if let Some(index) = self.version_8_since {
            hasher.word(index);
        }
        if let Some(version) = self.version_9 {
            hasher.word(version.is_history_managed.into());
        }
        if let Some(version) = &self.version_10 {
            hasher.bytes(&codec::extend(Vec::new(), version));
        }
        hasher.finish()
    }
}

/// Adds the limits and some revisions. What was dropped but not freed yet is left out, because
/// replicas free it at their own pace.
fn note_history(hasher: &mut Hasher, history: &History, chosen: u64) {
    for word in [
        history.first,
        history.added_bytes,
        history.limits.max_age_ms,
        history.limits.max_bytes,
    ] {
        hasher.word(word);
    }
    let dropped = history
        .changes
        .count_before(Bound::Included(&history.first));
    let kept = history.changes.len() - dropped;
    if kept == 0 {
        return;
    }
    let start = usize::try_from(chosen % kept as u64).expect("less than a length");
    let mut bytes = 0;
    let mut keys = 0;
    for (revision, change) in history.changes.iter_at(dropped + start) {
        hasher.word(*revision);
        hasher.word(change.dated.log_time_ms);
        hasher.word(change.dated.added_bytes);
        if let Some(signature) = &change.signature {
            hasher.bytes(signature.author.name.as_bytes());
            hasher.word(signature.clock_offset_ms.cast_unsigned());
        }
        for key in change.keys.as_slice() {
            bytes += match history.before(key, *revision) {
                Some(record) => note_record(hasher, record),
                None => {
                    hasher.bytes(key.borrow());
                    ELEMENT_BYTES + key.len()
                }
            };
            keys += 1;
            if keys == SLICE_PAST || bytes >= SLICE_BYTES {
                return;
            }
        }
    }
}

fn note_data(hasher: &mut Hasher, data: &Data, chosen: u64) {
    hasher.word(data.len() as u64);
    slice(data.keys(), chosen, SLICE_KEYS, |key, _| {
        if let Mark(mark @ 1..) = key.record().numbers().mark {
            hasher.word(mark);
        }
        note_record(hasher, key.record())
    });
}

/// Passes the elements of a slice to `take`, which returns the size of each element.
fn slice<K: Ord + Clone, V: Clone>(
    map: &CowMap<K, V>,
    chosen: u64,
    count: usize,
    mut take: impl FnMut(&K, &V) -> usize,
) {
    let len = map.len();
    if len == 0 {
        return;
    }
    let first = usize::try_from(chosen % len as u64).expect("less than a length");
    let elements = map.iter_at(first).chain(map.iter());
    let mut bytes = 0;
    for (key, value) in elements.take(count.min(len)) {
        bytes += take(key, value);
        if bytes >= SLICE_BYTES {
            return;
        }
    }
}

fn note_record(hasher: &mut Hasher, record: &Record) -> usize {
    let numbers = record.numbers();
    hasher.bytes(record.key());
    hasher.bytes(record.value());
    for word in [
        numbers.create_revision,
        numbers.mod_revision,
        numbers.version,
    ] {
        hasher.word(word);
    }
    if numbers.lease != 0 {
        hasher.word(numbers.lease);
    }
    ELEMENT_BYTES + record.bytes()
}

/// The results of a session are left out if they are larger than a slice.
fn note_session(hasher: &mut Hasher, id: u64, session: &Session) -> usize {
    hasher.word(id);
    for word in [
        session.next,
        session.done_below,
        session.kept_bytes,
        session.used_at_ms,
        session.used_at_index,
        u64::from(session.closed),
    ] {
        hasher.word(word);
    }
    if session.kept_bytes > SLICE_BYTES as u64 {
        return ELEMENT_BYTES;
    }
    let encoded = codec::extend(Vec::new(), session);
    hasher.bytes(&encoded);
    ELEMENT_BYTES + encoded.len()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::super::snapshot::{SnapshotContext, SnapshotReader, SnapshotWriter};
    use super::*;
    use kvd_api::auth::{Principal, Role};
    use kvd_api::command::{Command, Op, command_crc};
    use kvd_api::envelope::{CommandEnvelope, SessionRef};
    use kvd_api::limits::StoreLimits;

    fn put(store: &mut Store, key: &str, value: Vec<u8>, session: SessionRef) {
        let op = Op::Put {
            key: Bytes::from(key.to_owned()),
            value: value.into(),
            want_previous: true,
        };
        let command = Command::Op(op).encode();
        let sequence = u64::from(session != SessionRef::None);
        let payload = CommandEnvelope {
            principal: Principal::new(Role::Client, "app").borrowed(),
            session,
            sequence,
            done_below: sequence,
            log_time_ms: 0,
            command_crc: command_crc(&command),
            command: &command,
        }
        .encode();
        store.apply(store.applied_index() + 1, &payload);
    }

    /// A store with this number of keys, each written in its own session.
    fn store(keys: usize) -> Store {
        let mut store = Store::new(StoreLimits::default());
        for key in 0..keys {
            let session = SessionRef::Named(key as u128 + 1);
            put(&mut store, &format!("k{key}"), vec![7; 10], session);
        }
        store
    }

    #[test]
    fn golden_value() {
        assert_eq!(store(20).state_hash(), 0xd223_62d9_40df_f237);
    }

    #[test]
    fn every_value_of_a_small_store_is_seen_though_the_rolling_hash_does_not_see_it() {
        let whole = store(300);
        for key in 0..300 {
            let mut rotten = whole.clone();
            assert!(rotten.rot(format!("k{key}").as_bytes()));
            assert_eq!(rotten.hash(), whole.hash());
            assert_ne!(rotten.state_hash(), whole.state_hash(), "k{key}");
        }
    }

    #[test]
    fn every_value_of_a_large_store_is_seen_in_the_course_of_time() {
        let mut whole = store(5 * SLICE_KEYS);
        let mut rotten = whole.clone();
        assert!(rotten.rot(b"k4711"));
        let mut seen = 0;
        let positions = 200;
        for _ in 0..positions {
            seen += u32::from(rotten.state_hash() != whole.state_hash());
            for store in [&mut whole, &mut rotten] {
                store.skip(store.applied_index() + 1);
            }
        }
        // One in five is expected: 40, with a standard deviation of 6.
        assert!((20..=60).contains(&seen), "{seen} of {positions}");
    }

    #[test]
    fn every_session_of_a_few_is_seen() {
        let whole = store(SLICE_SESSIONS);
        for id in 1..=SLICE_SESSIONS as u64 {
            let mut rotten = whole.clone();
            let session = rotten.sessions.get_mut(id).unwrap();
            let kept = &mut Arc::make_mut(session).kept[0];
            let mut result = kept.result.clone().into_result();
            result.revision ^= 1;
            kept.result = result.into();
            assert_ne!(rotten.state_hash(), whole.state_hash(), "session {id}");
        }
    }

    /// The slice ends soon after its limit, regardless of the size and number of the elements.
    #[test]
    fn a_slice_is_bounded_in_keys_and_in_bytes() {
        for (value_bytes, expected) in [(10, SLICE_KEYS), (SLICE_BYTES / 4, 4), (SLICE_BYTES, 1)] {
            let mut map = CowMap::new();
            let value = Bytes::from(vec![1; value_bytes]);
            for key in 0..3_000_u64 {
                map.insert(key, value.clone());
            }
            let mut taken = 0;
            slice(&map, 2_999, SLICE_KEYS, |_, value: &Bytes| {
                taken += 1;
                value.len()
            });
            assert_eq!(taken, expected, "values of {value_bytes} bytes");
        }
    }

    /// The hash must not include anything that a snapshot lacks: if n3 starts from a snapshot, it
    /// must agree with n1 and n2.
    #[test]
    fn a_restored_store_has_the_same_hash() {
        let mut store = store(2 * SLICE_KEYS);
        put(&mut store, "big", vec![3; SLICE_BYTES], SessionRef::None);
        put(&mut store, "big", vec![4; 10], SessionRef::Named(0xb19));
        let context = SnapshotContext {
            term: 1,
            configuration: Bytes::new(),
            configuration_index: 0,
            members: Vec::new(),
            cluster: 1,
            cluster_version: 1,
        };
        let bytes = SnapshotWriter::new(store.clone(), context).flat_map(|block| block.to_vec());
        let bytes: Vec<u8> = bytes.collect();
        let (_, mut restored) = SnapshotReader::read(StoreLimits::default(), &bytes).unwrap();
        for _ in 0..50 {
            assert_eq!(restored.state_hash(), store.state_hash());
            for store in [&mut store, &mut restored] {
                store.skip(store.applied_index() + 1);
            }
        }
    }
}
