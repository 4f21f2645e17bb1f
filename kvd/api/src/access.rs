//! What a request or a command does, as far as rights are concerned: an operation on keys and
//! leases.

use crate::auth::Operation;
use crate::command::{CmpOp, Command, Compare, IMPOSSIBLE_VERSION, KeyRange, Op, PutRef, Test};
use crate::etcd::EtcdChange;
use crate::lease::LeaseChange;
use crate::nested::{Action, NestedTxn};
use crate::transaction::{Condition, Step};

mod keys;

pub use keys::Keys;

/// An operation and what it touches. It borrows that, so it costs nothing until
/// [`Access::check_needs`] is called.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Access<'a> {
    /// The operation.
    pub operation: Operation,
    touches: Touches<'a>,
}

#[derive(Debug, Clone, Copy)]
enum Touches<'a> {
    Nothing,
    One(Need<'a>),
    Command(&'a Command),
    Put(PutRef<'a>),
}

/// One right that an access needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need<'a> {
    /// To read these keys.
    Read(Keys<'a>),
    /// To write these keys.
    Write(Keys<'a>),
    /// To create a lease.
    NewLease,
    /// To renew or revoke this lease.
    UseLease(u64),
    /// To give this lease a key.
    ExtendLease(u64),
    /// To see the times and keys of this lease.
    SeeLease(u64),
}

impl<'a> Access<'a> {
    /// An operation that reads this range, or no keys.
    pub fn new(operation: Operation, read: Option<&'a KeyRange>) -> Access<'a> {
        let touches = read.map_or(Touches::Nothing, |it| Touches::One(Need::Read(it.into())));
        Access { operation, touches }
    }

    /// A read or a write that needs one right.
    pub fn of(need: Need<'a>) -> Access<'a> {
        let operation = match need {
            Need::Read(_) | Need::SeeLease(_) => Operation::Read,
            Need::Write(_) | Need::NewLease | Need::UseLease(_) | Need::ExtendLease(_) => {
                Operation::Write
            }
        };
        let touches = Touches::One(need);
        Access { operation, touches }
    }

    /// Passes each need to `check`, up to the first error. Both branches of a transaction count, so
    /// a refusal does not tell which one would have run.
    ///
    /// # Errors
    /// That of `check`.
    pub fn check_needs<E>(
        &self,
        mut check: impl FnMut(Need<'a>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut needs = Needs(&mut check);
        match self.touches {
            Touches::Nothing => Ok(()),
            Touches::One(need) => needs.check(need),
            Touches::Command(command) => needs.of_command(command),
            Touches::Put(put) => needs.put(put.key, 0, put.want_previous),
        }
    }
}

impl Command {
    /// The operation of the command, and what it touches.
    ///
    /// Replicas decide by this when they apply the command, so the operation and the needs of a
    /// released command must never change.
    pub fn access(&self) -> Access<'_> {
        let operation = match self {
            Command::Op(_)
            | Command::Txn(_)
            | Command::Transaction(_)
            | Command::StrictTransaction(_)
            | Command::Nested(_)
            | Command::Custom(_)
            | Command::CloseSession
            | Command::KeepAlive
            | Command::Lease(
                LeaseChange::Grant { .. } | LeaseChange::Revoke { .. } | LeaseChange::Renew { .. },
            ) => Operation::Write,
            Command::Lease(LeaseChange::Expire { .. }) => Operation::EndLeases,
            Command::Etcd(EtcdChange::Compact { .. }) => Operation::Compact,
            Command::History(_) | Command::Etcd(_) => Operation::Operate,
            Command::Rights(_) => Operation::ManageRights,
            Command::Members(_) => Operation::EditMembers,
            Command::StateHash(_) => Operation::AgreeOnState,
            Command::Clock { .. } => Operation::SetClock,
        };
        let touches = Touches::Command(self);
        Access { operation, touches }
    }
}

impl<'a> PutRef<'a> {
    /// The same as [`Command::access`].
    pub fn access(self) -> Access<'a> {
        Access {
            operation: Operation::Write,
            touches: Touches::Put(self),
        }
    }
}

/// Finds the needs of a command, and passes them to a function.
struct Needs<'f, 'a, E>(&'f mut dyn FnMut(Need<'a>) -> Result<(), E>);

impl<'a, E> Needs<'_, 'a, E> {
    fn of_command(&mut self, command: &'a Command) -> Result<(), E> {
        match command {
            Command::Op(op) => self.of_op(op),
            Command::Txn(txn) => {
                for compare in &txn.compare {
                    self.of_compare(compare)?;
                }
                let mut ops = txn.then.iter().chain(&txn.otherwise);
                ops.try_for_each(|op| self.of_op(op))
            }
            Command::Transaction(transaction) | Command::StrictTransaction(transaction) => {
                for condition in &transaction.when {
                    self.of_condition(condition)?;
                }
                let mut steps = transaction.then.iter().chain(&transaction.otherwise);
                steps.try_for_each(|step| self.of_step(step))
            }
            Command::Nested(txn) => self.of_nested(txn),
            Command::Lease(change) => self.of_lease_change(change),
            // The keys of a state machine have no names that a role could refer to.
            Command::Custom(_) => self.write(Keys::ALL, true),
            Command::CloseSession
            | Command::KeepAlive
            | Command::Etcd(_)
            | Command::Members(_)
            | Command::StateHash(_)
            | Command::History(_)
            | Command::Rights(_)
            | Command::Clock { .. } => Ok(()),
        }
    }

    fn of_nested(&mut self, txn: &'a NestedTxn) -> Result<(), E> {
        for comparison in txn.comparisons() {
            self.read((&comparison.span).into())?;
        }
        txn.actions().try_for_each(|action| match action {
            Action::Put {
                key,
                lease,
                want_previous,
                ..
            } => self.put(key, lease.unwrap_or(0), *want_previous),
            Action::Delete {
                span,
                want_previous,
            } => self.write(span.into(), *want_previous),
            Action::Read { span, .. } => self.read(span.into()),
            Action::Txn(_) => Ok(()),
        })
    }

    fn of_lease_change(&mut self, change: &LeaseChange) -> Result<(), E> {
        match change {
            LeaseChange::Grant { .. } => self.check(Need::NewLease),
            LeaseChange::Revoke { id } => self.check(Need::UseLease(*id)),
            LeaseChange::Renew { ids } => ids
                .iter()
                .try_for_each(|id| self.check(Need::UseLease(*id))),
            LeaseChange::Expire { .. } => Ok(()),
        }
    }

    fn of_condition(&mut self, condition: &'a Condition) -> Result<(), E> {
        match condition {
            Condition::Key(compare) => self.of_compare(compare),
            Condition::Lease { key, .. } => self.read(Keys::Key(key)),
            // A refusal would tell that the lock is held. The store lets the condition fail instead.
            Condition::Held { .. } => Ok(()),
        }
    }

    fn of_compare(&mut self, compare: &'a Compare) -> Result<(), E> {
        // It tells nothing. The HTTP endpoint marks writes that have an `Idempotency-Key` with it.
        if let Test::Version(CmpOp::NotEqual, IMPOSSIBLE_VERSION..) = compare.test {
            return Ok(());
        }
        self.read(Keys::Key(&compare.key))
    }

    fn of_step(&mut self, step: &'a Step) -> Result<(), E> {
        match step {
            Step::Op(op) => self.of_op(op),
            Step::PutLeased {
                key,
                lease,
                want_previous,
                ..
            } => self.put(key, *lease, *want_previous),
        }
    }

    fn of_op(&mut self, op: &'a Op) -> Result<(), E> {
        match op {
            Op::Range(query) => self.read((&query.range).into()),
            Op::Put {
                key, want_previous, ..
            } => self.put(key, 0, *want_previous),
            Op::Delete {
                range,
                want_previous,
            } => self.write(range.into(), *want_previous),
            Op::Increment { key, .. } => self.write(Keys::Key(key), true),
        }
    }

    fn put(&mut self, key: &'a [u8], lease: u64, reveals: bool) -> Result<(), E> {
        self.write(Keys::Key(key), reveals)?;
        match lease {
            0 => Ok(()),
            lease => self.check(Need::ExtendLease(lease)),
        }
    }

    /// A write whose result reveals stored values also reads.
    fn write(&mut self, keys: Keys<'a>, reveals: bool) -> Result<(), E> {
        self.check(Need::Write(keys))?;
        match reveals {
            true => self.read(keys),
            false => Ok(()),
        }
    }

    fn read(&mut self, keys: Keys<'a>) -> Result<(), E> {
        self.check(Need::Read(keys))
    }

    fn check(&mut self, need: Need<'a>) -> Result<(), E> {
        (self.0)(need)
    }
}

/// All needs of an access, in their order.
#[cfg(test)]
pub(crate) fn needs(access: Access<'_>) -> Vec<Need<'_>> {
    let mut needs = Vec::new();
    let Ok(()) = access.check_needs(|need| {
        needs.push(need);
        Ok::<(), std::convert::Infallible>(())
    });
    needs
}
