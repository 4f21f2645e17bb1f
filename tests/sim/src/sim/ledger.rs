//! Reads from the committed entries when each lease was granted, renewed and ended, and at which
//! revisions each key took part in the lock.

use std::collections::BTreeMap;

use bytes::Bytes;
use kvd::kv::command::{Command, KeyRange, KeyValue, RangeQuery};
use kvd::kv::envelope::CommandEnvelope;
use kvd::kv::lease::LeaseChange;
use kvd::kv::limits::StoreLimits;
use kvd::kv::store::Store;
use kvd::kv::transaction::Step;
use raft_core::{Entry, EntryKind};

use super::Us;
use super::actor::LOCK;
use crate::check::leases::{End, Life, Lives};
use crate::check::lock::Tenure;

/// The leases and the participants of a run.
#[derive(Debug)]
pub(super) struct Ledger {
    store: Store,
    pub(super) lives: Lives,
    pub(super) tenures: Vec<Tenure>,
    /// The keys that take part now, each with its index in `tenures`.
    participants: BTreeMap<Bytes, usize>,
}

impl Ledger {
    pub(super) fn new() -> Ledger {
        Ledger {
            store: Store::new(StoreLimits::default()),
            lives: Lives::new(),
            tenures: Vec::new(),
            participants: BTreeMap::new(),
        }
    }

    /// Takes the log from index 1 on. The entries that are new in it were committed at `now`.
    pub(super) fn catch_up(&mut self, committed: &[Entry], now: Us) {
        for entry in &committed[self.store.applied_index() as usize..] {
            match entry.kind {
                EntryKind::Command => self.apply(entry, now),
                EntryKind::Noop | EntryKind::Configuration => self.store.skip(entry.index.0),
            }
        }
    }

    fn apply(&mut self, entry: &Entry, now: Us) {
        let envelope = CommandEnvelope::decode(&entry.payload).expect("a node has encoded it");
        let command = Command::decode(envelope.command).expect("a node has checked it");
        let leases: Vec<u64> = self.store.leases().ids_after(0).collect();
        let revision = self.store.revision();
        self.store.apply(entry.index.0, &entry.payload);
        self.note_leases(&command, &leases, now);
        if self.store.revision() > revision {
            self.note_participants(&command);
        }
    }

    /// `before`: the leases that existed before the command.
    fn note_leases(&mut self, command: &Command, before: &[u64], now: Us) {
        let table = self.store.leases();
        for id in before {
            let life = self.lives.get_mut(id).expect("its grant was noted");
            if !table.contains(*id) {
                let end = if *command == Command::Lease(LeaseChange::Revoke { id: *id }) {
                    End::Revoked
                } else {
                    End::Expired
                };
                life.end = Some((now, end));
            } else if let Command::Lease(LeaseChange::Renew { ids }) = command
                && ids.contains(id)
            {
                life.renewed_at.push(now);
            }
        }
        if let Command::Lease(LeaseChange::Grant { ttl_ms, .. }) = command {
            for id in table.ids_after(0).filter(|id| !before.contains(id)) {
                let life = Life {
                    ttl_us: ttl_ms * 1_000,
                    renewed_at: vec![now],
                    end: None,
                };
                self.lives.insert(id, life);
            }
        }
    }

    /// The command has made a revision.
    fn note_participants(&mut self, command: &Command) {
        let revision = self.store.revision();
        let query = RangeQuery::new(KeyRange::Prefix(LOCK.into()));
        let items = self.store.query(&query).items;
        let takes_part = |item: &&KeyValue| {
            if item.mod_revision == revision {
                is_put_with_its_lease(&item.key, command)
            } else {
                self.participants.contains_key(&item.key)
            }
        };
        let keys: Vec<&Bytes> = items.iter().filter(takes_part).map(|it| &it.key).collect();
        self.participants.retain(|key, at| {
            let stays = keys.contains(&key);
            self.tenures[*at].left = (!stays).then_some(revision);
            stays
        });
        for key in keys {
            self.participants.entry(key.clone()).or_insert_with(|| {
                let (fence, left) = (revision, None);
                self.tenures.push(Tenure { fence, left });
                self.tenures.len() - 1
            });
        }
    }
}

/// Whether a command writes this key with the lease that the key is named after.
fn is_put_with_its_lease(written: &Bytes, command: &Command) -> bool {
    let Command::Transaction(transaction) = command else {
        return false;
    };
    transaction.then.iter().any(|step| {
        matches!(step, Step::PutLeased { key, lease, .. }
            if key == written && *key == format!("{LOCK}{lease:x}"))
    })
}
