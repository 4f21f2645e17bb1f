//! Keeps the first execution of each command, and compares all later ones with it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use kvd::machine::View;

use super::finding::{Execution, Finding};
use super::types::Types;
use super::values::{Contents, Difference, differences};

/// An encoded answer or rejection.
pub(super) type Encoded = Result<Vec<u8>, Vec<u8>>;

/// The first execution of a command.
#[derive(Debug)]
pub(super) struct First {
    pub(super) execution: Execution,
    pub(super) result: Encoded,
    /// The keys that the command changed.
    pub(super) changes: Vec<Difference>,
    /// The state after the command.
    contents: Contents,
}

/// What the instances of a machine did in one run.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// By the index of the log entry.
    pub(super) firsts: BTreeMap<u64, First>,
    /// The first mistake. Later ones follow from it.
    pub(super) finding: Option<Finding>,
    pub(super) types: Types,
}

/// A journal that all instances write to.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedJournal(Arc<Mutex<Journal>>);

impl SharedJournal {
    pub(super) fn lock(&self) -> MutexGuard<'_, Journal> {
        self.0
            .lock()
            .expect("no code of the user runs under the lock")
    }
}

impl Journal {
    /// Takes an execution. `after` still has the writes of a rejected command.
    pub(super) fn note(&mut self, execution: Execution, result: Encoded, after: &View<'_>) {
        let Some(first) = self.firsts.get(&execution.index) else {
            return self.note_first(execution, result, after);
        };
        let keys = if first.result.is_ok() && result.is_ok() {
            differences(&first.contents, after)
        } else {
            Vec::new()
        };
        let results_differ = first.result != result;
        if results_differ || !keys.is_empty() {
            self.report(Finding::Differs {
                first: first.execution.clone(),
                other: execution,
                results_differ,
                keys,
            });
        }
    }

    /// Entries are first executed in the order of the log, so the last record has the state before.
    fn note_first(&mut self, execution: Execution, result: Encoded, after: &View<'_>) {
        let before = self.firsts.values().next_back();
        let mut contents = before.map(|it| it.contents.clone()).unwrap_or_default();
        let changes = match result {
            Ok(_) => differences(&contents, after),
            Err(_) => Vec::new(),
        };
        for Difference {
            key,
            values: [_, value],
        } in &changes
        {
            match value {
                Some(value) => contents.insert(key.clone(), value.clone()),
                None => contents.remove(key),
            };
        }
        let first = First {
            execution,
            result,
            changes,
            contents,
        };
        self.firsts.insert(first.execution.index, first);
    }

    pub(super) fn report(&mut self, finding: Finding) {
        self.finding.get_or_insert(finding);
    }
}
