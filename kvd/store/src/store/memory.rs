//! Estimates the memory of a store, and what a command adds to it.
//!
//! The figures follow from the replicated state alone, so a leader knows them for every member.

use kvd_api::command::Command;
use kvd_api::command::parts::Part;

use super::Store;
use crate::data::TREE_BYTES;
use crate::history::CHANGE_BYTES;
use crate::record::Record;
use crate::transaction::count;

/// The memory of a key in the table of leases.
const LEASED_KEY_BYTES: u64 = 64;
/// The memory of a lease, or of a session without its results.
const LEASE_BYTES: u64 = 160;
const SESSION_BYTES: u64 = 320;
/// What a budget sets aside for each key, because a delete needs memory before it frees any.
const DELETE_BYTES: u64 = 64;
/// By how much [`CHANGE_BYTES`] at least exceeds the memory of a past record.
pub(crate) const PAST_EXCESS_BYTES: u64 = 88;
/// The longest decimal 64-bit integer.
const NUMBER_BYTES: usize = 20;

impl Store {
    /// The approximate memory of this state, past revisions included. It takes the same time for
    /// any number of keys.
    pub fn memory_bytes(&self) -> u64 {
        let keys = self.data.memory_bytes();
        let leases = self.leases.len() as u64 * LEASE_BYTES
            + self.leases.all_keys() as u64 * LEASED_KEY_BYTES;
        let sessions = self.sessions.len() as u64 * SESSION_BYTES + self.sessions.kept_bytes();
        let machines = self.machines.iter().map(|(_, it)| it.data.memory_bytes());
        keys + leases + sessions + machines.sum::<u64>() + self.history_bytes()
    }

    /// The part of [`Store::memory_bytes`] that a compaction can free.
    pub fn history_bytes(&self) -> u64 {
        self.history.as_ref().map_or(0, |it| it.kept_bytes())
    }

    /// What this state takes of a memory budget: [`Store::memory_bytes`], and room to delete its
    /// keys.
    pub fn budgeted_bytes(&self) -> u64 {
        self.memory_bytes() + self.data.len() as u64 * DELETE_BYTES
    }

    /// The memory without which a node cannot hold this state. Unlike [`Store::budgeted_bytes`], it
    /// does not grow when keys are deleted or results are kept. It may differ a little between
    /// replicas.
    pub fn needed_bytes(&self) -> u64 {
        let past = self.history.as_ref().map_or(0, |it| it.past.len() as u64);
        self.needed_data_bytes()
            + self
                .history_bytes()
                .saturating_sub(past * PAST_EXCESS_BYTES)
    }

    /// The part of [`Store::needed_bytes`] that no compaction frees. It leaves out the results that
    /// sessions keep, because the leader drops those when they take too much.
    pub fn needed_data_bytes(&self) -> u64 {
        self.budgeted_bytes() - self.history_bytes() - self.sessions.kept_bytes()
    }

    /// The most that a command adds to [`Store::budgeted_bytes`]; 0 if it only reads or removes.
    pub fn memory_cost(&self, command: &Command) -> u64 {
        self.sum_of_puts(command, Store::put_cost)
    }

    /// [`Store::memory_cost`] of a command that sets one key.
    pub fn put_cost(key: &[u8], value_bytes: usize) -> u64 {
        new_key_bytes(key, value_bytes) + LEASED_KEY_BYTES + CHANGE_BYTES + key.len() as u64
    }

    /// The part of [`Store::memory_cost`] that no compaction frees; 0 if the command only replaces
    /// values by others that are not longer. This looks the keys up.
    pub fn memory_growth(&self, command: &Command) -> u64 {
        self.sum_of_puts(command, |key, value_bytes| match self.value_bytes(key) {
            Some(old) if value_bytes <= old => 0,
            Some(old) => {
                let [old, new] = [old, value_bytes].map(|it| Record::memory_for(key.len(), it));
                new.saturating_sub(old).max(1)
            }
            None => new_key_bytes(key, value_bytes),
        })
    }

    /// Whether a command may be stored on full disks: it removes something and adds nothing. With
    /// `looks_up`, a deletion counts only if it finds a key.
    #[doc(hidden)]
    pub fn frees_space(&self, command: &Command, looks_up: bool) -> bool {
        let row = command.row();
        let finds = |keys| !looks_up || count(&self.data, keys, None) > 0;
        let deletes = |part| matches!(part, Part::Delete { keys, .. } if finds(keys));
        row.uses_reserve || row.parts.any(deletes) && self.memory_cost(command) == 0
    }

    /// Adds up `put` for each key that the command may set, with the length of the new value.
    fn sum_of_puts(&self, command: &Command, put: impl Fn(&[u8], usize) -> u64) -> u64 {
        command.row().parts.sum(u64::MAX, |part| match part {
            Part::Put { key, value, .. } => {
                let given = value.map(<[u8]>::len);
                put(key, given.or_else(|| self.value_bytes(key)).unwrap_or(0))
            }
            Part::Increment(key) => put(key, self.value_bytes(key).unwrap_or(NUMBER_BYTES)),
            Part::GrantLease { .. } => LEASE_BYTES,
            // Only the state machine knows what it will store.
            Part::Machine(custom) => new_key_bytes(b"", custom.command.len()),
            Part::Compare { .. } | Part::Mark(_) | Part::Read(_) | Part::ReadLater(_) => 0,
            Part::RevokeLease(_) | Part::RenewLeases(_) | Part::ExpireLeases(_) => 0,
            Part::Delete { .. } | Part::DropHistory => 0,
            Part::List(_) | Part::AllLists(_) | Part::Url(_) | Part::Other => 0,
        })
    }

    fn value_bytes(&self, key: &[u8]) -> Option<usize> {
        self.data.get(key).map(|record| record.value().len())
    }

    /// The first revision of the longest history that takes at most `bytes`. It is above the newest
    /// revision if that alone takes more.
    pub fn first_revision_within(&self, bytes: u64) -> u64 {
        match &self.history {
            Some(history) if history.kept_bytes() > bytes => {
                history.first_where(|dated| history.added_bytes - dated.added_bytes <= bytes) + 1
            }
            _ => self.oldest_change(),
        }
    }
}

fn new_key_bytes(key: &[u8], value_bytes: usize) -> u64 {
    Record::memory_for(key.len(), value_bytes) + TREE_BYTES + DELETE_BYTES
}
