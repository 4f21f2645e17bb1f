//! A store, beside the plain list of all its changes.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, KeyRange, KeyValue, Op, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::history::{HistoryChange, KeyChange};
use kvd_api::limits::StoreLimits;
use kvd_api::nested::{Action, NestedTxn};
use kvd_api::span::Span;
use kvd_store::history::{Event, Item};
use kvd_store::{Applied, Store};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Row {
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    pub(super) created: u64,
    pub(super) modified: u64,
    pub(super) version: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Change {
    pub(super) revision: u64,
    pub(super) key: Bytes,
    pub(super) now: Option<Row>,
    pub(super) previous: Option<Row>,
}

pub(super) struct Model {
    pub(super) store: Store,
    pub(super) rng: StdRng,
    pub(super) steps: usize,
    /// After a large deletion, the summary may refuse a watcher that has missed nothing.
    pub(super) has_merged_deletions: bool,
    rows: BTreeMap<Bytes, Row>,
    changes: Vec<Change>,
}

impl Row {
    pub(super) fn of(item: Item<'_>) -> Row {
        Row {
            key: Bytes::copy_from_slice(item.key),
            value: item.value().into(),
            created: item.create_revision,
            modified: item.mod_revision,
            version: item.version,
        }
    }
}

impl From<KeyValue> for Row {
    fn from(item: KeyValue) -> Row {
        Row {
            key: item.key,
            value: item.value,
            created: item.create_revision,
            modified: item.mod_revision,
            version: item.version,
        }
    }
}

impl Change {
    pub(super) fn of((revision, event): (u64, Option<Event<'_>>)) -> Option<Change> {
        event.map(|event| Change {
            revision,
            key: Bytes::copy_from_slice(event.key),
            now: event.now.map(Row::of),
            previous: event.previous.map(Row::of),
        })
    }
}

impl From<KeyChange> for Change {
    fn from(change: KeyChange) -> Change {
        Change {
            revision: change.revision,
            key: change.key,
            now: change.now.map(Row::from),
            previous: change.previous.map(Row::from),
        }
    }
}

fn name(prefix: &str, number: usize) -> Bytes {
    format!("{prefix}{number:05}").into()
}

impl Model {
    pub(super) fn new(seed: u64) -> Model {
        let mut model = Model {
            store: Store::new(StoreLimits::default()),
            rng: StdRng::seed_from_u64(seed),
            steps: 0,
            has_merged_deletions: false,
            rows: BTreeMap::new(),
            changes: Vec::new(),
        };
        model.apply(Command::BeginVersion9);
        model.apply(NestedTxn::of(Vec::<Action>::new()).into());
        model.fill("c", 0..3);
        model
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.random_range(0..all.len())]
    }

    /// A few keys are busy.
    pub(super) fn key(&mut self) -> Bytes {
        let keys = self.pick(&[2, 2, 30, 3_000]);
        name(
            self.pick(&["a", "a", "a", "b", "c"]),
            self.rng.random_range(0..keys),
        )
    }

    pub(super) fn range(&mut self) -> KeyRange {
        let (start, end) = (self.key(), self.key());
        match self.rng.random_range(0..8) {
            0 => KeyRange::All,
            1 | 2 => KeyRange::Between { start, end },
            3 => KeyRange::Key(start),
            length => KeyRange::Prefix(start.slice(..[1, 1, 4, 5][length - 4])),
        }
    }

    pub(super) fn kept_revision(&mut self) -> u64 {
        self.rng
            .random_range(self.store.oldest_revision()..=self.store.revision())
    }

    pub(super) fn step(&mut self) {
        self.steps += 1;
        match self.rng.random_range(0..24) {
            0 => {
                let (prefix, count) = (self.pick(&["a", "b"]), self.pick(&[300, 300, 2_500]));
                self.fill(prefix, 0..count);
            }
            1 => {
                let prefix = self.pick(&["a", "a001", "b0", "a0000"]);
                self.delete(prefix);
            }
            2 | 3 => {
                let revision = self.kept_revision();
                self.cut(revision);
            }
            4 => {
                let keys = self.pick(&[1, 100, 100_000]);
                self.store.free_history(keys);
            }
            5..8 => {
                let key = self.key();
                self.delete(std::str::from_utf8(&key).unwrap());
            }
            8 => {
                // More past records of one key than a walk steps over.
                for _ in 0..20 {
                    self.put_all(vec![name("a", 1), name("b", 1)]);
                }
            }
            _ => {
                let key = self.key();
                for _ in 0..self.pick(&[1, 1, 4]) {
                    self.put_all(vec![key.clone()]);
                }
            }
        }
    }

    /// One revision, whose keys are not in order.
    pub(super) fn fill(&mut self, prefix: &str, numbers: Range<usize>) {
        let (even, odd): (Vec<_>, Vec<_>) = numbers.partition(|number| number % 2 == 0);
        self.put_all(
            odd.into_iter()
                .chain(even)
                .map(|number| name(prefix, number))
                .collect(),
        );
    }

    fn put_all(&mut self, keys: Vec<Bytes>) {
        let revision = self.store.revision() + 1;
        let mut actions = Vec::new();
        for key in keys {
            let value = Bytes::from(self.rng.random_range(0..50).to_string());
            let old = self.rows.get(&key);
            let row = Row {
                key: key.clone(),
                value: value.clone(),
                created: old.map_or(revision, |old| old.created),
                modified: revision,
                version: old.map_or(1, |old| old.version + 1),
            };
            self.note(revision, key.clone(), Some(row));
            actions.push(Action::Put {
                key,
                value: Some(value),
                lease: Some(0),
                want_previous: false,
            });
        }
        self.apply(NestedTxn::of(actions).into());
        assert_eq!(self.store.revision(), revision);
    }

    pub(super) fn delete(&mut self, prefix: &str) {
        let keys = self
            .rows
            .keys()
            .filter(|key| key.starts_with(prefix.as_bytes()));
        let keys: Vec<Bytes> = keys.cloned().collect();
        self.has_merged_deletions |= keys.len() > 1_000;
        for key in keys {
            self.note(self.store.revision() + 1, key, None);
        }
        self.apply(Command::Op(Op::Delete {
            range: KeyRange::Prefix(prefix.to_owned().into()),
            want_previous: false,
        }));
    }

    pub(super) fn cut(&mut self, revision: u64) {
        self.apply(Command::History(HistoryChange::Cut { revision }));
    }

    fn note(&mut self, revision: u64, key: Bytes, now: Option<Row>) {
        let previous = self.rows.remove(&key);
        self.rows.extend(now.clone().map(|row| (key.clone(), row)));
        self.changes.push(Change {
            revision,
            key,
            now,
            previous,
        });
    }

    fn apply(&mut self, command: Command) {
        let (command, node) = (command.encode(), Principal::new(Role::Internal, ""));
        let envelope = CommandEnvelope {
            principal: node.borrowed(),
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            log_time_ms: 0,
            command_crc: command_crc(&command),
            command: &command,
        };
        let applied = self
            .store
            .apply(self.store.applied_index() + 1, &envelope.encode());
        assert!(matches!(applied, Applied::Done { .. }), "{applied:?}");
    }

    pub(super) fn changes(&self, range: &KeyRange, from: u64) -> Vec<Change> {
        let span = Span::from(range);
        let later = &self.changes[self
            .changes
            .partition_point(|change| change.revision < from)..];
        later
            .iter()
            .filter(|change| span.contains(&change.key))
            .cloned()
            .collect()
    }

    pub(super) fn rows(&self, range: &KeyRange, revision: u64) -> Vec<Row> {
        let span = Span::from(range);
        let mut rows = self.rows.clone();
        for change in self.changes(range, revision + 1).into_iter().rev() {
            rows.remove(&change.key);
            rows.extend(change.previous.map(|row| (change.key, row)));
        }
        rows.into_values()
            .filter(|row| span.contains(&row.key))
            .collect()
    }
}
