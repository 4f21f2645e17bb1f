//! What a request or a command does, as far as rights are concerned: an operation on keys.

use bytes::Bytes;

use crate::auth::Operation;
use crate::command::{Command, KeyRange, Op};
use crate::etcd::EtcdChange;
use crate::lease::LeaseChange;
use crate::nested::{Action, NestedTxn};
use crate::transaction::{Condition, Step};

/// An operation and its keys. It borrows them, so it costs nothing until [`Access::ranges`] is
/// called.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Access<'a> {
    /// The operation.
    pub operation: Operation,
    keys: Keys<'a>,
}

#[derive(Debug, Clone, Copy)]
enum Keys<'a> {
    Read(Option<&'a KeyRange>),
    Command(&'a Command),
    Encoded(&'a [u8]),
}

impl<'a> Access<'a> {
    /// An operation that reads this range, or no keys.
    pub fn new(operation: Operation, read: Option<&'a KeyRange>) -> Access<'a> {
        let keys = Keys::Read(read);
        Access { operation, keys }
    }

    /// A write of an encoded command. The command may need a further right: see
    /// [`Command::access`].
    pub(crate) fn write(command: &'a [u8]) -> Access<'a> {
        let (operation, keys) = (Operation::Write, Keys::Encoded(command));
        Access { operation, keys }
    }

    /// The ranges that are named, each with [`Operation::Read`] or [`Operation::Write`]. Both
    /// branches of a transaction count.
    ///
    /// Keys that only the state knows are missing: those of a revoked lease, and the key of a
    /// fencing number. A malformed command has no ranges, because it is refused.
    pub fn ranges(&self) -> Vec<(Operation, KeyRange)> {
        let mut ranges = Ranges::default();
        match self.keys {
            Keys::Read(None) => {}
            Keys::Read(Some(range)) => ranges.read(range.clone()),
            Keys::Command(command) => ranges.add_command(command),
            Keys::Encoded(bytes) => {
                if let Ok(command) = Command::decode(bytes) {
                    ranges.add_command(&command);
                }
            }
        }
        ranges.0
    }
}

impl Command {
    /// The operation of the command, and its keys.
    ///
    /// Replicas decide by this when they apply the command, so the operation of a released command
    /// must never change.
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
            Command::Members(_) => Operation::EditMembers,
            Command::StateHash(_) => Operation::AgreeOnState,
        };
        let keys = Keys::Command(self);
        Access { operation, keys }
    }
}

#[derive(Default)]
struct Ranges(Vec<(Operation, KeyRange)>);

impl Ranges {
    fn add_command(&mut self, command: &Command) {
        match command {
            Command::Op(op) => self.add_op(op),
            Command::Txn(txn) => {
                for compare in &txn.compare {
                    self.read(one(&compare.key));
                }
                for op in txn.then.iter().chain(&txn.otherwise) {
                    self.add_op(op);
                }
            }
            Command::Transaction(transaction) | Command::StrictTransaction(transaction) => {
                for condition in &transaction.when {
                    self.add_condition(condition);
                }
                for step in transaction.then.iter().chain(&transaction.otherwise) {
                    self.add_step(step);
                }
            }
            Command::Nested(txn) => self.add_nested(txn),
            Command::CloseSession
            | Command::Etcd(_)
            | Command::KeepAlive
            | Command::Members(_)
            | Command::StateHash(_)
            | Command::Custom(_)
            | Command::Lease(_)
            | Command::History(_) => {}
        }
    }

    fn add_nested(&mut self, txn: &NestedTxn) {
        for comparison in txn.comparisons() {
            self.read(comparison.span.covering());
        }
        for action in txn.actions() {
            match action {
                Action::Put {
                    key, want_previous, ..
                } => self.write(one(key), *want_previous),
                Action::Delete {
                    span,
                    want_previous,
                } => self.write(span.covering(), *want_previous),
                Action::Read { span, .. } => self.read(span.covering()),
                Action::Txn(_) => {}
            }
        }
    }

    fn add_condition(&mut self, condition: &Condition) {
        match condition {
            Condition::Key(compare) => self.read(one(&compare.key)),
            Condition::Lease { key, .. } => self.read(one(key)),
            Condition::Held { .. } => {}
        }
    }

    fn add_step(&mut self, step: &Step) {
        match step {
            Step::Op(op) => self.add_op(op),
            Step::PutLeased {
                key, want_previous, ..
            } => self.write(one(key), *want_previous),
        }
    }

    fn add_op(&mut self, op: &Op) {
        match op {
            Op::Range(query) => self.read(query.range.clone()),
            Op::Put {
                key, want_previous, ..
            } => self.write(one(key), *want_previous),
            Op::Delete {
                range,
                want_previous,
            } => self.write(range.clone(), *want_previous),
            Op::Increment { key, .. } => self.write(one(key), true),
        }
    }

    fn read(&mut self, range: KeyRange) {
        self.0.push((Operation::Read, range));
    }

    /// A write whose result reveals stored values also reads.
    fn write(&mut self, range: KeyRange, reveals: bool) {
        if reveals {
            self.read(range.clone());
        }
        self.0.push((Operation::Write, range));
    }
}

fn one(key: &Bytes) -> KeyRange {
    KeyRange::Key(key.clone())
}
