//! Transactions that contain transactions and compare whole spans, as those of etcd do.
//!
//! Their results hold no keys and values, so no answer is too large for them. A node that has
//! applied such a transaction reads what it has seen from the history.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{CmpOp, Command, TXN_LIST_CEILING};
use crate::span::Span;

mod decode;
#[cfg(test)]
mod tests;

/// The most levels of a transaction, including the outermost one.
pub const DEPTH_MAX: usize = 64;

/// The most comparisons and actions on all levels together, before command version 8.
pub const PARTS_MAX: usize = 16_384;

/// The longest list since command version 8. Before, it is [`TXN_LIST_CEILING`].
pub const LONG_LIST_MAX: usize = 10_000;

/// [`PARTS_MAX`] since command version 8. Three of the longest lists fit.
pub const LONG_PARTS_MAX: usize = 32_768;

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
        [&self.then, &self.otherwise]
            .into_iter()
            .find_map(|branch| {
                let mut all_put = BTreeSet::new();
                add_put_keys(branch, &mut all_put);
                Writes::of_branch(branch, &all_put).err()
            })
    }

    /// Whether it needs command version 8.
    pub(crate) fn is_long(&self) -> bool {
        self.weight() > PARTS_MAX
    }

    /// The number of parts. A list beyond [`TXN_LIST_CEILING`] counts as too many.
    fn weight(&self) -> usize {
        let lists = [self.when.len(), self.then.len(), self.otherwise.len()];
        if lists.iter().any(|length| *length > TXN_LIST_CEILING) {
            return PARTS_MAX + 1;
        }
        let inner = self
            .then
            .iter()
            .chain(&self.otherwise)
            .map(|action| match action {
                Action::Txn(inner) => inner.weight(),
                Action::Put { .. } | Action::Delete { .. } | Action::Read { .. } => 0,
            });
        inner.chain(lists).sum()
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
    fn of_txn(txn: &'a NestedTxn, all_put: &BTreeSet<&Bytes>) -> Result<Writes<'a>, &'a Bytes> {
        let mut writes = Writes::of_branch(&txn.then, all_put)?;
        writes.join(Writes::of_branch(&txn.otherwise, all_put)?);
        Ok(writes)
    }

    /// Each deletion is compared with all later actions, so those that meet none of `all_put` are left out.
    fn of_branch(
        actions: &'a [Action],
        all_put: &BTreeSet<&Bytes>,
    ) -> Result<Writes<'a>, &'a Bytes> {
        let mut all = Writes::default();
        for action in actions {
            let mut next = Writes::default();
            match action {
                Action::Put { key, .. } => next.put = BTreeSet::from([key]),
                Action::Delete { span, .. } if first_in(span, all_put).is_some() => {
                    next.deleted.push(span)
                }
                Action::Delete { .. } | Action::Read { .. } => {}
                Action::Txn(txn) => next = Writes::of_txn(txn, all_put)?,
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
        self.deleted
            .iter()
            .find_map(|span| first_in(span, &others.put))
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

fn first_in<'a>(span: &Span, keys: &BTreeSet<&'a Bytes>) -> Option<&'a Bytes> {
    let first = keys.range::<Bytes, _>(span.start()..).next();
    first.copied().filter(|key| span.contains(key))
}

fn add_put_keys<'a>(actions: &'a [Action], keys: &mut BTreeSet<&'a Bytes>) {
    for action in actions {
        match action {
            Action::Put { key, .. } => keys.extend([key]),
            Action::Txn(inner) => {
                add_put_keys(&inner.then, keys);
                add_put_keys(&inner.otherwise, keys);
            }
            Action::Delete { .. } | Action::Read { .. } => {}
        }
    }
}
