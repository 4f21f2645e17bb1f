//! Tests your [`StateMachine`](kvd::machine::StateMachine) in a simulated cluster, under crashes,
//! network cuts and power loss.
//!
//! A test names the machine, a generator of commands and an invariant:
//!
//! ```no_run
//! # use kvd::machine::{Key, Never, State, StateMachine, View};
//! # const ITEMS: Key<i64> = Key::new("items");
//! # struct Stock;
//! # impl StateMachine for Stock {
//! #     const NAME: &'static str = "stock";
//! #     type Command = i64;
//! #     type Answer = ();
//! #     type Rejection = Never;
//! #     type Question = ();
//! #     type Reply = ();
//! #     fn apply(&self, state: &mut State<'_>, by: i64) -> Result<(), Never> {
//! #         state.write(&ITEMS, &(state.read(&ITEMS).unwrap_or(0) + by).max(0));
//! #         Ok(())
//! #     }
//! #     fn query(&self, _: &View<'_>, (): ()) {}
//! # }
//! kvd_sim::Simulation::new(|| Stock, |random| random.range(-5..=5))
//!     .invariant(|view| assert!(view.read(&ITEMS) >= Some(0)))
//!     .run();
//! ```
//!
//! The test fails if the machine is not deterministic, panics or breaks the invariant. The message
//! shows the command, the keys and a timeline, and gives a seed that repeats the run.
//! [`Simulation`] has the details and the limits. `examples/queue.rs` is a complete program with
//! its test.
//!
//! # The parts below
//!
//! kvd tests itself with the modules of this crate. They follow the inside of kvd, and may change
//! with any release. Their functions panic with a description of the error, because their callers
//! are tests.
//!
//! - [`check`]: checkers of recorded histories: linearizability, strict serializability,
//!   exactly-once.
//! - [`sim`]: a deterministic simulator of a cluster, with faults of disks, network and clocks.
//! - [`watch`]: checks of safety properties while a cluster runs.

#![forbid(unsafe_code)]

pub mod check;
mod machine;
pub mod sim;
pub mod watch;

pub use machine::{Failure, FailureKind, Random, Simulation, Summary};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
