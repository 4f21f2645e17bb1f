//! The one walk through a write. Rights, limits, work, memory and full disks see only its parts,
//! whichever form it has.

use super::{CmpOp, Compare, Custom, IMPOSSIBLE_VERSION, Op, PutRef, RangeQuery, Test, Txn};
use crate::access::Keys;
use crate::nested::{Action, Comparison, Field, NestedTxn};
use crate::transaction::{Condition, Step, Transaction};

/// One thing that a command does, borrowed from it.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Part<'a> {
    /// The length of one list of conditions or steps.
    List(usize),
    /// The length of all lists of a nested transaction together.
    AllLists(usize),
    /// A condition. `value` is empty unless it compares values.
    Compare {
        keys: Keys<'a>,
        value: &'a [u8],
    },
    /// A condition on this key that always holds, and so tells nothing. The HTTP endpoint marks
    /// writes that have an `Idempotency-Key` with it.
    Mark(&'a [u8]),
    /// A read whose answer is part of the result.
    Read(&'a RangeQuery),
    /// A read that a node answers afterwards, from a view.
    ReadLater(Keys<'a>),
    /// Sets a key. Without a value it keeps the present one. `lease` is 0 if it names none.
    Put {
        key: &'a [u8],
        value: Option<&'a [u8]>,
        lease: u64,
        want_previous: bool,
    },
    Increment(&'a [u8]),
    Delete {
        keys: Keys<'a>,
        want_previous: bool,
    },
    GrantLease {
        ttl_ms: u64,
    },
    RevokeLease(u64),
    RenewLeases(&'a [u64]),
    ExpireLeases(&'a [u64]),
    /// A command of a user's state machine.
    Machine(&'a Custom),
    /// Stores the URL of a member.
    Url(&'a str),
    /// Frees the whole history at once.
    DropHistory,
    /// A small step that names no key, and has no limit of its own.
    Other,
}

/// The parts of one command.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the forms of `Command`")]
pub enum Parts<'a> {
    One(Part<'a>),
    Txn(&'a Txn),
    Transaction(&'a Transaction),
    Nested(&'a NestedTxn),
}

impl<'a> Parts<'a> {
    /// Passes each part to `visit`, up to its first error: the lists, the conditions, and then the
    /// steps of both branches. Replicas refuse a command with its first error, so this order must
    /// never change. It allocates only for a transaction inside a transaction.
    #[inline]
    pub fn walk<E>(self, mut visit: impl FnMut(Part<'a>) -> Result<(), E>) -> Result<(), E> {
        match self {
            Parts::One(part) => visit(part),
            Parts::Txn(txn) => flat(&txn.compare, &txn.then, &txn.otherwise).try_for_each(visit),
            Parts::Transaction(txn) => {
                flat(&txn.when, &txn.then, &txn.otherwise).try_for_each(visit)
            }
            Parts::Nested(txn) => nested(txn).try_for_each(visit),
        }
    }

    /// Adds up a number for each part, and stops as soon as the sum exceeds `ceiling`.
    pub fn sum(self, ceiling: u64, mut measure: impl FnMut(Part<'a>) -> u64) -> u64 {
        let mut sum = 0;
        let walked = self.walk(|part| {
            sum += measure(part);
            if sum > ceiling { Err(sum) } else { Ok(()) }
        });
        walked.err().unwrap_or(sum)
    }

    /// Whether some part passes a test.
    pub fn any(self, test: impl Fn(Part<'a>) -> bool) -> bool {
        self.sum(0, |part| test(part).into()) > 0
    }
}

fn flat<'a, C, S>(when: &'a [C], then: &'a [S], other: &'a [S]) -> impl Iterator<Item = Part<'a>>
where
    Part<'a>: From<&'a C> + From<&'a S>,
{
    let lists = [when.len(), then.len(), other.len()].map(Part::List);
    let conditions = when.iter().map(Part::from);
    let steps = then.iter().chain(other).map(Part::from);
    lists.into_iter().chain(conditions).chain(steps)
}

fn nested(txn: &NestedTxn) -> impl Iterator<Item = Part<'_>> {
    let lengths = |level: &NestedTxn| [level.when.len(), level.then.len(), level.otherwise.len()];
    let lists = txn.levels().flat_map(lengths).map(Part::List);
    lists
        .chain([Part::AllLists(txn.levels().flat_map(lengths).sum())])
        .chain(txn.comparisons().map(Part::from))
        .chain(txn.actions().map(Part::from))
}

impl<'a> Part<'a> {
    fn put(key: &'a [u8], value: Option<&'a [u8]>, lease: u64, want_previous: bool) -> Part<'a> {
        Part::Put {
            key,
            value,
            lease,
            want_previous,
        }
    }
}

impl<'a> From<PutRef<'a>> for Part<'a> {
    fn from(put: PutRef<'a>) -> Part<'a> {
        Part::put(put.key, Some(put.value), 0, put.want_previous)
    }
}

impl<'a> From<&'a Op> for Part<'a> {
    fn from(op: &'a Op) -> Part<'a> {
        match op {
            Op::Put {
                key,
                value,
                want_previous,
            } => Part::put(key, Some(value), 0, *want_previous),
            Op::Delete {
                range,
                want_previous,
            } => Part::Delete {
                keys: range.into(),
                want_previous: *want_previous,
            },
            Op::Range(query) => Part::Read(query),
            Op::Increment { key, .. } => Part::Increment(key),
        }
    }
}

impl<'a> From<&'a Step> for Part<'a> {
    fn from(step: &'a Step) -> Part<'a> {
        match step {
            Step::Op(op) => op.into(),
            Step::PutLeased {
                key,
                value,
                lease,
                want_previous,
            } => Part::put(key, Some(value), *lease, *want_previous),
        }
    }
}

impl<'a> From<&'a Action> for Part<'a> {
    fn from(action: &'a Action) -> Part<'a> {
        match action {
            Action::Put {
                key,
                value,
                lease,
                want_previous,
            } => Part::put(key, value.as_deref(), lease.unwrap_or(0), *want_previous),
            Action::Delete {
                span,
                want_previous,
            } => Part::Delete {
                keys: span.into(),
                want_previous: *want_previous,
            },
            Action::Read { span, .. } => Part::ReadLater(span.into()),
            Action::Txn(_) => Part::Other,
        }
    }
}

impl<'a> From<&'a Compare> for Part<'a> {
    fn from(compare: &'a Compare) -> Part<'a> {
        let keys = Keys::Key(&compare.key);
        match &compare.test {
            Test::Version(CmpOp::NotEqual, IMPOSSIBLE_VERSION..) => Part::Mark(&compare.key),
            Test::Value(_, value) => Part::Compare { keys, value },
            Test::Absent
            | Test::Present
            | Test::Version(..)
            | Test::CreateRevision(..)
            | Test::ModRevision(..) => Part::Compare { keys, value: b"" },
        }
    }
}

impl<'a> From<&'a Condition> for Part<'a> {
    fn from(condition: &'a Condition) -> Part<'a> {
        match condition {
            Condition::Key(compare) => compare.into(),
            Condition::Lease { key, .. } => Part::Compare {
                keys: Keys::Key(key),
                value: b"",
            },
            // A refusal would tell that the lock is held. The store lets the condition fail instead.
            Condition::Held { .. } => Part::Other,
        }
    }
}

impl<'a> From<&'a Comparison> for Part<'a> {
    fn from(comparison: &'a Comparison) -> Part<'a> {
        let keys = Keys::from(&comparison.span);
        let Field::Value(value) = &comparison.field else {
            return Part::Compare { keys, value: b"" };
        };
        Part::Compare { keys, value }
    }
}
