//! What one replica can do by itself to free memory. None of it changes the result of an entry.

use std::ops::Bound;
use std::sync::{Arc, Weak};

use super::Store;
use crate::custom::MachineStates;
use crate::data::Data;
use crate::history::History;
use crate::key::Key;
use crate::lease::LeaseTable;
use crate::session::SessionTable;

/// The work of moving a record beside copying it, in bytes.
const MOVE_BYTES: usize = 512;

/// How far [`Store::repack`] has come.
#[derive(Debug, Default)]
pub struct Repacking {
    /// `None` for the keys of clients, which come first.
    machine: Option<String>,
    after: Option<Key>,
}

#[doc(hidden)]
impl Store {
    /// Drops the oldest revisions on this replica, until the history takes at most `bytes`.
    pub fn shed_history(&mut self, bytes: u64) {
        let revision = self.first_revision_within(bytes);
        if let Some(history) = &mut self.history {
            history.shed(revision);
        }
    }

    /// Whether this replica lacks revisions that the others have. Until a compaction drops them
    /// everywhere, it can neither compute the state hash nor write a snapshot for them.
    pub fn has_shed_history(&self) -> bool {
        self.history
            .as_ref()
            .is_some_and(|it| it.agreed_first < it.first)
    }

    /// [`Store::oldest_revision`] of a replica that has shed nothing.
    pub(crate) fn agreed_oldest_revision(&self) -> u64 {
        let history = self.history.as_ref();
        history.map_or(self.revision, |it| it.agreed_first.min(self.revision))
    }

    /// This store without its large parts, to stand in while a snapshot is loaded. Only its
    /// position, members and rights may be used.
    #[must_use]
    pub fn emptied(&self) -> Store {
        let fresh = |it: &History| History::after(self.revision, it.limits);
        Store {
            data: Data::new(),
            data_bytes: 0,
            sessions: SessionTable::default(),
            leases: LeaseTable::default(),
            history: self.history.as_ref().map(fresh),
            machines: MachineStates::new(),
            family: Arc::default(),
            ..self.clone()
        }
    }

    /// A reference that is dead when this store and all its views have been freed.
    pub fn family(&self) -> Weak<()> {
        Arc::downgrade(&self.family)
    }

    /// Moves about `bytes` of records to new allocations. Returns where to go on, if anywhere.
    ///
    /// After scattered deletes, each remaining record keeps a page of the allocator. New
    /// allocations fill one page after the other, so a whole pass leaves most pages empty.
    pub fn repack(&mut self, from: Repacking, bytes: usize) -> Option<Repacking> {
        let Repacking { machine, after } = from;
        // The history shares the record that created a key, so a copy would only add to it.
        let (data, shared_from) = match &machine {
            Some(name) => (&mut self.machines.get_mut(&name[..])?.data, None),
            None => (&mut self.data, self.history.as_ref().map(|it| it.first)),
        };
        let keys = next_keys(data, after.as_ref(), bytes);
        let Some(last) = keys.last().map(Key::to_bare) else {
            let start = machine.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
            let (next, _) = self.machines.iter_from(start).next()?;
            let machine = Some(next.clone());
            return Some(Repacking {
                machine,
                after: None,
            });
        };
        for old in keys {
            let numbers = old.record().numbers();
            if numbers.version > 1 || shared_from.is_none_or(|it| numbers.mod_revision < it) {
                let (_, new) = data.write(old.as_slice(), |_| old.record().to_copy());
                self.leases.detach(&old);
                self.leases.attach(&new);
            }
        }
        let after = Some(last);
        Some(Repacking { machine, after })
    }
}

fn next_keys(data: &Data, after: Option<&Key>, bytes: usize) -> Vec<Key> {
    let start = after.map_or(Bound::Unbounded, |it| Bound::Excluded(it.as_slice()));
    let (mut keys, mut taken) = (Vec::new(), 0);
    for (key, record) in data.iter_from(start) {
        keys.push(key.clone());
        taken += MOVE_BYTES + record.bytes();
        if taken >= bytes {
            break;
        }
    }
    keys
}
