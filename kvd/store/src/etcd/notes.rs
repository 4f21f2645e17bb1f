//! Remembers imports from etcd, and the learners that wait for their promotion.

use std::sync::Arc;

use bytes::Bytes;
use kvd_api::auth::{Principal, PrincipalRef};
use kvd_api::command::{CommandResult, KeyRange};
use kvd_api::etcd::{IMPORT_SUFFIX, Import};
use kvd_api::members::{MEMBERS_CEILING, MemberState};
use kvd_api::nested::NestedTxn;
use serde::{Deserialize, Serialize};

use crate::nested::may_change;
use crate::store::Store;
use crate::transaction::Undo;

/// Beyond this size, the oldest imports are forgotten. Replicas apply it, so it must never change.
const IMPORTS_BYTES_MAX: usize = 256 << 10;

/// Both lists begin with the oldest element. Snapshots contain this type: never change it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Notes {
    imports: Vec<Import>,
    learners: Vec<u64>,
}

impl Store {
    /// The imports from etcd, the oldest first.
    pub fn imports(&self) -> &[Import] {
        self.notes.as_ref().map_or(&[], |it| &it.imports)
    }

    /// Whether a learner waits until it is promoted by hand.
    pub fn holds_learner(&self, member: u64) -> bool {
        self.notes.iter().any(|it| it.learners.contains(&member))
    }

    pub(super) fn hold_learner(&mut self, member: u64) {
        let learners = &mut Arc::make_mut(self.notes.get_or_insert_default()).learners;
        let is_learner = |id: &u64| {
            self.members
                .get(*id)
                .is_some_and(|it| it.state < MemberState::Voter)
        };
        if learners.len() >= MEMBERS_CEILING
            && let Some(place) = learners.iter().position(|id| !is_learner(id))
        {
            learners.remove(place);
        }
        if !learners.contains(&member) {
            learners.push(member);
        }
    }

    pub(crate) fn run_imported(
        &mut self,
        who: PrincipalRef<'_>,
        txn: &NestedTxn,
        spares_others: bool,
    ) -> (CommandResult, Undo) {
        let is_of_other = |key: &Bytes| {
            let author = self
                .authored(&KeyRange::Key(key.clone()))
                .map(|(_, it)| it.author);
            author.map_or(self.data.get(key).is_some(), |it| {
                !it.name.ends_with(IMPORT_SUFFIX)
            })
        };
        if spares_others && txn.actions().any(|action| may_change(action, is_of_other)) {
            return (
                CommandResult {
                    succeeded: false,
                    ..self.without_results()
                },
                Undo::new(),
            );
        }
        self.sign_as(Principal::new(who.role, [who.user(), IMPORT_SUFFIX].concat()).borrowed());
        self.run_nested(txn)
    }

    pub(super) fn note_import(&mut self, new: Import) {
        let imports = &mut Arc::make_mut(self.notes.get_or_insert_default()).imports;
        let is_passed =
            |old: &Import| new.next.is_none() || old.next.is_some() && old.next <= new.next;
        let overlapping = imports.iter().filter(|old| {
            old.prefix.starts_with(&new.prefix) || new.prefix.starts_with(&old.prefix)
        });
        let first_revision = overlapping
            .map(|old| old.first_revision)
            .fold(self.revision, u64::min);
        imports.retain(|old| !(old.prefix.starts_with(&new.prefix) && is_passed(old)));
        imports.push(Import {
            revision: self.revision,
            first_revision,
            ..new
        });
        let bytes =
            |it: &Import| 64 + it.prefix.len() + it.next.as_ref().map_or(0, |key| key.len());
        while imports.iter().map(bytes).sum::<usize>() > IMPORTS_BYTES_MAX {
            imports.remove(0);
        }
    }
}
