//! Estimates the work of an entry before it is applied.
//!
//! The size of a command does not bound its work: a few bytes can delete a million keys. The unit
//! is a key that is changed or compared. The estimate is no part of the state, and errs on the
//! large side: it counts both branches of a transaction, and ignores rights and sessions.

use kvd_api::command::{Command, KeyRange, Op};
use kvd_api::envelope::CommandEnvelope;
use kvd_api::etcd::EtcdChange;
use kvd_api::lease::LeaseChange;
use kvd_api::nested::{Action, Comparison, Field, NestedTxn};
use kvd_api::span::Span;
use kvd_api::transaction::{Step, Transaction};

use crate::store::Store;
use crate::transaction::{count, count_of};

/// How the frequent commands begin that change one key: a put, an increment, the deletion of a
/// key, and a nested transaction that is one put. They are not decoded.
const OF_ONE_KEY: [&[u8]; 4] = [&[1, 0, 0], &[1, 0, 3], &[1, 0, 1, 0], &[6, 11, 0, 1, 0]];

impl Store {
    /// About how many keys [`Store::apply`] would change or compare for this payload. Counting may
    /// stop as soon as the number exceeds `ceiling`.
    ///
    /// A command of a state machine counts as one key, because its work is unknown.
    pub fn work_of(&self, payload: &[u8], ceiling: u64) -> u64 {
        let Ok(CommandEnvelope { command, .. }) = CommandEnvelope::decode(payload) else {
            return 1;
        };
        if OF_ONE_KEY.iter().any(|start| command.starts_with(start)) {
            return 1;
        }
        let estimate = Estimate {
            store: self,
            ceiling,
        };
        Command::decode(command).map_or(1, |command| estimate.command(&command).max(1))
    }

    /// The number of keys of the revision that [`Store::free_history`] frees next. The last step
    /// drops the list of all of them.
    pub fn keys_of_next_freed(&self) -> u64 {
        let history = self.history.as_ref();
        let oldest = history.and_then(|history| history.changes.first());
        let dropped = oldest.filter(|(revision, _)| **revision < self.oldest_change());
        dropped.map_or(0, |(_, change)| change.keys.as_slice().len() as u64)
    }
}

struct Estimate<'a> {
    store: &'a Store,
    ceiling: u64,
}

impl Estimate<'_> {
    fn command(&self, command: &Command) -> u64 {
        match command {
            Command::Op(op) => self.op(op),
            Command::Txn(txn) => {
                let ops = txn.then.iter().chain(&txn.otherwise);
                txn.compare.len() as u64 + self.sum(ops.map(|op| self.op(op)))
            }
            Command::Transaction(it) | Command::StrictTransaction(it) => self.transaction(it),
            Command::Nested(txn) => self.nested(txn),
            Command::Lease(LeaseChange::Revoke { id }) => self.ended_leases(&[*id]),
            Command::Lease(LeaseChange::Expire { ids }) => self.ended_leases(ids),
            Command::Lease(LeaseChange::Renew { ids }) => ids.len() as u64,
            // It frees the whole history at once.
            Command::Etcd(EtcdChange::RaiseRevision { .. }) => {
                let keys = self.store.changed_keys(0).map(|_| 1);
                self.sum(keys)
            }
            Command::Lease(_)
            | Command::Etcd(_)
            | Command::CloseSession
            | Command::KeepAlive
            | Command::Members(_)
            | Command::StateHash(_)
            | Command::Custom(_)
            | Command::History(_)
            | Command::Rights(_)
            | Command::Clock { .. } => 1,
            _ => unreachable!("the store decodes only commands that it knows"),
        }
    }

    fn transaction(&self, transaction: &Transaction) -> u64 {
        let steps = transaction.then.iter().chain(&transaction.otherwise);
        let of_step = |step: &Step| match step {
            Step::Op(op) => self.op(op),
            Step::PutLeased { .. } => 1,
            _ => unreachable!("the store decodes only steps that it knows"),
        };
        transaction.when.len() as u64 + self.sum(steps.map(of_step))
    }

    fn op(&self, op: &Op) -> u64 {
        match op {
            Op::Put { .. } | Op::Increment { .. } => 1,
            Op::Delete { range, .. } => self.range(range),
            Op::Range(query) if query.count_only => 1,
            Op::Range(query) => {
                let answered = self.store.limits.answer_items as u64;
                self.range(&query.range).min(answered)
            }
        }
    }

    fn nested(&self, txn: &NestedTxn) -> u64 {
        let comparisons = txn.comparisons().map(|it| self.comparison(it));
        let actions = txn.actions().map(|action| match action {
            Action::Delete { span, .. } => self.span(span),
            // Reads are answered from a view.
            Action::Put { .. } | Action::Read { .. } | Action::Txn(_) => 1,
        });
        self.sum(comparisons.chain(actions))
    }

    /// A long value counts as one more key for each KiB.
    fn comparison(&self, comparison: &Comparison) -> u64 {
        let keys = self.span(&comparison.span);
        let Field::Value(given) = &comparison.field else {
            return keys;
        };
        keys * (1 + given.len() as u64 / 1024)
    }

    fn ended_leases(&self, ids: &[u64]) -> u64 {
        self.sum(ids.iter().map(|id| 1 + self.store.leases.key_count(*id)))
    }

    fn range(&self, range: &KeyRange) -> u64 {
        match matches!(range, KeyRange::Key(_)) {
            true => 1,
            false => count(&self.store.data, range, None).max(1),
        }
    }

    fn span(&self, span: &Span) -> u64 {
        match matches!(span, Span::Key(_)) {
            true => 1,
            false => count_of(&self.store.data, span).max(1),
        }
    }

    /// Stops above the ceiling, because each part may cost a search.
    fn sum(&self, parts: impl Iterator<Item = u64>) -> u64 {
        let mut sum = 0;
        for part in parts {
            sum += part;
            if sum > self.ceiling {
                break;
            }
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn commands_of_one_key_are_known_by_their_first_bytes() {
        let (key, value, want_previous) = (Bytes::from("k"), Bytes::from("v"), false);
        let nested = NestedTxn::of(vec![Action::Put {
            key: key.clone(),
            value: Some(value.clone()),
            lease: None,
            want_previous,
        }]);
        let commands = [
            Command::from(Op::Put {
                key: key.clone(),
                value,
                want_previous,
            }),
            Command::from(Op::Increment {
                key: key.clone(),
                by: 1,
            }),
            Command::from(Op::Delete {
                range: KeyRange::Key(key),
                want_previous,
            }),
            Command::from(nested),
        ];
        for (command, start) in commands.iter().zip(OF_ONE_KEY) {
            assert!(command.encode().starts_with(start), "{command:?}");
        }
    }
}
