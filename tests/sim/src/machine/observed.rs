//! Wraps the machine of a user, to see each execution of a command.

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvd::machine::{State, StateMachine, View};
use kvd_store::machine::TypeUse;
use kvd_store::machine::codec;

use super::finding::{Execution, Finding};
use super::journal::{Encoded, SharedJournal};
use super::values::short;
use crate::sim::text_of;

/// Panics if a state is wrong.
pub(super) type Invariant = Arc<dyn Fn(&View<'_>) + Send + Sync>;

/// An instance of a machine that reports to a journal. Its query checks the invariants, because
/// only a query gets a view of a store.
pub(super) struct Observed<M> {
    pub(super) machine: M,
    pub(super) who: String,
    pub(super) journal: SharedJournal,
    /// The simulated time, in microseconds.
    pub(super) clock: Arc<AtomicU64>,
    pub(super) invariants: Vec<Invariant>,
}

impl<M> Observed<M> {
    fn check_type(&self, used: TypeUse<'_>) {
        let mismatch = self.journal.lock().types.note(used);
        if let Some(why) = mismatch {
            panic!("{why}");
        }
    }
}

impl<M> StateMachine for Observed<M>
where
    M: StateMachine<Command: Debug, Answer: Debug, Rejection: Debug>,
{
    const NAME: &'static str = M::NAME;
    const VERSION: u32 = M::VERSION;
    type Command = M::Command;
    type Answer = M::Answer;
    type Rejection = M::Rejection;
    type Question = ();
    /// The message of an invariant that does not hold.
    type Reply = Option<String>;

    fn apply(&self, state: &mut State<'_>, command: M::Command) -> Result<M::Answer, M::Rejection> {
        let mut execution = Execution {
            index: state.index(),
            at: self.clock.load(Ordering::Relaxed),
            who: self.who.clone(),
            command: short(format!("{command:?}")),
            result: String::new(),
        };
        let applied = catch_unwind(AssertUnwindSafe(|| {
            let result = self
                .machine
                .apply(&mut state.watched(&|it| self.check_type(it)), command);
            (encoded::<M>(&result), result)
        }));
        let (encoded, result) = applied.unwrap_or_else(|panic| {
            // A refused value unwinds without a message. The replay reports its reason.
            if panic.is::<()>() {
                execution.result = "undone".into();
                self.journal
                    .lock()
                    .note(execution.clone(), Err(Vec::new()), &state.view());
                resume_unwind(panic);
            }
            execution.result = text_of(panic.as_ref());
            self.journal
                .lock()
                .report(Finding::Panic(execution.clone()));
            resume_unwind(panic)
        });
        execution.result = short(format!("{result:?}"));
        if let Err(why) = check_readable::<M>(&encoded) {
            let execution = execution.clone();
            self.journal
                .lock()
                .report(Finding::Unreadable { execution, why });
        }
        self.journal.lock().note(execution, encoded, &state.view());
        result
    }

    fn query(&self, view: &View<'_>, (): ()) -> Option<String> {
        let check = || {
            self.invariants
                .iter()
                .for_each(|invariant| invariant(&view.watched(&|it| self.check_type(it))))
        };
        let checked = catch_unwind(AssertUnwindSafe(check));
        checked.err().map(|panic| text_of(panic.as_ref()))
    }
}

/// A node treats a result that cannot be encoded as a panic of the machine.
fn encoded<M: StateMachine>(result: &Result<M::Answer, M::Rejection>) -> Encoded {
    let encoded = match result {
        Ok(answer) => codec::encode(answer).map(Ok),
        Err(rejection) => codec::encode(rejection).map(Err),
    };
    encoded.unwrap_or_else(|error| panic!("the result of apply: {error}"))
}

fn check_readable<M: StateMachine>(result: &Encoded) -> Result<(), String> {
    let decoded = match result {
        Ok(answer) => codec::decode::<M::Answer>(answer).map(drop),
        Err(rejection) => codec::decode::<M::Rejection>(rejection).map(drop),
    };
    decoded.map_err(|error| error.to_string())
}
