//! Brings everything that follows the data up to date: leases, history, sizes.

use std::collections::BTreeSet;

use super::Store;
use crate::history::Effect;
use crate::key::Key;
use crate::transaction::{Changed, Undo};

impl Store {
    /// Takes the previous records of the keys that a command has changed. `is_new`: the command has
    /// made a new revision.
    pub(super) fn follow(&mut self, mut undo: Undo, is_new: bool) {
        if let [only] = &undo[..]
            && let Some(new) = self.data.get_key(only.key.as_slice())
        {
            return self.follow_write(only.old().cloned(), new.clone());
        }
        keep_first_of_each(&mut undo);
        undo.retain_mut(|changed| self.follow_one_of_many(changed));
        if let Some(history) = self.history.as_mut().filter(|_| is_new) {
            history.add_all(self.revision, self.log_time_ms, undo);
        }
    }

    /// Takes the only change of the newest revision, which has written a key.
    pub(super) fn follow_write(&mut self, old: Option<Key>, new: Key) {
        self.follow_record(old.as_ref(), Some(&new));
        if let Some(history) = &mut self.history {
            history.add_write(self.revision, self.log_time_ms, Changed::by_write(old, new));
        }
    }

    /// Returns whether the key exists before the command or after it.
    fn follow_one_of_many(&mut self, changed: &mut Changed) -> bool {
        let new = self.data.get_key(changed.key.as_slice()).cloned();
        self.follow_record(changed.old(), new.as_ref());
        match (changed.existed(), new) {
            (true, new) => {
                changed.effect = new.map_or(Effect::Deleted, |_| Effect::Overwritten);
                true
            }
            (false, None) => false,
            (false, Some(new)) => {
                // The history must not keep a value that the command itself has replaced.
                changed.key = new;
                true
            }
        }
    }

    fn follow_record(&mut self, old: Option<&Key>, new: Option<&Key>) {
        if let Some(old) = old {
            self.data_bytes -= old.record().bytes() as u64;
            self.leases.detach(old);
        }
        if let Some(new) = new {
            self.data_bytes += new.record().bytes() as u64;
            self.leases.attach(new);
        }
    }
}

/// Keeps what each key held before the command. A transaction may have changed a key twice.
fn keep_first_of_each(undo: &mut Undo) {
    // The keys of a large deletion ascend, and need no set.
    if !undo.is_sorted_by(|one, next| one.key < next.key) {
        let mut seen = BTreeSet::new();
        undo.retain(|changed| seen.insert(changed.key.clone()));
    }
}
