//! The state that only clients of etcd's API need.
//!
//! The first command of that API creates it. From then on the snapshots have version 5, and the
//! revision is at least 1, because these clients take 0 for "not set".

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvd_api::command::{CommandResult, OpResult};
use kvd_api::etcd::{self, Alarm, EtcdChange, REVISION_MAX};
use kvd_api::history::HistoryLimits;
use kvd_api::protocol::MEMBERS_CEILING;
use serde::{Deserialize, Serialize};

use crate::history::History;
use crate::store::Store;

pub(crate) mod notes;
pub(crate) mod roster;

/// Client URLs, alarms and the last compaction. Snapshots contain it: never change this type, but
/// add a new one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EtcdTable {
    urls: BTreeMap<u64, String>,
    alarms: BTreeSet<(u64, Alarm)>,
    compacted: Option<u64>,
}

impl EtcdTable {
    /// Where clients reach a member.
    pub fn url(&self, member: u64) -> Option<&str> {
        self.urls.get(&member).map(String::as_str)
    }

    /// The alarms that were raised by hand, each with its member.
    pub fn alarms(&self) -> impl Iterator<Item = (u64, Alarm)> + '_ {
        self.alarms.iter().copied()
    }

    /// The revision of the last [`EtcdChange::Compact`].
    pub fn compacted(&self) -> Option<u64> {
        self.compacted
    }
}

impl Store {
    /// The table, once the cluster has applied a command of etcd's API.
    pub fn etcd(&self) -> Option<&EtcdTable> {
        self.etcd.as_deref()
    }

    /// Creates the table unless it exists.
    pub(crate) fn open_etcd(&mut self) {
        if self.etcd.is_some() {
            return;
        }
        self.etcd = Some(Arc::default());
        let fresh = || History::after(self.revision, HistoryLimits::default());
        let history = self.history.get_or_insert_with(fresh);
        if history.limits.is_default() {
            history.limits = etcd::HISTORY_LIMITS;
        }
        self.raise_revision(1);
    }

    /// Removes what refers to the members of a cluster that has ended.
    pub(crate) fn forget_etcd_members(&mut self) {
        self.forget_vacancies();
        if let Some(table) = self.etcd.as_mut().map(Arc::make_mut) {
            table.urls.clear();
            table.alarms.clear();
        }
    }

    pub(crate) fn change_etcd(&mut self, change: EtcdChange) -> CommandResult {
        self.open_etcd();
        let done = match change {
            EtcdChange::Publish { member, url } => self.publish(member, url),
            EtcdChange::Compact { revision } => self.compact_once(revision),
            EtcdChange::Alarm {
                member,
                alarm,
                raise,
            } => self.set_alarm((member, alarm), raise),
            EtcdChange::RaiseRevision { to } if to <= REVISION_MAX => {
                self.raise_revision(to);
                Ok(())
            }
            EtcdChange::RaiseRevision { .. } => Err(OpResult::Overflow),
            EtcdChange::HoldLearner { member } => {
                self.hold_learner(member);
                Ok(())
            }
            EtcdChange::NoteImport(import) => {
                self.note_import(*import);
                Ok(())
            }
            EtcdChange::Label { member, label } => self.set_label(member, *label),
            EtcdChange::Vacate { member } => {
                self.vacate(member);
                Ok(())
            }
            _ => crate::unknown_variant(),
        };
        match done {
            Ok(()) => self.without_results(),
            Err(result) => self.without_change(result),
        }
    }

    fn publish(&mut self, member: u64, url: String) -> Result<(), OpResult> {
        let urls = &mut Arc::make_mut(self.etcd.get_or_insert_default()).urls;
        urls.retain(|id, _| *id != member && !self.members.is_removed(*id));
        if urls.len() >= MEMBERS_CEILING {
            return Err(refused("too many members have a URL"));
        }
        urls.insert(member, url);
        Ok(())
    }

    fn set_alarm(&mut self, alarm: (u64, Alarm), raise: bool) -> Result<(), OpResult> {
        let alarms = &mut Arc::make_mut(self.etcd.get_or_insert_default()).alarms;
        alarms.remove(&alarm);
        if raise && alarms.len() >= MEMBERS_CEILING {
            return Err(refused("too many alarms are raised"));
        }
        alarms.extend(raise.then_some(alarm));
        Ok(())
    }

    /// A revision that the cluster has dropped by itself counts as not compacted yet, because the
    /// client cannot know of that.
    fn compact_once(&mut self, revision: u64) -> Result<(), OpResult> {
        let table = Arc::make_mut(self.etcd.get_or_insert_default());
        if table.compacted >= Some(revision) {
            return Err(OpResult::Compacted);
        }
        if revision > self.revision {
            return Err(OpResult::FutureRevision);
        }
        table.compacted = Some(revision);
        match &mut self.history {
            Some(history) if history.agreed_first < revision => history.compact(revision),
            Some(history) => history.deletions.raise_floor(revision),
            None => {}
        }
        Ok(())
    }

    /// The new revision changes no key. Those between the old one and it never existed, so the
    /// history begins with it.
    fn raise_revision(&mut self, to: u64) {
        if to <= self.revision {
            return;
        }
        let mut history = History::after(to - 1, self.history_limits());
        history.add_all(to, self.log_time_ms, Vec::new());
        self.history = Some(history);
        self.revision = to;
    }
}

fn refused(why: &str) -> OpResult {
    let why = why.to_owned();
    OpResult::WriteRefused { why }
}
