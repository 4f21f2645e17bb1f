//! What only the members of a cluster that is started as etcd need to share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvd_api::codec;
use kvd_api::command::OpResult;
use kvd_api::etcd::Label;
use kvd_api::members::MEMBERS_CEILING;
use serde::{Deserialize, Serialize};

use super::refused;
use crate::store::Store;

/// Replicas apply this limit, so it must never change.
const LABEL_BYTES_MAX: usize = 8 << 10;

/// Snapshots contain this type: never change it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Roster {
    labels: BTreeMap<u64, Label>,
    /// The members whose addresses wait for a successor.
    vacated: BTreeSet<u64>,
    auth_pauses: u64,
}

impl Store {
    /// How a member is shown to clients of etcd.
    pub fn label(&self, member: u64) -> Option<&Label> {
        self.roster.as_ref()?.labels.get(&member)
    }

    /// The addresses of members that were removed for a successor, which has not been added yet.
    pub fn vacancies(&self) -> impl Iterator<Item = &String> {
        let vacated = self.roster.iter().flat_map(|it| &it.vacated);
        vacated
            .filter(|id| self.members.is_removed(**id))
            .filter_map(|id| Some(&self.members.get(*id)?.address))
    }

    /// How often auth was turned off since the first label. Each time ends all simple tokens.
    pub fn auth_pauses(&self) -> u64 {
        self.roster.as_ref().map_or(0, |it| it.auth_pauses)
    }

    pub(crate) fn count_auth_pause(&mut self) {
        if let Some(roster) = &mut self.roster {
            Arc::make_mut(roster).auth_pauses += 1;
        }
    }

    pub(super) fn set_label(&mut self, member: u64, new: Label) -> Result<(), OpResult> {
        let labels = &mut Arc::make_mut(self.roster.get_or_insert_default()).labels;
        if labels.len() >= MEMBERS_CEILING {
            // An addition that was refused leaves a label without a name.
            labels.retain(|id, it| !it.name.is_empty() || self.members.get(*id).is_some());
        }
        if labels.len() > MEMBERS_CEILING || codec::extend(Vec::new(), &new).len() > LABEL_BYTES_MAX
        {
            return Err(refused("the names and URLs of members are too long"));
        }
        let label = labels.entry(member).or_default();
        replace_unless_empty(&mut label.name, new.name);
        replace_unless_empty(&mut label.peer_urls, new.peer_urls);
        replace_unless_empty(&mut label.client_urls, new.client_urls);
        Ok(())
    }

    pub(super) fn vacate(&mut self, member: u64) {
        Arc::make_mut(self.roster.get_or_insert_default())
            .vacated
            .insert(member);
    }

    /// Forgets removed members, and vacancies that are filled. To be called when the members have changed.
    pub(crate) fn trim_roster(&mut self) {
        let (Some(roster), members) = (self.roster.as_mut().map(Arc::make_mut), &self.members)
        else {
            return;
        };
        roster.labels.retain(|id, _| !members.is_removed(*id));
        roster.vacated.retain(|id| {
            members.get(*id).is_some_and(|old| {
                members
                    .present()
                    .all(|(other, it)| other == *id || it.address != old.address)
            })
        });
    }

    /// After a recovery, only `member add` makes a place.
    pub(super) fn forget_vacancies(&mut self) {
        if let Some(roster) = &mut self.roster {
            Arc::make_mut(roster).vacated.clear();
        }
    }
}

fn replace_unless_empty<T: Default + PartialEq>(field: &mut T, new: T) {
    if new != T::default() {
        *field = new;
    }
}
