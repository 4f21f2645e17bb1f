//! Fills a store, checks that it keeps what it has acknowledged, and empties it.

use bytes::Bytes;
use kvd::client::ClientError;
use kvd::kv::command::{KeyRange, RangeQuery};
use kvd_api::protocol::Consistency;

use super::MIB;
use super::rig::Rig;

/// The most steps that a transaction may have.
pub(super) const STEPS_MAX: usize = 128;

/// Numbered keys below a prefix, all with the same value.
pub(super) struct Lot {
    pub(super) prefix: String,
    /// The keys below this number are acknowledged.
    pub(super) keys: usize,
    value: Bytes,
}

impl Lot {
    pub(super) fn new(prefix: &str, value_bytes: usize) -> Lot {
        Lot {
            prefix: prefix.to_owned(),
            keys: 0,
            value: vec![b'v'; value_bytes].into(),
        }
    }

    pub(super) fn key(&self, number: usize) -> Bytes {
        key(&self.prefix, number).into()
    }

    /// The bytes of keys and values.
    pub(super) fn payload_bytes(&self) -> usize {
        self.keys * (self.key(0).len() + self.value.len())
    }

    /// Tries to add a batch of keys. Returns false if the store is full.
    pub(super) fn try_grow(&mut self, rig: &Rig) -> Result<bool, ClientError> {
        let end = self.keys + (MIB / 2 / self.value.len()).clamp(1, STEPS_MAX);
        let batch = (self.keys..end).fold(rig.client.txn(), |batch, number| {
            batch.put(self.key(number), self.value.clone())
        });
        match rig.wait(batch.run()) {
            Ok(_) => self.keys = end,
            Err(ClientError::Refused(refusal)) if refusal.is_out_of_memory() => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    /// As `try_grow`, but outlasts a passing shortage.
    pub(super) fn grow(&mut self, rig: &Rig) -> bool {
        rig.insist("a write", || self.try_grow(rig))
    }

    /// Adds a batch, for which the store must find room sooner or later.
    pub(super) fn must_grow(&mut self, rig: &Rig) {
        rig.insist("a write that fits", || {
            self.grow(rig).then_some(()).ok_or("the memory is full")
        });
    }

    pub(super) fn must_reach(&mut self, rig: &Rig, payload_bytes: usize) {
        rig.note(format!("{} grows to {payload_bytes} bytes", self.prefix));
        while self.payload_bytes() < payload_bytes {
            self.must_grow(rig);
        }
    }

    /// Adds keys until the store is full.
    pub(super) fn fill(&mut self, rig: &Rig) {
        while self.grow(rig) {}
        rig.note(format!("full with {} keys in {}", self.keys, self.prefix));
    }

    pub(super) fn assert_kept(&self, rig: &Rig) {
        let Some(last) = self.keys.checked_sub(1) else {
            return;
        };
        let (start, end) = (self.key(0), self.key(self.keys));
        let query = RangeQuery {
            count_only: true,
            ..RangeQuery::new(KeyRange::Between { start, end })
        };
        let count = || rig.wait(rig.client.read(query.clone(), Consistency::Linearizable));
        let count = rig.insist("a count", count).result.count;
        assert_eq!(count, self.keys as u64, "the keys in {}", self.prefix);
        let found = rig.insist("a get", || rig.wait(rig.client.get(self.key(last))));
        assert!(found.is_some_and(|it| it.value == self.value));
    }
}

pub(super) fn key(prefix: &str, number: usize) -> String {
    format!("{prefix}{number:08}")
}

pub(super) fn delete(rig: &Rig, prefix: &str) {
    rig.kvctl(&format!("del --prefix {prefix} -y"));
}

/// Drops the history. A compaction keeps the newest revision, so a write comes first if it can.
pub(super) fn compact(rig: &Rig) {
    let _ = rig.wait(rig.client.put("later", "1"));
    rig.kvctl("compact");
}

/// Does what the refusal of a full store advises, and checks that this helps.
pub(super) fn assert_remedy_helps(rig: &Rig, prefix: &str) {
    delete(rig, prefix);
    compact(rig);
    Lot::new("afterwards/", 4096).must_grow(rig);
    rig.assert_alive();
}
