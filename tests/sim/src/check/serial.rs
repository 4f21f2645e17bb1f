//! A checker for strict serializability of transactions over a whole store that numbers its
//! changes.
//!
//! Each answer carries a revision of the store: that of its own change, or that at which it read.
//! So the answers give the order, and no search is needed. The checker replays the changes by
//! revision and compares all answers. It also checks that no operation returned before another one
//! with an earlier place was invoked. After a sort, this takes linear time.
//!
//! Revisions have no gaps, so a revision that no answer carries was made by an operation of unknown
//! outcome. If several operations are possible, the checker tries them, up to a limit of steps.
//!
//! ```text
//! @7  txn if x=1 then put x 2          the change comes first at its revision
//! @7  get y                            then the reads at this revision, in any order
//! @8  ?                                no answer: one of the operations of unknown outcome
//! @9  put y 5
//! ```

mod explain;
mod replay;
mod timeline;

use std::fmt::Debug;
use std::hash::Hash;

use super::history::{History, OpId};

pub use self::explain::{Fault, SerialViolation};
use self::replay::Replay;
use self::timeline::Timeline;

/// Default limit of runs of the model in one check.
pub const RUNS_MAX_DEFAULT: u64 = 1_000_000;

/// The place of an operation in the order, according to its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// The store's revision after the operation.
    pub revision: u64,
    /// The operation made this revision. Otherwise it changed nothing.
    pub changed: bool,
}

/// A model of a store that numbers its changes: an operation that changes anything increases the
/// revision by one, any other leaves it.
pub trait NumberedStore {
    /// The whole state, with its revision.
    type State: Clone + Eq + Hash;
    /// A request.
    type Input: Eq + Hash + Debug;
    /// An answer.
    type Output: Debug;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// Runs one operation.
    fn run(&self, state: &mut Self::State, input: &Self::Input) -> Self::Output;

    /// The revision of its last change.
    fn revision(&self, state: &Self::State) -> u64;

    /// The place that an answer claims. The replay checks whether the same answer results there.
    fn place(&self, output: &Self::Output) -> Place;

    /// Whether an answer is correct where this one was expected.
    fn agrees(&self, expected: &Self::Output, seen: &Self::Output) -> bool;

    /// The operation in explanations.
    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> String {
        match output {
            Some(output) => format!("{input:?} -> {output:?}"),
            None => format!("{input:?}"),
        }
    }

    /// An answer in explanations.
    fn describe_output(&self, output: &Self::Output) -> String {
        format!("{output:?}")
    }
}

/// Result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum SerialVerdict {
    /// The order of the revisions explains every answer.
    Serializable {
        /// The revisions that no answer carries, each with an operation of unknown outcome that can
        /// have made it.
        filled: Vec<(u64, OpId)>,
        /// Runs of the model.
        runs: u64,
    },
    /// The history is not strictly serializable.
    Violation(Box<SerialViolation>),
    /// The limit of runs was reached: there are too many ways to assign the revisions that no
    /// answer carries.
    Undecided {
        /// Runs of the model.
        runs: u64,
    },
}

impl SerialVerdict {
    /// Returns the assigned revisions if the history is strictly serializable.
    ///
    /// # Panics
    /// With the explanation, if it is not or if the check is undecided.
    pub fn expect_serializable(self) -> Vec<(u64, OpId)> {
        match self {
            SerialVerdict::Serializable { filled, .. } => filled,
            SerialVerdict::Violation(violation) => panic!("{violation}"),
            SerialVerdict::Undecided { runs } => panic!("undecided after {runs} runs"),
        }
    }
}

/// Checks a history, which must contain every operation of every client from the first revision on.
///
/// `runs_max` limits the search: runs of the model beyond those that a history without gaps needs,
/// see [`RUNS_MAX_DEFAULT`].
pub fn check<S: NumberedStore>(
    store: &S,
    history: &History<S::Input, S::Output>,
    runs_max: u64,
) -> SerialVerdict {
    let violation = |fault, before: &[OpId]| {
        let violation = SerialViolation::new(store, history, fault, before);
        SerialVerdict::Violation(Box::new(violation))
    };
    let timeline = match Timeline::new(store, history) {
        Ok(timeline) => timeline,
        Err(fault) => return violation(fault, &[]),
    };
    if let Some(fault) = timeline.find_out_of_order(history) {
        return violation(fault, &[]);
    }
    let mut replay = Replay::new(store, history, &timeline, runs_max);
    match replay.run() {
        replay::End::Explained => SerialVerdict::Serializable {
            filled: replay.filled(),
            runs: replay.runs(),
        },
        replay::End::Fault(fault, before) => violation(fault, &before),
        replay::End::GivenUp => SerialVerdict::Undecided {
            runs: replay.runs(),
        },
    }
}
