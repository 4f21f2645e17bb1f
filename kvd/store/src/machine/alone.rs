//! Runs a state machine without a cluster, to test the state machine itself.

use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, Custom, OpResult, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::limits::StoreLimits;

use super::{Machines, StateMachine, codec};
use crate::store::{Applied, Store};

/// One state machine over a store in memory. It applies commands as a replica does.
///
/// ```
/// # use kvd_store::machine::{Alone, StateMachine};
/// # fn example<Counter>(machine: Counter)
/// # where Counter: StateMachine<Command = u64, Answer = u64, Rejection = String, Question = (), Reply = u64> {
/// let mut counter = Alone::new(machine);
/// assert_eq!(counter.submit(&7), Ok(7));
/// assert_eq!(counter.ask(()), 7);
/// # }
/// ```
#[derive(Debug)]
pub struct Alone<M> {
    pub(super) store: Store,
    log_time_ms: u64,
    machine: std::marker::PhantomData<fn() -> M>,
}

impl<M: StateMachine> Alone<M> {
    /// Creates the state machine with an empty state.
    ///
    /// ```
    /// # use kvd_store::machine::{Alone, StateMachine};
    /// # fn example<Counter>(machine: Counter)
    /// # where Counter: StateMachine<Command = u64, Answer = u64, Rejection = String, Question = (), Reply = u64> {
    /// assert_eq!(Alone::new(machine).ask(()), 0);
    /// # }
    /// ```
    #[must_use]
    pub fn new(machine: M) -> Alone<M> {
        Alone {
            store: Store::new(StoreLimits::default())
                .with_machines(Machines::from(machine).checking_always()),
            log_time_ms: 0,
            machine: std::marker::PhantomData,
        }
    }

    /// Applies a command.
    ///
    /// ```
    /// # use kvd_store::machine::{Alone, StateMachine};
    /// # fn example<Counter>(mut counter: Alone<Counter>)
    /// # where Counter: StateMachine<Command = u64, Answer = u64, Rejection = String, Question = (), Reply = u64> {
    /// assert_eq!(counter.submit(&u64::MAX), Err("too much".into()));
    /// # }
    /// ```
    ///
    /// # Errors
    /// The state machine rejected the command.
    ///
    /// # Panics
    /// A node would stop at the command, or undo it because of a limit.
    pub fn submit(&mut self, command: &M::Command) -> Result<M::Answer, M::Rejection> {
        let encoded = codec::encode_checked(command).expect("the command can be encoded");
        let custom = Custom {
            machine: M::NAME.to_owned(),
            version: M::version_of(command),
            command: encoded.into(),
        };
        let applied = self.apply(Role::Client, &Command::Custom(custom));
        let Applied::Done { result, .. } = &applied else {
            panic!("a node stops at this command: {applied:?}");
        };
        match result.results.as_slice() {
            [OpResult::Answered { answer }] => Ok(decoded(answer)),
            [OpResult::Rejected { rejection }] => Err(decoded(rejection)),
            other => panic!("the command is undone: {other:?}"),
        }
    }

    pub(super) fn apply(&mut self, role: Role, command: &Command) -> Applied {
        let command = command.encode();
        let payload = CommandEnvelope {
            principal: Principal::new(role, "alone").borrowed(),
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            log_time_ms: self.log_time_ms,
            command_crc: command_crc(&command),
            command: &command,
        }
        .encode();
        let index = self.store.applied_index() + 1;
        stacker::grow(codec::STACK_BYTES, || self.store.apply(index, &payload))
    }

    /// Queries the state machine.
    ///
    /// ```
    /// # use kvd_store::machine::{Alone, StateMachine};
    /// # fn example<Counter>(counter: Alone<Counter>)
    /// # where Counter: StateMachine<Command = u64, Answer = u64, Rejection = String, Question = (), Reply = u64> {
    /// println!("the sum is {}", counter.ask(()));
    /// # }
    /// ```
    ///
    /// # Panics
    /// The state machine panicked, or its reply is too large.
    pub fn ask(&self, question: M::Question) -> M::Reply {
        let encoded = codec::encode_checked(&question).expect("the question can be encoded");
        let asked = Custom {
            machine: M::NAME.to_owned(),
            version: M::VERSION,
            command: encoded.into(),
        };
        match stacker::grow(codec::STACK_BYTES, || self.store.query_machine(&asked)) {
            Ok(reply) => decoded(&reply),
            Err(refusal) => panic!("the question is refused: {refusal}"),
        }
    }

    /// Advances the time of the log.
    pub fn pass(&mut self, time: std::time::Duration) {
        let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.log_time_ms = self.log_time_ms.saturating_add(ms);
    }
}

fn decoded<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> T {
    codec::decode(bytes).expect("what the machine encoded itself can be decoded")
}
