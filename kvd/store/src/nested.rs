//! Runs nested transactions. All checks come before the first write, so nothing is ever undone.

use bytes::Bytes;
use kvd_api::command::{CommandResult, OpResult};
use kvd_api::nested::{Action, COMPARED_KEYS_MAX, Comparison, Field, NestedTxn};
use kvd_api::span::Span;

use crate::record::Record;
use crate::store::Store;
use crate::transaction::{Changes, Undo, elements_of};

/// What a transaction does in one state.
#[derive(Debug, Default)]
struct Plan<'a> {
    /// For each transaction that runs, in order, whether its comparisons hold.
    branches: Vec<bool>,
    /// The puts, deletions and reads that run, in order.
    actions: Vec<&'a Action>,
    /// The work of the comparisons, in keys.
    cost: u64,
    /// The comparisons do not see keys with a lease.
    skips_leased: bool,
    /// The keys that they have seen.
    compared_keys: u64,
}

impl Store {
    /// Chooses the branches of a transaction in this state, and changes nothing. The result says
    /// for each transaction that would run, in order, whether its comparisons hold.
    ///
    /// # Errors
    /// The result with which the transaction would be undone.
    pub fn choose_branches(&self, txn: &NestedTxn) -> Result<Vec<bool>, OpResult> {
        Ok(self.plan(txn, false)?.branches)
    }

    pub(crate) fn run_nested(&mut self, txn: &NestedTxn) -> (CommandResult, Undo) {
        self.open_etcd();
        match self.plan(txn, false) {
            Ok(plan) => self.run_plan(plan),
            Err(result) => (self.without_change(result), Undo::new()),
        }
    }

    pub(crate) fn run_long(
        &mut self,
        txn: &NestedTxn,
        compared_keys: u64,
    ) -> (CommandResult, Undo) {
        let has_lease = |key: &Bytes| self.data.get(&key[..]).is_some_and(is_leased);
        let changes_leased = |action: &&Action| may_change(action, has_lease);
        let result = match self.plan(txn, true) {
            Ok(plan)
                if plan.compared_keys == compared_keys
                    && !plan.actions.iter().any(changes_leased) =>
            {
                return self.run_plan(plan);
            }
            Ok(_) => CommandResult {
                succeeded: false,
                ..self.without_results()
            },
            Err(result) => self.without_change(result),
        };
        (result, Undo::new())
    }

    fn run_plan(&mut self, plan: Plan<'_>) -> (CommandResult, Undo) {
        let Plan {
            branches, actions, ..
        } = plan;
        let mut changes = Changes::new(&mut self.data, self.revision, self.authors.mark);
        let mut deleted = Vec::new();
        for action in actions {
            match action {
                Action::Put {
                    key, value, lease, ..
                } => put(&mut changes, key, value.as_ref(), *lease),
                Action::Delete { span, .. } => deleted.push(changes.remove_all(span.into())),
                Action::Read { .. } | Action::Txn(_) => {}
            }
        }
        let result = CommandResult {
            revision: changes.revision_after(),
            succeeded: branches[0],
            results: vec![OpResult::Ran {
                branches,
                deleted,
                changed: !changes.undo.is_empty(),
            }],
        };
        (result, changes.undo)
    }

    fn plan<'a>(&self, txn: &'a NestedTxn, skips_leased: bool) -> Result<Plan<'a>, OpResult> {
        if let Some(key) = txn.written_twice() {
            let key = key.clone();
            return Err(OpResult::WrittenTwice { key });
        }
        let mut plan = Plan {
            skips_leased,
            ..Plan::default()
        };
        self.add_to_plan(txn, &mut plan)?;
        for action in &plan.actions {
            self.check_action(action)?;
        }
        Ok(plan)
    }

    fn add_to_plan<'a>(&self, txn: &'a NestedTxn, plan: &mut Plan<'a>) -> Result<(), OpResult> {
        let mut holds = true;
        for comparison in &txn.when {
            holds = holds && self.holds(comparison, plan)?;
        }
        plan.branches.push(holds);
        for action in txn.branch(holds) {
            match action {
                Action::Txn(inner) => self.add_to_plan(inner, plan)?,
                Action::Put { .. } | Action::Delete { .. } | Action::Read { .. } => {
                    plan.actions.push(action);
                }
            }
        }
        Ok(())
    }

    fn holds(&self, comparison: &Comparison, plan: &mut Plan<'_>) -> Result<bool, OpResult> {
        let mut records = elements_of(&self.data, &comparison.span).peekable();
        if records.peek().is_none() {
            return Ok(passes(None, comparison));
        }
        for (_, record) in records {
            plan.cost += cost(record, &comparison.field);
            if plan.cost > COMPARED_KEYS_MAX {
                let limit = COMPARED_KEYS_MAX;
                return Err(OpResult::TooManyCompared { limit });
            }
            if plan.skips_leased && is_leased(record) {
                continue;
            }
            plan.compared_keys += 1;
            if !passes(Some(record), comparison) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn check_action(&self, action: &Action) -> Result<(), OpResult> {
        match *action {
            Action::Put {
                ref key,
                ref value,
                lease,
                ..
            } => {
                if (value.is_none() || lease.is_none()) && self.data.get(&key[..]).is_none() {
                    return Err(OpResult::NoSuchKey);
                }
                let unknown = lease.filter(|id| *id != 0 && !self.leases.contains(*id));
                unknown.map_or(Ok(()), |id| Err(OpResult::NoSuchLease { id }))
            }
            Action::Read { revision, .. } if revision > self.revision => {
                Err(OpResult::FutureRevision)
            }
            Action::Read { revision, .. }
                if (1..self.agreed_oldest_revision()).contains(&revision) =>
            {
                Err(OpResult::Compacted)
            }
            Action::Read { .. } | Action::Delete { .. } | Action::Txn(_) => Ok(()),
        }
    }
}

/// Whether an action may change a key that passes a test. Looking through a span would be work without a bound.
pub(crate) fn may_change(action: &Action, passes: impl Fn(&Bytes) -> bool) -> bool {
    match action {
        Action::Put { key, .. }
        | Action::Delete {
            span: Span::Key(key),
            ..
        } => passes(key),
        Action::Delete { .. } => true,
        Action::Read { .. } | Action::Txn(_) => false,
    }
}

fn is_leased(record: &Record) -> bool {
    record.numbers().lease != 0
}

/// The work of one comparison, in keys. A long value counts as one more key for each KiB.
fn cost(record: &Record, field: &Field) -> u64 {
    let Field::Value(given) = field else { return 1 };
    1 + given.len().min(record.value().len()) as u64 / 1024
}

fn passes(record: Option<&Record>, Comparison { op, field, .. }: &Comparison) -> bool {
    let numbers = record.map(Record::numbers).unwrap_or_default();
    let holds = |number: u64, given| op.holds(&number.cast_signed(), given);
    match field {
        Field::Version(given) => holds(numbers.version, given),
        Field::CreateRevision(given) => holds(numbers.create_revision, given),
        Field::ModRevision(given) => holds(numbers.mod_revision, given),
        Field::Lease(given) => holds(numbers.lease, given),
        Field::Value(given) => record.is_some_and(|it| op.holds(it.value(), given)),
    }
}

fn put(changes: &mut Changes<'_>, key: &[u8], value: Option<&Bytes>, lease: Option<u64>) {
    let present = || {
        let record = changes.data.get(key);
        record.expect("the plan has found the key, and no other action writes it")
    };
    let lease = lease.unwrap_or_else(|| present().numbers().lease);
    match value {
        Some(value) => changes.write(key, value, lease),
        None => {
            let present = present().clone();
            changes.write(key, present.value(), lease)
        }
    };
}
