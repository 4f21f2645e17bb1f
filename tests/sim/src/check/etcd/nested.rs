//! Nested transactions in the model.

use std::cmp::Ordering;

use bytes::Bytes;
use kvd_api::command::{CmpOp, OpResult};
use kvd_api::nested::{Action, Comparison, Field, NestedTxn};

use super::{Model, Outcome, Record, is_inside};

/// The way through a transaction that its comparisons choose.
#[derive(Debug, Default)]
pub(super) struct Path<'a> {
    pub(super) branches: Vec<bool>,
    actions: Vec<&'a Action>,
}

impl Model {
    pub(super) fn run_nested(&mut self, txn: &NestedTxn) -> Outcome {
        let Path { branches, actions } = self.path(txn)?;
        let events = self.events.len();
        let mut deleted = Vec::new();
        for action in actions {
            match action {
                Action::Put {
                    key, value, lease, ..
                } => self.put(key, value.clone(), *lease),
                Action::Delete { span, .. } => {
                    deleted.push(self.delete(|key, _| is_inside(key, span)));
                }
                Action::Read { .. } | Action::Txn(_) => {}
            }
        }
        let succeeded = branches[0];
        let ran = OpResult::Ran {
            branches,
            deleted,
            changed: self.events.len() > events,
        };
        Ok((succeeded, vec![ran]))
    }

    fn put(&mut self, key: &Bytes, value: Option<Bytes>, lease: Option<u64>) {
        let new = Record {
            create_revision: self.revision + 1,
            ..Record::default()
        };
        let old = self.data.get(key).cloned().unwrap_or(new);
        let record = Record {
            value: value.unwrap_or(old.value),
            create_revision: old.create_revision,
            mod_revision: self.revision + 1,
            version: old.version + 1,
            lease: lease.unwrap_or(old.lease),
        };
        self.write(key.clone(), Some(record));
    }

    /// Everything is decided in the state before the transaction.
    pub(super) fn path<'a>(&self, txn: &'a NestedTxn) -> Result<Path<'a>, OpResult> {
        if may_write_twice(txn) {
            return Err(OpResult::WrittenTwice { key: Bytes::new() });
        }
        let mut path = Path::default();
        self.follow(txn, &mut path);
        match path.actions.iter().find_map(|it| self.objection(it)) {
            Some(undone) => Err(undone),
            None => Ok(path),
        }
    }

    fn follow<'a>(&self, txn: &'a NestedTxn, path: &mut Path<'a>) {
        let holds = txn.when.iter().all(|it| self.holds(it));
        path.branches.push(holds);
        for action in if holds { &txn.then } else { &txn.otherwise } {
            match action {
                Action::Txn(inner) => self.follow(inner, path),
                _ => path.actions.push(action),
            }
        }
    }

    fn holds(&self, comparison: &Comparison) -> bool {
        let mut inside = self.data.clone();
        inside.retain(|key, _| is_inside(key, &comparison.span));
        if inside.is_empty() {
            let is_value = matches!(comparison.field, Field::Value(_));
            return !is_value && passes(&Record::default(), comparison);
        }
        inside.values().all(|record| passes(record, comparison))
    }

    /// The result with which an action undoes its transaction.
    fn objection(&self, action: &Action) -> Option<OpResult> {
        match action {
            Action::Put {
                key, value, lease, ..
            } => {
                if !self.data.contains_key(key) && (value.is_none() || lease.is_none()) {
                    return Some(OpResult::NoSuchKey);
                }
                let id = lease.unwrap_or(0);
                (id != 0 && !self.leases.contains_key(&id)).then_some(OpResult::NoSuchLease { id })
            }
            Action::Read { revision: 0, .. } | Action::Delete { .. } | Action::Txn(_) => None,
            Action::Read { revision, .. } if *revision > self.revision => {
                Some(OpResult::FutureRevision)
            }
            Action::Read { revision, .. } => {
                (*revision < self.oldest_revision()).then_some(OpResult::Compacted)
            }
        }
    }
}

fn passes(record: &Record, comparison: &Comparison) -> bool {
    let order = match &comparison.field {
        Field::Version(given) => record.version.cast_signed().cmp(given),
        Field::CreateRevision(given) => record.create_revision.cast_signed().cmp(given),
        Field::ModRevision(given) => record.mod_revision.cast_signed().cmp(given),
        Field::Lease(given) => record.lease.cast_signed().cmp(given),
        Field::Value(given) => record.value.cmp(given),
    };
    match comparison.op {
        CmpOp::Equal => order == Ordering::Equal,
        CmpOp::NotEqual => order != Ordering::Equal,
        CmpOp::Less => order == Ordering::Less,
        CmpOp::Greater => order == Ordering::Greater,
    }
}

/// Whether some choice of branches puts a key that another action puts or deletes too.
fn may_write_twice(txn: &NestedTxn) -> bool {
    every_choice(txn).iter().any(|actions| {
        actions.iter().any(|action| match action {
            Action::Put { key, .. } => actions.iter().filter(|it| writes(it, key)).count() > 1,
            _ => false,
        })
    })
}

/// The actions that would run, for each choice of branches.
fn every_choice(txn: &NestedTxn) -> Vec<Vec<&Action>> {
    let mut all = Vec::new();
    for branch in [&txn.then, &txn.otherwise] {
        let mut choices = vec![Vec::new()];
        for action in branch {
            let tails = match action {
                Action::Txn(inner) => every_choice(inner),
                _ => vec![vec![action]],
            };
            let pairs = choices
                .iter()
                .flat_map(|head| tails.iter().map(move |tail| [&head[..], tail].concat()));
            choices = pairs.collect();
        }
        all.extend(choices);
    }
    all
}

fn writes(action: &Action, written: &Bytes) -> bool {
    match action {
        Action::Put { key, .. } => key == written,
        Action::Delete { span, .. } => is_inside(written, span),
        Action::Read { .. } | Action::Txn(_) => false,
    }
}
