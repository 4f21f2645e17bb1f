//! Builds a store from the changes of another one, with the same revisions and versions.

use std::sync::Arc;

use kvd_api::access::Keys;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::OpResult;
use kvd_api::etcd::{EtcdChange, HISTORY_LIMITS, REVISION_MAX};
use kvd_api::lease::{LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN, LEASES_MAX};
use kvd_api::limits::{CommandLimits, StoreLimits};
use kvd_api::rights::RightsChange;

use super::Store;
use crate::history::History;
use crate::lease::Lease;
use crate::record::{Numbers, Record};
use crate::rights::Rights;
use crate::transaction::{Changed, Undo};

/// No node allows more: a request of 4 MiB must also hold the longest key, and its own headers.
pub const VALUE_BYTES_MAX: usize = (4 << 20) - CommandLimits::CEILING.key_bytes - 4096;

/// Takes changes in the order of their revisions.
#[derive(Debug)]
pub struct Rebuild {
    store: Store,
    room: Room,
    /// Up to this revision, any change may be missing.
    compacted: u64,
    /// The changes of the store's revision, which leases and history have not followed yet.
    undo: Undo,
    /// Whether the history cannot hold that revision, and begins after it.
    is_partial: bool,
}

/// The memory for a store, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    /// For the data at any revision.
    pub data: u64,
    /// For data and history together. The oldest revisions are dropped beyond it.
    pub with_history: u64,
    /// The same for the history alone.
    pub history: u64,
}

/// A value with its numbers.
#[derive(Clone, Copy, Debug)]
pub struct Written<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub create_revision: u64,
    pub version: u64,
    pub lease: u64,
}

/// Why the changes make no store.
#[derive(Debug)]
pub enum RebuildError {
    Inconsistent(String),
    Limit(String),
    /// The data exceeds this many bytes.
    Memory(u64),
}

type Done = Result<(), RebuildError>;

impl Rebuild {
    /// `compacted` is the revision of the last compaction, or 0.
    pub fn new(compacted: u64, room: Room) -> Rebuild {
        let mut store = Store::new(StoreLimits::default());
        store.applied = 1;
        store.open_etcd();
        (store.revision, store.history) = (compacted.max(1), None);
        if compacted > 0 {
            store.change_etcd(EtcdChange::Compact {
                revision: compacted,
            });
        }
        store.revision = 0;
        Rebuild {
            store,
            room,
            compacted: compacted.max(1),
            undo: Undo::new(),
            is_partial: false,
        }
    }

    /// Makes the table of users and roles, and gives it a revision.
    pub fn rights(&mut self, changes: Vec<RightsChange>, revision: u64) -> Done {
        let result = self
            .store
            .change_rights(Principal::new(Role::Admin, "").borrowed(), changes);
        if let [OpResult::RightsRefused(why)] = &result.results[..] {
            return Err(RebuildError::Limit(format!(
                "kvd cannot hold the users and roles: {why}"
            )));
        }
        let mut table = self.store.rights.table().clone();
        table.revision = revision;
        self.store.rights = Arc::new(Rights::new(table, self.store.applied));
        Ok(())
    }

    pub fn lease(&mut self, id: u64, ttl_ms: u64, left_ms: u64) -> Done {
        if self.store.leases.len() >= LEASES_MAX {
            return Err(RebuildError::Limit(format!(
                "there are over {LEASES_MAX} leases"
            )));
        }
        let [ttl_ms, due_ms] =
            [ttl_ms, left_ms].map(|it| it.clamp(LEASE_TTL_MS_MIN, LEASE_TTL_MS_MAX));
        self.store.leases.set(id, Lease { ttl_ms, due_ms });
        self.check_memory()
    }

    pub fn put(&mut self, revision: u64, written: Written<'_>) -> Done {
        let Written {
            key,
            value,
            create_revision,
            version,
            lease,
        } = written;
        self.advance(revision)?;
        check_sizes(revision, written)?;
        let numbers = Numbers {
            lease,
            create_revision,
            mod_revision: revision,
            version,
            ..Numbers::default()
        };
        let (old, new) = self
            .store
            .data
            .write(key, |_| Record::new(key, value, numbers));
        let before = old.as_ref().map(|it| it.record().numbers());
        let is_valid = if revision > self.compacted {
            (create_revision, version)
                == before.map_or((revision, 1), |it| (it.create_revision, it.version + 1))
        } else {
            (1..=revision).contains(&create_revision) && (1..=REVISION_MAX).contains(&version)
        };
        if !is_valid {
            return Err(inconsistent(key, revision, "has a wrong version"));
        }
        self.undo.push(Changed::by_write(old, new));
        self.check_memory()
    }

    pub fn delete(&mut self, revision: u64, key: &[u8]) -> Done {
        self.advance(revision)?;
        match self.store.data.remove(key) {
            Some(key) => self.undo.push(Changed::by_removal(key)),
            None if revision <= self.compacted => self.is_partial = true,
            None => {
                return Err(inconsistent(
                    key,
                    revision,
                    "is deleted, but does not exist",
                ));
            }
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<Store, RebuildError> {
        self.advance(self.store.revision.max(self.compacted))?;
        self.end_revision();
        self.check_memory()?;
        for (_, record) in self.store.data.iter_at(0) {
            let Numbers {
                lease,
                mod_revision,
                ..
            } = record.numbers();
            if lease != 0 && !self.store.leases.contains(lease) {
                return Err(inconsistent(
                    record.key(),
                    mod_revision,
                    "has a lease that does not exist",
                ));
            }
        }
        Ok(self.store)
    }

    fn advance(&mut self, revision: u64) -> Done {
        if self.store.revision < self.compacted && self.compacted < revision {
            self.advance(self.compacted)?;
        }
        let next = self.store.revision + 1;
        if revision < next {
            return Ok(());
        }
        if revision > next.max(self.compacted) {
            return Err(RebuildError::Inconsistent(format!(
                "revision {next} is missing"
            )));
        }
        self.end_revision();
        self.store.revision = revision;
        if revision == self.compacted {
            self.store.history = Some(History::after(revision - 1, HISTORY_LIMITS));
        }
        Ok(())
    }

    fn end_revision(&mut self) {
        let store = &mut self.store;
        store.follow(std::mem::take(&mut self.undo), true);
        if std::mem::take(&mut self.is_partial) {
            store.forget_history(None);
        }
        let room = self
            .room
            .with_history
            .saturating_sub(store.data_sizes().total())
            .min(self.room.history);
        if store.history_bytes() > room {
            // An eighth more goes, so that this is rare.
            let first = store.first_revision_within(room - room / 8);
            store
                .history
                .as_mut()
                .expect("it has a size")
                .compact(first);
            while store.free_history(4096) {}
        }
    }

    fn check_memory(&self) -> Done {
        let fits = self.store.data_sizes().total() <= self.room.data;
        fits.then_some(())
            .ok_or(RebuildError::Memory(self.room.data))
    }
}

fn check_sizes(revision: u64, Written { key, value, .. }: Written<'_>) -> Done {
    for (part, bytes, limit) in [
        ("name", key.len(), CommandLimits::CEILING.key_bytes),
        ("value", value.len(), VALUE_BYTES_MAX),
    ] {
        if bytes > limit {
            return Err(RebuildError::Limit(format!(
                "{} has a {part} of {bytes} bytes, limit {limit}",
                named(key, revision)
            )));
        }
    }
    Ok(())
}

fn inconsistent(key: &[u8], revision: u64, what: &str) -> RebuildError {
    RebuildError::Inconsistent(format!("{} {what}", named(key, revision)))
}

fn named(key: &[u8], revision: u64) -> String {
    format!("{} at revision {revision}", Keys::Key(key))
}
