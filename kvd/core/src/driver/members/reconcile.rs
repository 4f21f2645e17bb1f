//! Reconciles the member table and the configuration, also after a change that an earlier leader
//! began.

use kvd_api::members::{MemberEdit, MemberState, MemberUpdate};
use raft_core::{ConfigurationChange, MemberChange, NodeId};

use super::plan::check_quorum;
use super::{Members, propose_change};
use crate::driver::memory::Budgets;
use crate::driver::replica::Replica;
use crate::driver::versions::check_learner;

impl Members {
    /// Takes the next step towards a matching table and configuration. Returns whether there was
    /// one.
    pub(super) fn reconcile(&mut self, replica: &mut Replica) -> bool {
        let table = replica.store.members();
        if table.is_empty()
            || self.edit.is_some()
            || !replica.has_applied_earlier_terms()
            || !replica.is_configuration_committed()
        {
            return false;
        }
        let since = replica.node.configuration_at(raft_core::LogIndex(u64::MAX));
        let versions = since.map(|(index, _)| (table.changed_at(), index));
        if self.reconciled == versions {
            return false;
        }
        let edits = due_edits(replica);
        if !edits.is_empty() {
            let update = MemberUpdate {
                founding: Vec::new(),
                edits,
            };
            return self.propose_update(update, replica).is_ok();
        }
        let learners = self.due_learners(replica);
        if !learners.is_empty() {
            return propose_change(&learners, replica).is_ok();
        }
        if has_learners(replica) {
            return self.promote_learners(replica);
        }
        self.reconciled = versions;
        false
    }

    /// The learners that the table has added or removed, and the configuration has not.
    fn due_learners(&self, replica: &Replica) -> Vec<MemberChange> {
        // A request in progress adds its own members.
        if self.job.is_some() {
            return Vec::new();
        }
        let configuration = replica.node.configuration();
        let table = replica.store.members();
        let joining = table.present().filter(|(id, record)| {
            record.state == MemberState::Joining && !configuration.contains(NodeId(*id))
        });
        let removed = configuration.learners.iter();
        let removed = removed.filter(|id| table.is_removed(id.0));
        joining
            .map(|(id, _)| MemberChange::AddLearner(NodeId(id)))
            .chain(removed.map(|id| MemberChange::Remove(*id)))
            .collect()
    }

    /// Promotes the learners that have caught up and are reachable. This runs only once per tick,
    /// because each check costs a plan while a learner catches up.
    fn promote_learners(&mut self, replica: &mut Replica) -> bool {
        if self.looked_at_tick == replica.now {
            return false;
        }
        self.looked_at_tick = replica.now;
        let tokens = &replica.store.rights().table().join_tokens;
        let learners: Vec<(u64, Option<u64>)> = replica
            .store
            .members()
            .present()
            .filter(|(id, record)| {
                record.state == MemberState::Learner && replica.links.contains(&NodeId(*id))
            })
            .filter(|(id, _)| !tokens.contains_key(id) && !replica.store.holds_learner(*id))
            .filter(|(id, _)| Budgets::of(replica).check_voter(NodeId(*id)).is_ok())
            .filter(|(id, _)| check_learner(NodeId(*id), replica).is_ok())
            .map(|(id, record)| (id, record.replaces))
            .collect();
        let mut changes = Vec::new();
        for (id, replaces) in learners {
            let own = promotion(NodeId(id), replaces.map(NodeId), &changes, replica);
            let plan = ConfigurationChange::new(changes.iter().chain(&own).copied());
            let planned = replica.node.plan_configuration(&plan);
            if planned.is_ok_and(|planned| check_quorum(&planned, replica).is_ok()) {
                changes.extend(own);
            }
        }
        !changes.is_empty() && propose_change(&changes, replica).is_ok()
    }
}

/// The edits that make the table match the current, committed configuration.
pub(super) fn due_edits(replica: &Replica) -> Vec<MemberEdit> {
    let configuration = replica.node.configuration();
    let mut edits = Vec::new();
    for (id, record) in replica.store.members().present() {
        let node = NodeId(id);
        let is_voter = configuration.voters.contains(&node);
        let state = match record.state {
            MemberState::Joining | MemberState::Learner if is_voter => MemberState::Voter,
            MemberState::Joining if configuration.learners.contains(&node) => MemberState::Learner,
            MemberState::Learner | MemberState::Voter if !configuration.contains(node) => {
                MemberState::Removed
            }
            MemberState::Joining
            | MemberState::Learner
            | MemberState::Voter
            | MemberState::Removed => continue,
        };
        edits.push(MemberEdit::State { id, state });
    }
    edits
}

fn has_learners(replica: &Replica) -> bool {
    let mut members = replica.store.members().present();
    members.any(|(_, record)| record.state < MemberState::Voter)
}

/// Promotes a learner and removes the voter that it replaces in one step, so that exactly one of
/// them counts at any time.
fn promotion(
    learner: NodeId,
    replaces: Option<NodeId>,
    with: &[MemberChange],
    replica: &Replica,
) -> Vec<MemberChange> {
    let leaver = replaces.filter(|old| replica.node.configuration().contains(*old));
    let leave = leaver.map(MemberChange::Remove);
    let leave = leave.filter(|leave| !with.contains(leave));
    std::iter::once(MemberChange::Promote(learner))
        .chain(leave)
        .collect()
}
