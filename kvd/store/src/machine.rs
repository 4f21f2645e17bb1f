//! Your own state machines. kvd makes them replicated, durable and linearizable.
//!
//! A [`StateMachine`] is a deterministic function over its own ordered map of bytes, the [`State`].
//! It runs inside the store of every replica when a log entry is applied. Snapshots, repair, state
//! hashes and sessions therefore include it in the same way as keys and values, and each command
//! takes effect exactly once.
//!
//! ```
//! use kvd_store::machine::{Never, Prefix, State, StateMachine, View};
//! use serde::{Deserialize, Serialize};
//!
//! const ACCOUNTS: Prefix<u64> = Prefix::new("account/");
//!
//! struct Bank;
//!
//! #[derive(Serialize, Deserialize)]
//! enum Command {
//!     Deposit { to: String, amount: u64 },
//!     Transfer { from: String, to: String, amount: u64 },
//! }
//!
//! #[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
//! #[error("the account holds {balance}")]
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
//!                 let balance: u64 = state.read(&ACCOUNTS.key(&from)).unwrap_or(0);
//!                 let left = balance.checked_sub(amount).ok_or(Overdrawn { balance })?;
//!                 state.write(&ACCOUNTS.key(&from), &left);
//!                 (to, amount)
//!             }
//!         };
//!         let balance = state.read(&ACCOUNTS.key(&to)).unwrap_or(0) + amount;
//!         state.write(&ACCOUNTS.key(&to), &balance);
//!         Ok(balance)
//!     }
//!
//!     fn query(&self, view: &View<'_>, account: String) -> u64 {
//!         view.read(&ACCOUNTS.key(&account)).unwrap_or(0)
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
//!   variants to enums, and never change or remove one. Add fields only inside [`Json`].
//! - **Increase [`VERSION`](StateMachine::VERSION) with each change of behaviour.** The leader takes
//!   a command once all members have its version. After that, an older program stops at it.
//!   [`State::version`] is the version of the command; `apply` must treat an older one as before,
//!   also one that it has rejected or that was undone.
//! - **Reject commands instead of panicking.** A panic stops every node that applies the command,
//!   with a message and exit code 70, so that half a command never becomes part of the state. The
//!   cluster then has no quorum until the nodes run a program that does not panic at the command.
//!
//! # Types
//!
//! The encoding is [postcard](https://docs.rs/postcard), which has no names of fields. Types with
//! `#[serde(tag)]`, `untagged`, `flatten`, `skip_serializing_if` or a `serde_json::Value` need
//! [`Json`]. Without it, such a command is refused before it is sent. Such a value or answer undoes
//! its command, once all members have run kvd 0.1.2 or later. The deprecated [`State::store`]
//! refuses only a value that it cannot encode.
//!
//! No check sees what `Serialize` does not show: a field with `#[serde(skip)]` arrives as its
//! default, of two untagged variants with the same content the first one arrives, and a gap in a
//! tuple moves to its end. A type's own conversions, such as `serialize_with`, must keep the value.

pub mod codec;
mod state;

mod alone;
mod checks;
mod erased;
mod json;
#[cfg(test)]
mod tests;
mod typed;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use alone::Alone;
pub use checks::{Access, TypeUse};
pub use codec::outline::Outline;
pub use erased::Machines;
pub use json::Json;
pub use kvd_api::command::KeyRange;
pub use kvd_api::limits::MACHINE_NAME_BYTES_MAX as NAME_BYTES_MAX;
pub use state::{State, View};
pub use typed::{Key, Prefix};

pub(crate) use checks::Checks;
pub(crate) use erased::{Erased, MachineError, Outcome};
pub(crate) use state::{Context, Items, Read, Write};

/// A replicated state machine. See the [module](self) for the rules.
///
/// ```
/// use kvd_store::machine::{Alone, Key, Never, State, StateMachine, View};
///
/// const SUM: Key<u64> = Key::new("sum");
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
///         let sum: u64 = state.read(&SUM).unwrap_or(0);
///         state.write(&SUM, &sum.saturating_add(add));
///         Ok(())
///     }
///
///     fn query(&self, view: &View<'_>, (): ()) -> u64 {
///         view.read(&SUM).unwrap_or(0)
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
    /// Why a command had no effect. Use [`Never`] if all commands take effect. Implement `Display`,
    /// so that `?` can turn the error of `submit` into a `Box<dyn Error>`.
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

    /// The same for a query. Only the node that answers it must know this version.
    fn version_of_question(question: &Self::Question) -> u32 {
        let _ = question;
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
