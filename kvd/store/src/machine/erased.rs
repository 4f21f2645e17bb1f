//! State machines of different types behind one interface, which works on encoded values.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::{self, CodecError};
use super::state::{State, View};
use super::{NAME_BYTES_MAX, StateMachine};

/// The state machines of a program.
#[derive(Clone, Default)]
pub struct Machines {
    by_name: Arc<BTreeMap<&'static str, Arc<dyn Erased>>>,
    /// The newest checks hold from the first entry on, because no release applies this log.
    pub(crate) checks_always: bool,
}

/// The outcome of a command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The encoded answer.
    Answered(Vec<u8>),
    /// The encoded rejection.
    Rejected(Vec<u8>),
}

/// Why a command or query has no outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MachineError {
    /// The bytes are not a command or query of this state machine.
    Undecodable(CodecError),
    /// The state machine panicked, or its answer cannot be encoded.
    Panicked(String),
}

/// A [`StateMachine`] that works on encoded values.
pub(crate) trait Erased: Send + Sync {
    fn version(&self) -> u32;
    /// Checks that the bytes are a command.
    fn check(&self, command: &[u8]) -> Result<(), MachineError>;
    fn apply(&self, state: &mut State<'_>, command: &[u8]) -> Result<Outcome, MachineError>;
    fn query(&self, view: &View<'_>, question: &[u8]) -> Result<Vec<u8>, MachineError>;
}

impl Machines {
    /// Creates an empty set of state machines.
    #[must_use]
    pub fn new() -> Machines {
        Machines::default()
    }

    /// Adds a state machine.
    ///
    /// # Panics
    /// The name is empty, longer than [`NAME_BYTES_MAX`] or already taken, or the version is 0.
    #[must_use]
    pub fn with<M: StateMachine>(mut self, machine: M) -> Machines {
        assert!(
            (1..=NAME_BYTES_MAX).contains(&M::NAME.len()),
            "the name of a state machine has 1 to {NAME_BYTES_MAX} bytes"
        );
        assert!(M::VERSION > 0, "version 0 of state machine {}", M::NAME);
        let before = Arc::make_mut(&mut self.by_name).insert(M::NAME, Arc::new(Typed(machine)));
        assert!(before.is_none(), "two state machines named {}", M::NAME);
        self
    }

    /// The names and versions of the state machines.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u32)> + '_ {
        let machines = self.by_name.iter();
        machines.map(|(name, machine)| (*name, machine.version()))
    }

    /// The same state machines for a test without older members.
    #[doc(hidden)]
    #[must_use]
    pub fn checking_always(self) -> Machines {
        Machines {
            checks_always: true,
            ..self
        }
    }

    /// The state machine with this name.
    pub(crate) fn find(&self, name: &str) -> Option<&dyn Erased> {
        self.by_name.get(name).map(|machine| &**machine)
    }
}

impl<M: StateMachine> From<M> for Machines {
    fn from(machine: M) -> Machines {
        Machines::new().with(machine)
    }
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

struct Typed<M>(M);

impl<M: StateMachine> Erased for Typed<M> {
    fn version(&self) -> u32 {
        M::VERSION
    }

    fn check(&self, command: &[u8]) -> Result<(), MachineError> {
        catch_panic(|| received::<M::Command>(command).map(drop))
    }

    fn apply(&self, state: &mut State<'_>, command: &[u8]) -> Result<Outcome, MachineError> {
        catch_panic(|| match self.0.apply(state, decoded(command)?) {
            Ok(answer) => encoded(&answer, state).map(Outcome::Answered),
            Err(rejection) => encoded(&rejection, state).map(Outcome::Rejected),
        })
    }

    fn query(&self, view: &View<'_>, question: &[u8]) -> Result<Vec<u8>, MachineError> {
        catch_panic(|| {
            codec::encode_checked(&self.0.query(view, received(question)?))
                .map_err(|error| MachineError::Panicked(format!("its answer: {error}")))
        })
    }
}

fn decoded<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, MachineError> {
    codec::decode(bytes).map_err(MachineError::Undecodable)
}

fn received<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, MachineError> {
    /// The stack of a member that runs 0.1.1.
    const STACK_BYTES_MAX: usize = 2 << 20;
    codec::decode_within(bytes, STACK_BYTES_MAX).map_err(MachineError::Undecodable)
}

fn encoded<T: Serialize + DeserializeOwned>(
    value: &T,
    state: &State<'_>,
) -> Result<Vec<u8>, MachineError> {
    let encoded = state
        .checks
        .map_or_else(|| codec::encode(value), |_| codec::encode_checked(value));
    encoded.map_err(|error| {
        let why = format!("its answer: {error}");
        state.checks.inspect(|it| it.refuse(why.clone()));
        MachineError::Panicked(why)
    })
}

/// Catches a panic of the users' code, which must not end the thread. A state that was changed in
/// part is then undone, or the node stops without using it.
fn catch_panic<T>(run: impl FnOnce() -> Result<T, MachineError>) -> Result<T, MachineError> {
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(result) => result,
        Err(payload) => Err(MachineError::Panicked(panic_message(&*payload))),
    }
}

/// The message of a panic.
fn panic_message(payload: &(dyn Any + Send)) -> String {
    let said = payload
        .downcast_ref::<&str>()
        .map(|said| (*said).to_owned());
    said.or_else(|| payload.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "no message".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Never;

    struct Named<const VERSION: u32>;

    impl<const VERSION: u32> StateMachine for Named<VERSION> {
        const NAME: &'static str = "named";
        const VERSION: u32 = VERSION;
        type Command = ();
        type Answer = ();
        type Rejection = Never;
        type Question = ();
        type Reply = ();

        fn apply(&self, _: &mut State<'_>, (): ()) -> Result<(), Never> {
            Ok(())
        }

        fn query(&self, _: &View<'_>, (): ()) {}
    }

    #[test]
    #[should_panic(expected = "two state machines named named")]
    fn two_machines_of_one_name_are_refused() {
        let _ = Machines::from(Named::<1>).with(Named::<2>);
    }

    #[test]
    #[should_panic(expected = "version 0")]
    fn version_0_is_refused() {
        let _ = Machines::from(Named::<0>);
    }
}
