//! Makes random requests. It learns the state from etcd's answers, so that many requests hit a
//! boundary: the version of a key, the compacted revision, the next revision.

use std::collections::BTreeSet;

use bytes::Bytes;
use kvd_etcd_proto::json::Json as _;
use kvd_etcd_proto::{
    CompactionRequest, DeleteRangeRequest, KeyValue, LeaseGrantRequest, LeaseId,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest,
};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::request::{Request, list, number};
use super::transactions::{delete_step, put_step, range_step};

#[rustfmt::skip]
const KEYS: &[&[u8]] = &[
    b"\0", b"\0\0", b"\x01", b"/", b"/a", b"/a/", b"/a/1", b"/a/2", b"/a/3", b"/a0", b"/b/1",
    b"/b/2", b"a", b"a\0", b"a\0b", b"a\xff", b"a\xff\xff", b"b", b"c d\n", b"\xc3\xa9", b"\x80",
    b"\xfe", b"\xff", b"\xff\xff",
];
const LEASES: &[i64] = &[1, 2, 3, 0x694d_7f3a_1c20, -1, -7, i64::MAX, i64::MIN];

/// A lease with one of these ids may have any time to live. It is revoked at once.
pub(super) const FLEETING_LEASES: &[i64] = &[0, 77];

/// All other leases outlast the test.
const LASTING_SECONDS: i64 = 100_000;

/// etcd sends a watcher at most 1,000 past revisions at a time. `Watches::flush` needs all at once.
const MAX_HISTORY: i64 = 500;

pub(super) struct Generator {
    rng: StdRng,
    pub(super) revision: i64,
    pub(super) compacted: i64,
    leases: BTreeSet<i64>,
    /// The keys of a recent answer.
    seen: Vec<KeyValue>,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Generator {
        Generator {
            rng: StdRng::seed_from_u64(seed),
            revision: 1,
            compacted: 0,
            leases: BTreeSet::new(),
            seen: Vec::new(),
        }
    }

    pub(super) fn observe(&mut self, request: &Request, answer: &Value) {
        if answer["header"].is_null() {
            return;
        }
        self.revision = number(&answer["header"]["revision"]);
        match request {
            Request::Compact(it) => self.compacted = it.revision,
            Request::Grant(it) if LEASES.contains(&it.id) => drop(self.leases.insert(it.id)),
            Request::Revoke(it) => drop(self.leases.remove(&it.id)),
            Request::Range(it) if it.sort_target == 0 && list(&answer["kvs"]).len() > 1 => {
                self.seen = Vec::read(&answer["kvs"]).expect("etcd's keys");
            }
            _ => {}
        }
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        self.rng.random_range(0..end)
    }

    pub(super) fn one_of<T: Clone>(&mut self, choices: &[T]) -> T {
        choices.choose(&mut self.rng).expect("a choice").clone()
    }

    /// The default, or with this probability something else.
    pub(super) fn maybe<T: Default>(&mut self, probability: f64, make: fn(&mut Self) -> T) -> T {
        if self.chance(probability) {
            make(self)
        } else {
            T::default()
        }
    }

    pub(super) fn request(&mut self) -> Request {
        match self.below(100) {
            0..25 => Request::Range(self.range()),
            25..47 => Request::Put(self.put()),
            47..52 => Request::Delete(self.delete()),
            52..80 => Request::Txn(self.transaction()),
            80..82 => self.refused_compaction(),
            82..86 => self.invalid_request(),
            _ => self.lease_request(),
        }
    }

    pub(super) fn key(&mut self) -> Bytes {
        Bytes::from_static(self.one_of(KEYS))
    }

    /// A key and the end of its range: a prefix, all keys, all from the key on, an empty range, or
    /// the keys up to any other, which may be lower.
    pub(super) fn span(&mut self) -> (Bytes, Bytes) {
        let (key, zero) = (self.key(), Bytes::from_static(b"\0"));
        match self.below(10) {
            0..3 => (key.clone(), end_of_prefix(&key)),
            3..5 => (zero.clone(), zero),
            5 => (key, zero),
            6 => (key.clone(), key),
            _ => (key, self.key()),
        }
    }

    pub(super) fn key_or_span(&mut self, share_of_spans: f64) -> (Bytes, Bytes) {
        if self.chance(share_of_spans) {
            self.span()
        } else {
            (self.key(), Bytes::new())
        }
    }

    pub(super) fn value(&mut self) -> Bytes {
        match self.below(4) {
            0 => Bytes::from_static(self.one_of(&[&b""[..], b"\0", b"v", b"\xff"])),
            _ => (0..=self.below(12)).map(|_| self.rng.random()).collect(),
        }
    }

    /// A key as it was a moment ago, or one that does not exist.
    pub(super) fn seen(&mut self) -> KeyValue {
        let seen = self.seen.choose(&mut self.rng).cloned();
        seen.unwrap_or_else(|| KeyValue {
            key: self.key(),
            ..KeyValue::default()
        })
    }

    pub(super) fn near(&mut self, number: i64) -> i64 {
        number.saturating_add(self.one_of(&[-1, 0, 0, 1]))
    }

    /// Mostly a lease that exists.
    pub(super) fn lease(&mut self) -> i64 {
        let live = self.leases.iter().copied().choose(&mut self.rng);
        let live = live.filter(|_| self.chance(0.6));
        live.unwrap_or_else(|| self.one_of(LEASES))
    }

    fn kept_revision(&mut self) -> i64 {
        let first = self.compacted.max(self.revision - MAX_HISTORY).max(1);
        self.rng.random_range(first..=self.revision)
    }

    fn any_revision(&mut self) -> i64 {
        match self.below(12) {
            0..2 => self.near(self.compacted),
            2..4 => self.near(self.revision),
            4 => self.one_of(&[1, -1, -5, i64::MAX, i64::MIN]),
            _ => self.kept_revision(),
        }
    }

    fn bound(&mut self) -> i64 {
        let seen = self.seen();
        let revision = self.one_of(&[seen.mod_revision, seen.create_revision, self.revision, -1]);
        self.near(revision)
    }

    pub(super) fn range(&mut self) -> RangeRequest {
        let (key, range_end) = self.key_or_span(0.8);
        RangeRequest {
            key,
            range_end,
            limit: self.maybe(0.4, |it| it.one_of(&[1, 1, 2, 3, 5, 10, -1, i64::MAX])),
            revision: self.maybe(0.35, Self::any_revision),
            sort_order: self.maybe(0.4, |it| it.one_of(&[1, 2])),
            sort_target: self.maybe(0.4, |it| it.one_of(&[1, 2, 3, 4])),
            serializable: self.chance(0.15),
            keys_only: self.chance(0.15),
            count_only: self.chance(0.1),
            min_mod_revision: self.maybe(0.08, Self::bound),
            max_mod_revision: self.maybe(0.08, Self::bound),
            min_create_revision: self.maybe(0.08, Self::bound),
            max_create_revision: self.maybe(0.08, Self::bound),
        }
    }

    pub(super) fn put(&mut self) -> PutRequest {
        let (ignore_value, ignore_lease) = (self.chance(0.08), self.chance(0.08));
        PutRequest {
            key: self.key(),
            value: self.maybe(if ignore_value { 0.0 } else { 1.0 }, Self::value),
            lease: self.maybe(if ignore_lease { 0.0 } else { 0.35 }, Self::lease),
            prev_kv: self.chance(0.4),
            ignore_value,
            ignore_lease,
        }
    }

    pub(super) fn delete(&mut self) -> DeleteRangeRequest {
        let (key, range_end) = self.key_or_span(0.3);
        let prev_kv = self.chance(0.5);
        DeleteRangeRequest {
            key,
            range_end,
            prev_kv,
        }
    }

    /// A compaction that succeeds, unless the same one came before.
    pub(super) fn compaction(&mut self) -> Request {
        let kept = self.kept_revision();
        Request::Compact(CompactionRequest {
            revision: self.one_of(&[kept, kept, kept, self.revision]),
            physical: self.chance(0.5),
        })
    }

    fn refused_compaction(&mut self) -> Request {
        let (old, new) = (self.compacted, self.revision + 1);
        Request::Compact(CompactionRequest {
            revision: self.one_of(&[old, old - 1, 0, -1, new, new, i64::MAX]),
            physical: self.chance(0.5),
        })
    }

    fn invalid_request(&mut self) -> Request {
        let (mut range, mut delete) = (self.range(), self.delete());
        match self.below(10) {
            0 => range.sort_order = self.one_of(&[3, -1]),
            1 => range.sort_target = self.one_of(&[5, -1]),
            2..4 => range.key.clear(),
            4..6 => {
                delete.key.clear();
                return Request::Delete(delete);
            }
            _ => return Request::Put(self.invalid_put()),
        }
        Request::Range(range)
    }

    pub(super) fn invalid_put(&mut self) -> PutRequest {
        let mut put = self.put();
        match self.below(3) {
            0 => put.key.clear(),
            1 => (put.ignore_value, put.value) = (true, Bytes::from_static(b"v")),
            _ => (put.ignore_lease, put.lease) = (true, self.lease()),
        }
        put
    }

    fn lease_request(&mut self) -> Request {
        let id = self.maybe(0.95, Self::lease);
        match self.below(14) {
            0..3 => Request::Grant(LeaseGrantRequest {
                id: self.one_of(LEASES),
                ttl: LASTING_SECONDS + self.rng.random_range(0..LASTING_SECONDS),
            }),
            3..5 => Request::Grant(LeaseGrantRequest {
                id: self.one_of(FLEETING_LEASES),
                ttl: self.one_of(&[-5, 0, 1, 2, 3, 9_000_000_000, 9_000_000_001, i64::MAX]),
            }),
            5..7 => Request::Revoke(LeaseId { id }),
            7..9 => Request::KeepAlive(LeaseId { id }),
            9..13 => Request::TimeToLive(LeaseTimeToLiveRequest {
                id,
                keys: self.chance(0.7),
            }),
            _ => Request::Leases,
        }
    }

    pub(super) fn watcher(&mut self) -> WatchCreateRequest {
        let (key, range_end) = self.key_or_span(0.75);
        WatchCreateRequest {
            key: if self.chance(0.05) { Bytes::new() } else { key },
            range_end,
            start_revision: self.maybe(0.7, Self::start_revision),
            progress_notify: self.chance(0.2),
            filters: self.maybe(0.3, |it| it.one_of(&[&[0][..], &[1], &[0, 1], &[9]]).into()),
            prev_kv: self.chance(0.5),
            watch_id: self.maybe(0.4, |it| it.one_of(&[1, 2, 3, -7])),
            fragment: self.chance(0.2),
        }
    }

    fn start_revision(&mut self) -> i64 {
        let is_recent = self.revision - self.compacted < MAX_HISTORY;
        match self.below(8) {
            0 => self.revision + self.one_of(&[0, 1, 2, 10]),
            1..3 => (self.compacted - self.one_of(&[1, 1, 50])).max(0),
            3..5 if is_recent => self.compacted,
            _ => self.kept_revision(),
        }
    }
}

fn end_of_prefix(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|byte| *byte != 0xff) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat().into(),
        None => Bytes::from_static(b"\0"),
    }
}

/// Requests beyond 1,024 keys and 1 MiB, where kvd's own API divides an answer, and beyond the
/// limits of etcd. They leave no keys behind.
pub(super) fn large_requests() -> Vec<Request> {
    let put = |number: usize, bytes: usize| PutRequest {
        key: format!("large/{number:04}").into(),
        value: vec![b'x'; bytes].into(),
        prev_kv: true,
        ..PutRequest::default()
    };
    let txn = |success| {
        Request::Txn(TxnRequest {
            success,
            ..TxnRequest::default()
        })
    };
    let range = RangeRequest {
        key: "large/".into(),
        range_end: "large0".into(),
        ..RangeRequest::default()
    };
    let delete = DeleteRangeRequest {
        key: range.key.clone(),
        range_end: range.range_end.clone(),
        prev_kv: true,
    };
    let batch = |first| (first..first + 128).map(|n| put_step(put(n, 1))).collect();
    let mut requests = (0..1100)
        .step_by(128)
        .map(batch)
        .map(txn)
        .collect::<Vec<_>>();
    let sizes = [1_500_000, 1_600_000, 2_200_000];
    requests.extend(sizes.map(|bytes| Request::Put(put(0, bytes))));
    requests.extend([
        Request::Range(range.clone()),
        txn(vec![put_step(put(1, 700_000)), range_step(range.clone())]),
        txn(vec![delete_step(delete), range_step(range)]),
    ]);
    requests
}
