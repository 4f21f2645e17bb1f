//! Your own state machines. kvd makes them replicated, durable and linearizable.
//!
//! A [`StateMachine`] is a deterministic function over its own ordered map of bytes, the [`State`].
//! It runs inside the store of every replica when a log entry is applied. Snapshots, repair, state
//! hashes and sessions therefore include it in the same way as keys and values, and each command
//! takes effect exactly once.
//!
//! ```
//! use kvd_store::machine::{Never, State, StateMachine, View};
//! use serde::{Deserialize, Serialize};
//!
//! struct Bank;
//!
//! #[derive(Serialize, Deserialize)]
//! enum Command {
//!     Deposit { to: String, amount: u64 },
//!     Transfer { from: String, to: String, amount: u64 },
//! }
//!
//! #[derive(Debug, PartialEq, Serialize, Deserialize)]
//! struct Overdrawn { balance: u64 }
//!
//! impl StateMachine for Bank {
//!     const NAME: &'static str = "bank";
//!     type Command = Command;
//!     type Answer = u64;
//!     type Rejection = Overdrawn;
//!     type Question = String;
//!     type Reply = u64;
//!
//!     fn apply(&self, state: &mut State<'_>, command: Command) -> Result<u64, Overdrawn> {
//!         let (to, amount) = match command {
//!             Command::Deposit { to, amount } => (to, amount),
//!             Command::Transfer { from, to, amount } => {
//!                 let balance: u64 = state.load(&from).unwrap_or(0);
//!                 let left = balance.checked_sub(amount).ok_or(Overdrawn { balance })?;
//!                 state.store(&from, &left);
//!                 (to, amount)
//!             }
//!         };
//!         let balance = state.load(&to).unwrap_or(0) + amount;
//!         state.store(&to, &balance);
//!         Ok(balance)
//!     }
//!
//!     fn query(&self, view: &View<'_>, account: String) -> u64 {
//!         view.load(&account).unwrap_or(0)
//!     }
//! }
//!
//! // To test the state machine, run it without a cluster:
//! let mut bank = kvd_store::machine::Alone::new(Bank);
//! let deposit = Command::Deposit { to: "ann".into(), amount: 10 };
//! assert_eq!(bank.submit(&deposit), Ok(10));
//! let transfer = Command::Transfer { from: "ann".into(), to: "bob".into(), amount: 11 };
//! assert_eq!(bank.submit(&transfer), Err(Overdrawn { balance: 10 }));
//! assert_eq!(bank.ask("ann".into()), 10);
//! ```
//!
//! # Running a state machine
//!
//! Start every node of the cluster with it: `Node::open_with(dir, Bank)` in package `kvd`. A
//! program calls `client.machine::<Bank>()` of `kvd-client` and submits typed commands and queries.
//!
//! # Rules
//!
//! - **Be deterministic.** [`StateMachine::apply`] may depend only on its arguments: no clock (use
//!   [`State::log_time_ms`]), no random numbers, no files, no other mutable state, no iteration
//!   over a `HashMap`.
//! - **Keep old commands readable.** New programs read old log entries and old states. Append
//!   variants to enums, and never change or remove one. The encoding is
//!   [postcard](https://docs.rs/postcard).
//! - **Increase [`VERSION`](StateMachine::VERSION) with each change of behaviour.** A replica that
//!   lacks the state machine, or has a lower version than a command, stops before it applies the
//!   command, because its state would diverge. [`State::version`] is the version of the command;
//!   `apply` must treat a command of an older version as before. Upgrade all nodes, then submit
//!   commands of the new version.
//! - **Reject commands instead of panicking.** A panic stops every node that applies the command,
//!   with a message and exit code 70, so that half a command never becomes part of the state. The
//!   cluster then has no quorum until the nodes run a program that does not panic at the command.

pub mod codec;
mod state;

mod alone;
mod erased;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use alone::Alone;
pub use erased::Machines;
pub use kvd_api::limits::MACHINE_NAME_BYTES_MAX as NAME_BYTES_MAX;
pub use state::{State, View};

pub(crate) use erased::{Erased, MachineError, Outcome};
pub(crate) use state::{Context, Items, Read, Write};

/// A replicated state machine. See the [module](self) for the rules.
///
/// ```
/// use kvd_store::machine::{Alone, Never, State, StateMachine, View};
///
/// struct Counter;
///
/// impl StateMachine for Counter {
///     const NAME: &'static str = "counter";
///     type Command = u64;
///     type Answer = ();
///     type Rejection = Never;
///     type Question = ();
///     type Reply = u64;
///
///     fn apply(&self, state: &mut State<'_>, add: u64) -> Result<(), Never> {
///         let sum: u64 = state.load("sum").unwrap_or(0);
///         state.store("sum", &sum.saturating_add(add));
///         Ok(())
///     }
///
///     fn query(&self, view: &View<'_>, (): ()) -> u64 {
///         view.load("sum").unwrap_or(0)
///     }
/// }
///
/// let mut counter = Alone::new(Counter);
/// assert!(counter.submit(&7).is_ok());
/// assert_eq!(counter.ask(()), 7);
/// ```
pub trait StateMachine: Send + Sync + 'static {
    /// The name of the state machine, with at most [`NAME_BYTES_MAX`] bytes. It is part of each
    /// command and of snapshots, and must never change.
    const NAME: &'static str;

    /// The version of the behaviour and of the commands. Increase it with each change of either.
    const VERSION: u32 = 1;

    /// A command, which changes the state.
    type Command: Serialize + DeserializeOwned;
    /// The answer to a command that took effect.
    type Answer: Serialize + DeserializeOwned;
    /// Why a command had no effect. Use [`Never`] if all commands take effect.
    type Rejection: Serialize + DeserializeOwned;
    /// A query, which changes nothing.
    type Question: Serialize + DeserializeOwned;
    /// The reply to a query.
    type Reply: Serialize + DeserializeOwned;

    /// Applies one command. Every replica does the same. All writes take effect in one step; after
    /// an `Err` none of them does.
    ///
    /// # Errors
    /// The state machine rejects the command. The client that submitted it receives the error.
    fn apply(
        &self,
        state: &mut State<'_>,
        command: Self::Command,
    ) -> Result<Self::Answer, Self::Rejection>;

    /// Answers a query from the present state. It runs between two commands, so it should be quick.
    fn query(&self, view: &View<'_>, question: Self::Question) -> Self::Reply;

    /// The version that introduced this command. Implement it to let a newer program submit
    /// commands that older replicas know. By default, all commands need the newest version.
    fn version_of(command: &Self::Command) -> u32 {
        let _ = command;
        Self::VERSION
    }
}

/// The rejection of a state machine that rejects nothing.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, serde::Deserialize,
)]
pub enum Never {}

impl std::fmt::Display for Never {
    fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {}
    }
}

impl std::error::Error for Never {}
