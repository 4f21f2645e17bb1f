//! Transactions over several keys, with conditions on leases and locks.

use std::collections::BTreeSet;
use std::ops::RangeBounds;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::bounded::vec_at_most;
use super::command::{
    ANSWER_ITEMS_CEILING, CmpOp, CommandResult, Compare, Op, OpResult, TXN_LIST_CEILING,
};
use super::protocol::Refusal;
use super::wording::counted;
use crate::cause::Limit;

/// Changes of several keys that take effect together, as one revision: `then` if all conditions
/// hold, else `otherwise`.
///
/// It must not write a key twice. Conditions and steps may use leases, in contrast to the older
/// [`Txn`](super::command::Txn).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Transaction {
    /// The conditions. Without any, `then` runs.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub when: Vec<Condition>,
    /// Steps to run if all conditions hold.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub then: Vec<Step>,
    /// Steps to run if a condition fails.
    #[serde(deserialize_with = "vec_at_most::<_, _, TXN_LIST_CEILING>")]
    pub otherwise: Vec<Step>,
}

impl Transaction {
    /// A transaction with these conditions and steps.
    pub fn new(when: Vec<Condition>, then: Vec<Step>, otherwise: Vec<Step>) -> Transaction {
        Transaction {
            when,
            then,
            otherwise,
        }
    }

    /// A single step without conditions.
    pub fn step(step: Step) -> Transaction {
        Transaction::new(Vec::new(), vec![step], Vec::new())
    }

    /// A key that one of the branches sets twice, or sets and deletes. Such a transaction is
    /// refused: its second change would hide the first one from watchers.
    pub fn written_twice(&self) -> Option<&Bytes> {
        written_twice(&self.then).or_else(|| written_twice(&self.otherwise))
    }
}

fn written_twice(steps: &[Step]) -> Option<&Bytes> {
    let mut set = BTreeSet::new();
    let mut deleted = Vec::new();
    for step in steps {
        match step {
            Step::Op(Op::Put { key, .. } | Op::Increment { key, .. })
            | Step::PutLeased { key, .. } => {
                if !set.insert(key) {
                    return Some(key);
                }
            }
            Step::Op(Op::Delete { range, .. }) => deleted.push(range.bounds()),
            Step::Op(Op::Range(_)) => {}
        }
    }
    set.into_iter()
        .find(|key| deleted.iter().any(|bounds| bounds.contains(*key)))
}

/// A condition of a [`Transaction`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Condition {
    /// The value, versions or existence of a key.
    Key(Compare),
    /// The lease of a key; 0 if it has none or does not exist.
    Lease {
        /// The key.
        key: Bytes,
        /// How the stored lease compares with the given one.
        op: CmpOp,
        /// The given lease.
        lease: u64,
    },
    /// The lock with this fencing number is held: the key that was created with a lease at this
    /// revision still exists.
    Held {
        /// The fencing number.
        fence: u64,
    },
}

impl From<Compare> for Condition {
    fn from(compare: Compare) -> Condition {
        Condition::Key(compare)
    }
}

/// A step of a [`Transaction`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Step {
    /// A step without a lease. A key that it sets has no lease afterwards.
    Op(Op),
    /// Sets a key that is deleted when the lease ends.
    PutLeased {
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
        /// The lease.
        lease: u64,
        /// Return the previous value.
        want_previous: bool,
    },
}

impl From<Op> for Step {
    fn from(op: Op) -> Step {
        Step::Op(op)
    }
}

impl CommandResult {
    /// Why a transaction, a change of leases or a change of the history was undone, if it was.
    pub fn refusal(&self) -> Option<Refusal> {
        self.results.iter().find_map(refusal_of)
    }
}

fn refusal_of(result: &OpResult) -> Option<Refusal> {
    let why = match result {
        OpResult::NoSuchLease { id } => return Some(Refusal::NoSuchLease { id: *id }),
        OpResult::TooManyLeases { limit } => return Some(Limit::Leases.overloaded(*limit)),
        OpResult::LeaseExists { id } => format!("there is a lease {id} already"),
        OpResult::WrittenTwice { key } => {
            format!("the transaction writes {} twice", key.escape_ascii())
        }
        OpResult::NoSuchRevision { oldest, newest } => {
            format!("only revisions {oldest} to {newest} are kept")
        }
        OpResult::NoSuchKey => "a key whose value or lease is to stay does not exist".to_owned(),
        OpResult::Compacted => "the revision was compacted".to_owned(),
        OpResult::FutureRevision => "the revision does not exist yet".to_owned(),
        OpResult::TooManyCompared { limit } => {
            format!(
                "the comparisons look at more than {}",
                counted(*limit, "key")
            )
        }
        OpResult::RightsRefused(refusal) => refusal.to_string(),
        OpResult::NotANumber => "the value to add to is not a decimal 64-bit integer".to_owned(),
        OpResult::Overflow => "the sum does not fit into 64 bits".to_owned(),
        OpResult::AnswerTooLarge { limit_bytes } => {
            format!(
                "the answer would have more than {ANSWER_ITEMS_CEILING} keys or {limit_bytes} bytes; \
                 nothing was changed"
            )
        }
        OpResult::Put { .. }
        | OpResult::Deleted { .. }
        | OpResult::Range(_)
        | OpResult::Incremented { .. }
        | OpResult::Answered { .. }
        | OpResult::Rejected { .. }
        | OpResult::WriteRefused { .. }
        | OpResult::Ran { .. }
        | OpResult::LeaseGranted { .. } => return None,
    };
    Some(Refusal::BadRequest { why })
}
