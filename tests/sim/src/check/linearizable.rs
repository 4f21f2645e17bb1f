//! A checker for linearizability: it searches for an order of the operations, each at one moment
//! between its invocation and its return, in which the model gives the answers that the clients
//! saw.
//!
//! ```text
//! c1  |--- put x 1 -> ok ---|
//! c2        |- get x -> 1 -|   |- get x -> none -|        not linearizable: the second read misses 1
//! ```
//!
//! The algorithm is that of Wing and Gong, with just-in-time linearization and memoization (Lowe,
//! "Testing for linearizability", 2017), and is applied per key (Horn and Kroening, "Faster
//! linearizability checking via P-compositionality", 2015):
//!
//! - Returns are processed in the order of time. An operation is placed in the order when it
//!   returns, or earlier if another operation that returns needs it first. So a configuration
//!   consists of a state and the few operations that are placed but have not returned.
//! - Equal configurations are tried only once at each return. A configuration that used more
//!   operations of unknown outcome to reach the same state is skipped too: whatever follows it also
//!   follows the smaller one.
//! - Operations of unknown outcome with the same request are interchangeable; the one invoked first
//!   is used first.
//! - A read is placed as soon as its answer fits the state, because it changes nothing for the
//!   others.
//! - A configuration is dropped if an open answer can never occur after it, see
//!   [`Model::is_out_of_reach`].
//! - The search is depth-first: it continues from the configuration that got furthest, and returns
//!   to the others only when it is stuck.
//!
//! The result is exact, unless the search exceeds its limit of steps; then it is
//! [`Verdict::Undecided`].

mod explain;
mod plan;
mod search;

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;

use super::history::{History, Model, OpId};

pub use self::explain::{Undecided, Violation};
use self::plan::Plan;
use self::search::{End, Search};

/// Default limit of steps in one part of a history: runs of the model, and comparisons of
/// configurations. They take a few seconds at most.
pub const STEPS_MAX_DEFAULT: u64 = 10_000_000;

/// Result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// There is such an order.
    Linearizable(Witness),
    /// There is no such order.
    Violation(Box<Violation>),
    /// The search reached its limit of steps.
    Undecided(Undecided),
}

/// The proof that a history is linearizable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    /// For each part of the history, in the order of first appearance: an order that explains all
    /// answers. Operations of unknown outcome that need not have taken effect are left out.
    pub orders: Vec<Vec<OpId>>,
    /// Steps of the search in all parts.
    pub steps: u64,
}

impl Verdict {
    /// Whether the history is linearizable; false if the check is undecided.
    pub fn is_linearizable(&self) -> bool {
        match self {
            Verdict::Linearizable(_) => true,
            Verdict::Violation(_) | Verdict::Undecided(_) => false,
        }
    }

    /// The proof.
    ///
    /// # Panics
    /// With the explanation, if the history is not linearizable or the check is undecided.
    pub fn expect_linearizable(self) -> Witness {
        match self {
            Verdict::Linearizable(witness) => witness,
            Verdict::Violation(violation) => panic!("{violation}"),
            Verdict::Undecided(undecided) => panic!("{undecided}"),
        }
    }
}

/// Checks a whole history against one state.
///
/// `steps_max` bounds the search, see [`STEPS_MAX_DEFAULT`].
pub fn check<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    steps_max: u64,
) -> Verdict {
    check_parts(model, history, steps_max, |_| Whole)
}

/// The name of the only part.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Whole;

impl Debug for Whole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("all")
    }
}

/// Checks each part of a history separately. This is much faster and gives the same result if no
/// operation touches two parts; `part` is then the key of the operation.
///
/// `steps_max` limits the search in each part. A violation in one part counts even if another part
/// is undecided.
pub fn check_parts<M: Model, K: Clone + Eq + Hash + Debug>(
    model: &M,
    history: &History<M::Input, M::Output>,
    steps_max: u64,
    part: impl Fn(&M::Input) -> K,
) -> Verdict {
    let mut orders = Vec::new();
    let mut steps = 0;
    let mut undecided = None;
    for (name, ids) in split(history, part) {
        let plan = Plan::new(model, history, &ids);
        let mut search = Search::new(model, &plan, steps_max);
        match search.run() {
            End::Placed(order) => orders.push(order),
            End::Stuck => {
                let violation = Violation::new(&search, format!("{name:?}"));
                return Verdict::Violation(Box::new(violation));
            }
            End::GivenUp => undecided = Some(Undecided::new(&search, format!("{name:?}"))),
        }
        steps += search.steps();
    }
    match undecided {
        Some(undecided) => Verdict::Undecided(undecided),
        None => Verdict::Linearizable(Witness { orders, steps }),
    }
}

/// The operations of each part that may have taken effect, parts in the order of their first
/// appearance.
fn split<I, O, K: Clone + Eq + Hash>(
    history: &History<I, O>,
    part: impl Fn(&I) -> K,
) -> Vec<(K, Vec<OpId>)> {
    let mut parts: Vec<(K, Vec<OpId>)> = Vec::new();
    let mut places: HashMap<K, usize> = HashMap::new();
    for (index, operation) in history.operations().iter().enumerate() {
        if !operation.is_possible() {
            continue;
        }
        let key = part(&operation.input);
        let place = *places.entry(key.clone()).or_insert(parts.len());
        if place == parts.len() {
            parts.push((key, Vec::new()));
        }
        parts[place].1.push(OpId(index));
    }
    parts
}
