//! Checks the strict serializability of transactions over the whole store of kvd, against a simple
//! model.
//!
//! The model uses the types [`Command`] and [`RangeQuery`] of kvd, but none of its code. It has no
//! limits: record a command that the store undid with [`OpResult::AnswerTooLarge`] as failed. A
//! page that a limit of the server cut short is compared as far as it goes.

mod describe;
mod model;

use kvd::kv::command::{Command, CommandResult, OpResult, RangeQuery, RangeResult};

use super::history::History;
use super::serial::{self, SerialVerdict};

pub use self::model::{Record, StoreModel, StoreState};

/// A request to the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// A write: a transaction, or one step.
    Write(Command),
    /// A linearizable read.
    Read(RangeQuery),
}

/// An answer of the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// To a write.
    Written(CommandResult),
    /// To a read.
    Found(RangeResult),
}

/// Transactions and reads of the whole store.
pub type StoreHistory = History<Request, Answer>;

/// Checks that a history is strictly serializable. It must contain all writes of all clients from
/// the first revision on. `runs_max`: see [`RUNS_MAX_DEFAULT`](serial::RUNS_MAX_DEFAULT).
pub fn check(history: &StoreHistory, runs_max: u64) -> SerialVerdict {
    serial::check(&StoreModel, history, runs_max)
}

/// Whether a step changed something, according to its result.
pub(crate) fn has_changed(result: &OpResult) -> bool {
    match result {
        OpResult::Put { .. } | OpResult::Incremented { .. } => true,
        OpResult::Deleted { count, .. } => *count > 0,
        _ => false,
    }
}
