//! Runs one command on the data. Either all of its changes take effect or none.

use std::borrow::Borrow;
use std::ops::Bound;

use bytes::Bytes;
use kvd_api::access::Keys;
use kvd_api::command::table::Reads;
use kvd_api::command::{
    CommandResult, Compare, KeyRange, KeyValue, Op, OpResult, RangeQuery, RangeResult, Test, Txn,
};
use kvd_api::limits::StoreLimits;
use kvd_api::span::Span;
use kvd_api::transaction::{Condition, Step, Transaction};

use super::data::Data;
use super::history::Effect;
use super::key::Key;
use super::lease::LeaseTable;
use super::record::{Numbers, Record};
use super::store::Store;
use crate::mark::Mark;

/// The remaining room in an answer.
#[doc(hidden)]
#[derive(Debug)]
pub struct Room {
    items: usize,
    bytes: usize,
    empty: bool,
}

/// The size of an item in an answer without its key and value.
const ITEM_BYTES: usize = 32;

impl Room {
    pub(crate) fn new(limits: &StoreLimits) -> Room {
        Room {
            items: limits.answer_items,
            bytes: limits.answer_bytes,
            empty: true,
        }
    }

    /// Takes room for one item. The first item always fits, because it could never be read
    /// otherwise.
    pub fn take(&mut self, bytes: usize) -> bool {
        let bytes = bytes + ITEM_BYTES;
        if !self.empty && (self.items == 0 || self.bytes < bytes) {
            return false;
        }
        self.empty = false;
        self.items = self.items.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
        true
    }
}

/// The size of a record in the answer to a query.
fn answer_bytes(record: &Record, query: &RangeQuery) -> usize {
    if query.keys_only {
        record.key().len()
    } else {
        record.bytes()
    }
}

/// A record as a query returns it.
fn answer_item(record: &Record, query: &RangeQuery) -> KeyValue {
    if query.keys_only {
        record.to_item_without_value()
    } else {
        record.to_item()
    }
}

/// The elements of a range. With `after`, only those with a greater key.
pub(super) fn elements<'a>(
    data: &'a Data,
    range: &KeyRange,
    after: Option<&Bytes>,
) -> impl Iterator<Item = (&'a Key, &'a Record)> + use<'a> {
    let (start, end) = range.bounds();
    let start = latest(start, after);
    data.iter_from(start.as_ref().map(|key| &key[..]))
        .take_while(move |(key, _)| is_before((*key).borrow(), &end))
}

/// The elements of a span.
pub(crate) fn elements_of<'a>(
    data: &'a Data,
    span: &'a Span,
) -> impl Iterator<Item = (&'a Key, &'a Record)> {
    let from = data.iter_from(Bound::Included(&span.start()[..]));
    from.take_while(|(key, _)| span.contains((*key).borrow()))
}

/// The later one of the start of a range and the last key of the previous page.
fn latest(start: Bound<Bytes>, after: Option<&Bytes>) -> Bound<Bytes> {
    let Some(after) = after else { return start };
    match start {
        Bound::Included(key) if key > *after => Bound::Included(key),
        Bound::Excluded(key) if key > *after => Bound::Excluded(key),
        Bound::Included(_) | Bound::Excluded(_) | Bound::Unbounded => {
            Bound::Excluded(after.clone())
        }
    }
}

fn is_before(key: &[u8], end: &Bound<Bytes>) -> bool {
    match end {
        Bound::Unbounded => true,
        Bound::Included(end) => key <= &end[..],
        Bound::Excluded(end) => key < &end[..],
    }
}

/// Answers a query outside of a transaction.
pub(crate) fn query(
    data: &Data,
    query: &RangeQuery,
    revision: u64,
    limits: &StoreLimits,
) -> RangeResult {
    read(data, query, revision, &mut Room::new(limits))
}

fn read(data: &Data, query: &RangeQuery, revision: u64, room: &mut Room) -> RangeResult {
    if query.count_only {
        return RangeResult {
            items: Vec::new(),
            count: count(data, (&query.range).into(), query.after.as_deref()),
            more: false,
            revision,
        };
    }
    let limit = if query.limit == 0 {
        usize::MAX
    } else {
        query.limit as usize
    };
    let mut items = Vec::new();
    let mut take = |record: &Record| {
        let fits = items.len() < limit && room.take(answer_bytes(record, query));
        items.extend(fits.then(|| answer_item(record, query)));
        fits
    };
    let more = match (&query.range, query.after.as_ref()) {
        // Most reads are of one key, which needs no iterator.
        (KeyRange::Key(key), None) => !data.get(key).is_none_or(take),
        (range, after) => !elements(data, range, after).all(|(_, record)| take(record)),
    };
    RangeResult {
        count: items.len() as u64,
        items,
        more,
        revision,
    }
}

/// The number of these keys that exist. With `after`, only the greater ones are counted.
pub(crate) fn count(data: &Data, keys: Keys<'_>, after: Option<&[u8]>) -> u64 {
    keys.with_bounds(|first, end| {
        let after = after.filter(|after| *after >= first);
        let start = after.map_or(Bound::Included(first), Bound::Excluded);
        count_between(data, start, end) as u64
    })
}

fn count_between(data: &Data, start: Bound<&[u8]>, end: Bound<&[u8]>) -> usize {
    let before_end = match end {
        Bound::Unbounded => data.len(),
        // `count_before` takes a bound as the start of a range, but this is the end of one.
        // Included and excluded therefore change places.
        Bound::Included(key) => data.count_before(Bound::Excluded(key)),
        Bound::Excluded(key) => data.count_before(Bound::Included(key)),
    };
    before_end.saturating_sub(data.count_before(start))
}

/// A key that a command has changed.
#[derive(Debug)]
pub(crate) struct Changed {
    /// It has the previous record if there is one, or else the new one.
    pub(crate) key: Key,
    pub(crate) effect: Effect,
}

impl Changed {
    pub(crate) fn by_write(old: Option<Key>, new: Key) -> Changed {
        Changed {
            effect: if old.is_some() {
                Effect::Overwritten
            } else {
                Effect::Created
            },
            key: old.unwrap_or(new),
        }
    }

    pub(crate) fn by_removal(key: Key) -> Changed {
        Changed {
            key,
            effect: Effect::Deleted,
        }
    }

    pub(crate) fn existed(&self) -> bool {
        self.effect != Effect::Created
    }

    /// The key with its previous record.
    pub(crate) fn old(&self) -> Option<&Key> {
        self.existed().then_some(&self.key)
    }
}

/// The changed keys, in the order of the changes. A key that was changed twice is there twice.
pub(crate) type Undo = Vec<Changed>;

/// The data, and the changes that one command has made.
pub(super) struct Changes<'a> {
    pub(super) data: &'a mut Data,
    /// The revision of all writes of the command.
    pub(super) revision: u64,
    mark: Mark,
    pub(super) undo: Undo,
}

/// A running command.
pub(crate) struct Execution<'a> {
    changes: Changes<'a>,
    leases: &'a LeaseTable,
    limits: &'a StoreLimits,
    room: Room,
    reads: Reads,
}

impl Store {
    /// The room of an answer that has at most about this many bytes, in elements of this size.
    #[doc(hidden)]
    pub fn answer_room(&self, bytes: usize, element_bytes: usize) -> Room {
        let mut room = Room::new(&self.limits);
        room.bytes = room.bytes.min(bytes);
        room.items = room.items.min(bytes.div_ceil(element_bytes));
        room
    }

    /// The lease of each of these keys; 0 for none.
    pub fn leases_of(&self, items: &[KeyValue]) -> Vec<u64> {
        let lease_of = |item: &KeyValue| {
            self.data
                .get(&item.key)
                .map_or(0, |record| record.numbers().lease)
        };
        items.iter().map(lease_of).collect()
    }

    /// Begins to run a command that is not nested.
    pub(crate) fn execution(&mut self, reads: Reads) -> Execution<'_> {
        Execution {
            changes: Changes::new(&mut self.data, self.revision, self.authors.mark),
            leases: &self.leases,
            limits: &self.limits,
            room: Room::new(&self.limits),
            reads,
        }
    }
}

impl<'a> Changes<'a> {
    /// Nothing is changed yet. `revision` is the revision of the store before the command.
    pub(super) fn new(data: &'a mut Data, revision: u64, mark: Mark) -> Changes<'a> {
        Changes {
            data,
            mark,
            revision: revision + 1,
            undo: Undo::new(),
        }
    }

    /// The revision of the store after these changes.
    pub(super) fn revision_after(&self) -> u64 {
        self.revision - u64::from(self.undo.is_empty())
    }

    /// Undoes all changes.
    pub(super) fn roll_back(self) {
        for Changed { key, effect } in self.undo.into_iter().rev() {
            if effect != Effect::Created {
                self.data.insert(key.record())
            } else {
                drop(self.data.remove(key.as_slice()))
            }
        }
    }

    /// Writes a key and returns its new version.
    pub(super) fn write(&mut self, key: &[u8], value: &[u8], lease: u64) -> u64 {
        self.write_with(key, lease, |numbers| Record::new(key, value, numbers))
    }

    /// As [`Changes::write`], with the record that `make` creates for the new numbers.
    pub(super) fn write_with(
        &mut self,
        key: &[u8],
        lease: u64,
        make: impl FnOnce(Numbers) -> Record,
    ) -> u64 {
        let revision = self.revision;
        self.data.writes += 1;
        let (old, new) = self.data.write(key, |old| {
            make(Numbers::after(old, revision, lease, self.mark))
        });
        let version = new.record().numbers().version;
        self.undo.push(Changed::by_write(old, new));
        version
    }

    /// Removes a key. Returns whether it existed.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        self.data.deletions += 1;
        let Some(old) = self.data.remove(key) else {
            return false;
        };
        self.undo.push(Changed::by_removal(old));
        true
    }

    /// Removes these keys, and returns how many existed.
    pub(super) fn remove_all(&mut self, keys: Keys<'_>) -> u64 {
        if let Keys::Key(key) = keys {
            return self.remove(key).into();
        }
        keys.with_bounds(|first, end| self.remove_between(Bound::Included(first), end))
    }

    fn remove_between(&mut self, start: Bound<&[u8]>, end: Bound<&[u8]>) -> u64 {
        let count = count_between(self.data, start, end);
        self.data.deletions += 1;
        let known = self.undo.len();
        self.undo.reserve(count);
        let keys = self.data.iter_from(start).take(count);
        self.undo
            .extend(keys.map(|(key, _)| Changed::by_removal(key.clone())));
        for changed in &self.undo[known..] {
            self.data.remove(changed.key.as_slice());
        }
        count as u64
    }
}

impl Execution<'_> {
    pub(crate) fn run_op(self, op: Op) -> (CommandResult, Undo) {
        self.run([Step::Op(op)], true)
    }

    pub(crate) fn run_txn(self, txn: Txn) -> (CommandResult, Undo) {
        let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
        let ops = if succeeded { txn.then } else { txn.otherwise };
        self.run(ops.into_iter().map(Step::Op), succeeded)
    }

    pub(crate) fn run_transaction(self, transaction: Transaction) -> (CommandResult, Undo) {
        if let Some(key) = transaction.written_twice() {
            let key = key.clone();
            return self.undone(OpResult::WrittenTwice { key });
        }
        let succeeded = transaction.when.iter().all(|condition| match condition {
            Condition::Key(compare) => self.holds(compare),
            Condition::Lease { key, op, lease } => {
                let record = self.changes.data.get(key);
                op.holds(&record.map_or(0, |record| record.numbers().lease), lease)
            }
            Condition::Held { fence } => self.leases.is_held(*fence),
            _ => crate::unknown_variant(),
        });
        let steps = if succeeded {
            transaction.then
        } else {
            transaction.otherwise
        };
        self.run(steps, succeeded)
    }

    /// Whether a condition holds. For an absent key all numbers are 0, and a test of its value
    /// fails.
    fn holds(&self, compare: &Compare) -> bool {
        let record = self.changes.data.get(&compare.key[..]);
        let numbers = record.map(Record::numbers).unwrap_or_default();
        match &compare.test {
            Test::Absent => record.is_none(),
            Test::Present => record.is_some(),
            Test::Version(op, given) => op.holds(&numbers.version, given),
            Test::CreateRevision(op, given) => op.holds(&numbers.create_revision, given),
            Test::ModRevision(op, given) => op.holds(&numbers.mod_revision, given),
            Test::Value(op, given) => record.is_some_and(|record| op.holds(record.value(), given)),
        }
    }

    fn run(
        mut self,
        steps: impl IntoIterator<Item = Step>,
        succeeded: bool,
    ) -> (CommandResult, Undo) {
        let mut results = Vec::new();
        for step in steps {
            let result = self.step(step);
            if result.is_undone() {
                return self.undone(result);
            }
            results.push(result);
        }
        let result = CommandResult {
            revision: self.changes.revision_after(),
            succeeded,
            results,
        };
        (result, self.changes.undo)
    }

    /// Undoes everything because of this result.
    fn undone(self, result: OpResult) -> (CommandResult, Undo) {
        let result = CommandResult {
            revision: self.changes.revision - 1,
            succeeded: false,
            results: vec![result],
        };
        self.changes.roll_back();
        (result, Undo::new())
    }

    fn step(&mut self, step: Step) -> OpResult {
        match step {
            Step::Op(op) => self.op(op),
            Step::PutLeased {
                key,
                value,
                lease,
                want_previous,
            } => {
                if self.leases.contains(lease) {
                    self.put(&key, &value, lease, want_previous)
                } else {
                    OpResult::NoSuchLease { id: lease }
                }
            }
            _ => crate::unknown_variant(),
        }
    }

    fn op(&mut self, op: Op) -> OpResult {
        match op {
            Op::Put {
                key,
                value,
                want_previous,
            } => self.put(&key, &value, 0, want_previous),
            Op::Delete {
                range,
                want_previous,
            } => self.delete(&range, want_previous),
            Op::Increment { key, by } => self.increment(&key, by),
            Op::Range(query) => self.read(&query),
        }
    }

    fn read(&mut self, query: &RangeQuery) -> OpResult {
        let revision = self.changes.revision_after();
        let result = read(self.changes.data, query, revision, &mut self.room);
        let has_own_limit = query.limit != 0 && result.items.len() == query.limit as usize;
        if self.reads == Reads::Strict && result.more && !has_own_limit {
            self.answer_too_large()
        } else {
            OpResult::Range(result)
        }
    }

    fn answer_too_large(&self) -> OpResult {
        OpResult::AnswerTooLarge {
            limit_bytes: self.limits.answer_bytes as u64,
        }
    }

    fn put(&mut self, key: &[u8], value: &[u8], lease: u64, want_previous: bool) -> OpResult {
        let mut previous = None;
        if want_previous && let Some(record) = self.changes.data.get(key) {
            if !self.room.take(record.bytes()) {
                return self.answer_too_large();
            }
            previous = Some(record.to_item());
        }
        OpResult::Put {
            version: self.changes.write(key, value, lease),
            previous,
        }
    }

    fn delete(&mut self, range: &KeyRange, want_previous: bool) -> OpResult {
        let mut previous = Vec::new();
        if want_previous {
            for (_, record) in elements(self.changes.data, range, None) {
                if !self.room.take(record.bytes()) {
                    return self.answer_too_large();
                }
                previous.push(record.to_item());
            }
        }
        let count = self.changes.remove_all(range.into());
        OpResult::Deleted { count, previous }
    }

    fn increment(&mut self, key: &[u8], by: i64) -> OpResult {
        let record = self.changes.data.get(key);
        let lease = record.map_or(0, |record| record.numbers().lease);
        let number = match record {
            None => Some(0),
            Some(record) => number(record.value()),
        };
        let Some(number) = number else {
            return OpResult::NotANumber;
        };
        let Some(value) = number.checked_add(by) else {
            return OpResult::Overflow;
        };
        let version = self.changes.write(key, value.to_string().as_bytes(), lease);
        OpResult::Incremented { value, version }
    }
}

/// Parses a decimal 64-bit integer: an optional sign and digits.
fn number(text: &[u8]) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}
