//! Transactions that contain transactions and compare whole spans, as those of etcd do.
//!
//! Their results hold no keys and values, so no answer is too large for them. A node that has
//! applied such a transaction reads what it has seen from the history.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{CmpOp, Command};
use crate::span::Span;

mod decode;
#[cfg(test)]
mod tests;

/// The most levels of a transaction, including the outermost one.
pub const DEPTH_MAX: usize = 64;

/// The most comparisons and actions on all levels together.
pub const PARTS_MAX: usize = 16_384;

/// The most keys that the comparisons of one transaction may look at: a few milliseconds of work.
/// Replicas check this when they apply it, so it must never change.
pub const COMPARED_KEYS_MAX: u64 = 1 << 18;

/// The size up to which a value is accepted even if the node's limit is lower. Kubernetes needs it.
pub const VALUE_BYTES: usize = 3 << 19;

/// A transaction: runs `then` if all comparisons hold, else `otherwise`, with one revision.
///
/// All comparisons, nested ones too, see the state before the transaction. It must not write a key
/// twice.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NestedTxn {
    /// The comparisons. Without any, `then` runs.
    #[serde(deserialize_with = "decode::list")]
    pub when: Vec<Comparison>,
    /// Actions to run if all comparisons hold.
    #[serde(deserialize_with = "decode::list")]
    pub then: Vec<Action>,
    /// Actions to run if a comparison fails.
    #[serde(deserialize_with = "decode::list")]
    pub otherwise: Vec<Action>,
}

/// A test that every key of a span must pass. A span without keys counts as one key whose numbers
/// are 0, and whose value passes no test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// The keys.
    pub span: Span,
    /// How the stored field compares with the given one.
    pub op: CmpOp,
    /// The field, with the given value.
    pub field: Field,
}

/// A field of a key. Numbers are compared with their sign, leases too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Field {
    /// Number of writes since the key was created.
    Version(i64),
    /// Revision at which the key was created.
    CreateRevision(i64),
    /// Revision of the last write to the key.
    ModRevision(i64),
    /// The value, compared as bytes.
    Value(Bytes),
    /// The lease; 0 for none.
    Lease(i64),
}

/// A step of a [`NestedTxn`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Sets a key. If it keeps the value or the lease, the key must exist.
    Put {
        /// The key.
        key: Bytes,
        /// The new value; `None` keeps the present one.
        value: Option<Bytes>,
        /// The new lease, or 0 for none; `None` keeps the present one.
        lease: Option<u64>,
        /// The client will read the previous value, so it needs that right.
        want_previous: bool,
    },
    /// Removes keys.
    Delete {
        /// The keys.
        span: Span,
        /// The client will read the removed values, so it needs that right.
        want_previous: bool,
    },
    /// Announces a read. It checks the right and the revision, and returns nothing.
    Read {
        /// The keys.
        span: Span,
        /// A revision that must be kept; 0 for the present state.
        revision: u64,
    },
    /// Runs another transaction.
    Txn(NestedTxn),
}

impl NestedTxn {
    /// A transaction with these comparisons and actions.
    pub fn new(when: Vec<Comparison>, then: Vec<Action>, otherwise: Vec<Action>) -> NestedTxn {
        NestedTxn {
            when,
            then,
            otherwise,
        }
    }

    /// Actions without a condition.
    pub fn of(actions: Vec<Action>) -> NestedTxn {
        NestedTxn::new(Vec::new(), actions, Vec::new())
    }

    /// The actions that run if the comparisons hold, or if they do not.
    pub fn branch(&self, holds: bool) -> &[Action] {
        if holds { &self.then } else { &self.otherwise }
    }

    /// This transaction and all that it contains, in both branches.
    pub fn levels(&self) -> impl Iterator<Item = &NestedTxn> {
        let (mut first, mut waiting) = (Some(self), Vec::new());
        std::iter::from_fn(move || {
            let level = first.take().or_else(|| waiting.pop())?;
            for action in level.then.iter().chain(&level.otherwise) {
                if let Action::Txn(inner) = action {
                    waiting.push(inner);
                }
            }
            Some(level)
        })
    }

    /// The comparisons of all levels.
    pub fn comparisons(&self) -> impl Iterator<Item = &Comparison> {
        self.levels().flat_map(|level| &level.when)
    }

    /// The actions of all levels, in both branches.
    pub fn actions(&self) -> impl Iterator<Item = &Action> {
        let levels = self.levels();
        levels.flat_map(|level| level.then.iter().chain(&level.otherwise))
    }

    /// Whether some branch puts or deletes.
    pub fn writes(&self) -> bool {
        let writes = |action: &Action| matches!(action, Action::Put { .. } | Action::Delete { .. });
        self.actions().any(writes)
    }

    /// A key that some choice of branches sets twice, or sets and deletes. Such a transaction is
    /// refused: its second change would hide the first one from watchers.
    pub fn written_twice(&self) -> Option<&Bytes> {
        Writes::of_txn(self).err()
    }
}

impl From<NestedTxn> for Command {
    fn from(txn: NestedTxn) -> Command {
        Command::Nested(txn)
    }
}

/// What actions may write. Collecting it fails with a key that they may write twice.
#[derive(Default)]
struct Writes<'a> {
    put: BTreeSet<&'a Bytes>,
    deleted: Vec<&'a Span>,
}

impl<'a> Writes<'a> {
    /// Only one branch runs, so the two cannot collide.
    fn of_txn(txn: &'a NestedTxn) -> Result<Writes<'a>, &'a Bytes> {
        let mut writes = Writes::of_branch(&txn.then)?;
        writes.join(Writes::of_branch(&txn.otherwise)?);
        Ok(writes)
    }

    fn of_branch(actions: &'a [Action]) -> Result<Writes<'a>, &'a Bytes> {
        let mut all = Writes::default();
        for action in actions {
            let mut next = Writes::default();
            match action {
                Action::Put { key, .. } => next.put = BTreeSet::from([key]),
                Action::Delete { span, .. } => next.deleted.push(span),
                Action::Read { .. } => {}
                Action::Txn(txn) => next = Writes::of_txn(txn)?,
            }
            let twice = next.put.intersection(&all.put).next().copied();
            let deleted = || all.deletes_one_of(&next).or(next.deletes_one_of(&all));
            if let Some(key) = twice.or_else(deleted) {
                return Err(key);
            }
            all.join(next);
        }
        Ok(all)
    }

    /// A key that these writes delete and the others put.
    fn deletes_one_of(&self, others: &Writes<'a>) -> Option<&'a Bytes> {
        self.deleted.iter().find_map(|span| {
            let first = others.put.range::<&Bytes, _>(span.start()..).next();
            first.copied().filter(|key| span.contains(key))
        })
    }

    fn join(&mut self, others: Writes<'a>) {
        if self.put.is_empty() {
            self.put = others.put;
        } else {
            self.put.extend(others.put);
        }
        self.deleted.extend(others.deleted);
    }
}
