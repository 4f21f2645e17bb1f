//! A model of the store as clients of etcd's API use it: nested transactions, leases, compactions,
//! and reads from views.
//!
//! It keeps a full copy of the keys for each revision, and shares only the types of the commands with
//! kvd. It does not model limits.

mod nested;
mod reads;

use std::collections::BTreeMap;

use bytes::Bytes;
use kvd_api::command::{Command, CommandResult, OpResult};
use kvd_api::etcd::EtcdChange;
use kvd_api::history::HistoryChange;
use kvd_api::lease::LeaseChange;
use kvd_api::span::Span;

pub use self::reads::{Found, Query};

/// What a key holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The value.
    pub value: Bytes,
    /// Revision at which the key was created.
    pub create_revision: u64,
    /// Revision of the last write.
    pub mod_revision: u64,
    /// Number of writes since the key was created.
    pub version: u64,
    /// The lease; 0 for none.
    pub lease: u64,
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The revision of the change.
    pub revision: u64,
    /// The key.
    pub key: Bytes,
    /// What it holds after the change.
    pub now: Option<Record>,
    /// What it held before.
    pub previous: Option<Record>,
}

type Contents = BTreeMap<Bytes, Record>;

/// The state of the model.
#[derive(Clone, Debug, Default)]
pub struct Model {
    revision: u64,
    data: Contents,
    /// The keys after each revision that changed some. Nothing is ever dropped.
    states: BTreeMap<u64, Contents>,
    events: Vec<Event>,
    /// The oldest revision whose changes the store keeps; `None` without a history.
    oldest_change: Option<u64>,
    /// The revision of the last compaction by a client of etcd's API.
    compacted: Option<u64>,
    /// The log time at which each lease is due.
    leases: BTreeMap<u64, u64>,
}

/// Whether the conditions held, and the results; or the result that undoes the command.
type Outcome = Result<(bool, Vec<OpResult>), OpResult>;

const DONE: Outcome = Ok((true, Vec::new()));

impl Model {
    /// The newest revision.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Runs a command at a log time.
    ///
    /// # Panics
    /// The model does not know the command.
    pub fn run(&mut self, command: &Command, now_ms: u64) -> CommandResult {
        if matches!(command, Command::Nested(_) | Command::Etcd(_)) {
            self.oldest_change.get_or_insert(self.revision + 1);
            self.raise_revision(1);
        }
        let outcome = match command {
            Command::Nested(txn) => self.run_nested(txn),
            Command::Etcd(change) => self.change_etcd(change),
            Command::Lease(change) => self.change_leases(change, now_ms),
            Command::History(change) => self.change_history(change),
            Command::KeepAlive
            | Command::BeginVersion8
            | Command::BeginVersion9
            | Command::BeginVersion10 { .. }
            | Command::EndSessions { .. }
            | Command::Guard { .. }
            | Command::Members(_)
            | Command::StateHash(_) => DONE,
            other => panic!("the model does not know {other:?}"),
        };
        if let Some(event) = self.events.last().filter(|it| it.revision > self.revision) {
            self.revision = event.revision;
            self.states.insert(self.revision, self.data.clone());
        }
        let (succeeded, results) = outcome.unwrap_or_else(|undone| (false, vec![undone]));
        CommandResult {
            revision: self.revision,
            succeeded,
            results,
        }
    }

    fn change_etcd(&mut self, change: &EtcdChange) -> Outcome {
        match *change {
            EtcdChange::Compact { revision } => {
                if self.compacted.is_some_and(|last| revision <= last) {
                    return Err(OpResult::Compacted);
                }
                if revision > self.revision {
                    return Err(OpResult::FutureRevision);
                }
                self.compacted = Some(revision);
                self.oldest_change = self.oldest_change.max(Some(revision));
            }
            EtcdChange::RaiseRevision { to } => self.raise_revision(to),
            _ => panic!("the model does not know {change:?}"),
        }
        DONE
    }

    fn raise_revision(&mut self, to: u64) {
        if to > self.revision {
            self.revision = to;
            self.oldest_change = Some(to);
        }
    }

    fn change_history(&mut self, change: &HistoryChange) -> Outcome {
        let (revision, first) = match *change {
            HistoryChange::Keep(_) => {
                self.oldest_change.get_or_insert(self.revision + 1);
                return DONE;
            }
            HistoryChange::Compact { revision } | HistoryChange::Cut { revision } => {
                (revision, revision)
            }
            HistoryChange::CompactThrough { revision } => (revision, revision + 1),
            _ => panic!("the model does not know {change:?}"),
        };
        if !self.keeps_changes_from(revision) || revision > self.revision {
            let (oldest, newest) = (self.oldest_revision(), self.revision);
            return Err(OpResult::NoSuchRevision { oldest, newest });
        }
        self.oldest_change = Some(first);
        DONE
    }

    fn keeps_changes_from(&self, revision: u64) -> bool {
        self.oldest_change.is_some_and(|oldest| oldest <= revision)
    }

    fn oldest_revision(&self) -> u64 {
        self.oldest_change.unwrap_or(u64::MAX).min(self.revision)
    }

    fn change_leases(&mut self, change: &LeaseChange, now_ms: u64) -> Outcome {
        let exists = |id| self.leases.contains_key(&id);
        let result = match *change {
            LeaseChange::Grant { id, .. } if exists(id) => Err(OpResult::LeaseExists { id }),
            LeaseChange::Grant { id, ttl_ms } => {
                self.leases.insert(id, now_ms + ttl_ms);
                Ok(OpResult::LeaseGranted { id, ttl_ms })
            }
            LeaseChange::Revoke { id } if exists(id) => Ok(self.end_leases(&[id])),
            LeaseChange::Revoke { id } => Err(OpResult::NoSuchLease { id }),
            LeaseChange::Expire { ref ids } => {
                let is_due = |id: &u64| self.leases.get(id).is_some_and(|due| *due <= now_ms);
                let due: Vec<u64> = ids.iter().copied().filter(is_due).collect();
                Ok(self.end_leases(&due))
            }
            _ => panic!("the model does not know {change:?}"),
        };
        Ok((true, vec![result?]))
    }

    fn end_leases(&mut self, ids: &[u64]) -> OpResult {
        let mut count = 0;
        for id in ids {
            self.leases.remove(id);
            count += self.delete(|_, record| record.lease == *id);
        }
        let previous = Vec::new();
        OpResult::Deleted { count, previous }
    }

    /// Deletes the chosen keys in order, and returns their number.
    fn delete(&mut self, is_chosen: impl Fn(&Bytes, &Record) -> bool) -> u64 {
        let mut count = 0;
        for (key, record) in self.data.clone() {
            if is_chosen(&key, &record) {
                self.write(key, None);
                count += 1;
            }
        }
        count
    }

    /// Sets or deletes a key in the next revision.
    fn write(&mut self, key: Bytes, now: Option<Record>) {
        let previous = match now.clone() {
            Some(record) => self.data.insert(key.clone(), record),
            None => self.data.remove(&key),
        };
        self.events.push(Event {
            revision: self.revision + 1,
            key,
            now,
            previous,
        });
    }
}

/// Whether a result is the one of the model. A transaction that writes several keys twice may name
/// any of them.
pub fn agrees(result: &CommandResult, expected: &CommandResult) -> bool {
    let mut result = result.clone();
    result.results = result.results.into_iter().map(without_key).collect();
    result == *expected
}

/// A result in the form that the model gives: [`OpResult::WrittenTwice`] names no key.
pub fn without_key(result: OpResult) -> OpResult {
    match result {
        OpResult::WrittenTwice { .. } => OpResult::WrittenTwice { key: Bytes::new() },
        other => other,
    }
}

fn is_inside(key: &Bytes, span: &Span) -> bool {
    match span {
        Span::Key(only) => key == only,
        Span::Between { start, end } => start <= key && key < end,
        Span::From(start) => start <= key,
    }
}
