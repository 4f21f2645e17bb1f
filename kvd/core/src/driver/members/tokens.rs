//! Holds join tokens to their time, by the clocks of the cluster.
//!
//! A token is open in the table of rights until a leader decides about it. If its node has had a
//! link in time, the leader closes the token, and the node is a member like any other. Otherwise
//! the token expires and the node is removed. A node with a token in the table is never promoted,
//! and is neither heard nor sent entries unless it was in time.

use kvd_api::command::Command;
use kvd_api::members::MemberState;
use kvd_api::rights::{JoinToken, RightsChange};
use raft_core::{MemberChange, NodeId};

use super::{Members, propose_change};
use crate::driver::replica::Replica;
use crate::driver::time::UnixTime;

/// How long after its end a token is kept for a node that was never added.
const ADDING_MS_MAX: u64 = 24 * 3_600_000;

/// What this node has seen of the open tokens.
#[derive(Debug, Default)]
pub(in crate::driver) struct Tokens {
    /// The time of day at the last tick, until the leader has checked the tokens against it.
    unchecked: Option<UnixTime>,
}

impl Tokens {
    pub(in crate::driver) fn tick(&mut self, replica: &mut Replica) {
        let tokens = &replica.store.rights().table().join_tokens;
        self.unchecked = replica.time.of_day.filter(|_| !tokens.is_empty());
        let joined = &mut replica.joined_before_token_expiry;
        joined.retain(|id| tokens.contains_key(id));
        let Some(now) = self.unchecked else {
            return;
        };
        let is_in_time = |id: &u64| {
            tokens
                .get(id)
                .is_some_and(|it| now < UnixTime(it.expires_ms))
        };
        let linked = replica.links.iter().map(|id| id.0);
        joined.extend(linked.filter(is_in_time));
    }
}

impl Replica {
    /// Whether a node may have come after the end of its token. A new leader cannot tell that of any
    /// learner until it has applied its log.
    pub(in crate::driver) fn may_be_late(&self, node: NodeId) -> bool {
        if let Some(token) = self.store.rights().table().join_tokens.get(&node.0) {
            let is_voter = self.node.configuration().voters.contains(&node);
            return !is_voter
                && (token.is_expired || !self.joined_before_token_expiry.contains(&node.0));
        }
        // Without the time of day there are no tokens.
        self.time.of_day.is_some()
            && self.is_leader()
            && !self.has_applied_earlier_terms()
            && self.node.configuration().learners.contains(&node)
    }
}

/// The change that is due for a token that has not expired.
fn decide(
    (member, token): (u64, &JoinToken),
    now: UnixTime,
    replica: &Replica,
) -> Option<RightsChange> {
    let expires = UnixTime(token.expires_ms);
    let is_over = expires <= now;
    let close = RightsChange::CloseJoinToken { member };
    match replica
        .store
        .members()
        .get(member)
        .map(|record| record.state)
    {
        // The token comes first, so its node may still be added.
        None => (expires + ADDING_MS_MAX <= now).then_some(close),
        // An administrator has decided.
        Some(MemberState::Voter | MemberState::Removed) => Some(close),
        Some(_) if replica.joined_before_token_expiry.contains(&member) => Some(close),
        Some(_) => is_over.then_some(RightsChange::ExpireJoinToken { member }),
    }
}

impl Members {
    /// Takes the next step that the tokens call for, at most once per tick. Returns whether there
    /// was one.
    pub(super) fn follow_tokens(&mut self, replica: &mut Replica) -> bool {
        let Some(now) = self.tokens.unchecked else {
            return false;
        };
        if self.under_way(replica).is_some() {
            return false;
        }
        self.tokens.unchecked = None;
        let late = late_learners(replica);
        if !late.is_empty() {
            return propose_change(&late, replica).is_ok();
        }
        let tokens = &replica.store.rights().table().join_tokens;
        let open = tokens.iter().filter(|(_, it)| !it.is_expired);
        let due = open.filter_map(|(id, token)| decide((*id, token), now, replica));
        let due: Vec<RightsChange> = due.collect();
        if due.is_empty() {
            return false;
        }
        self.edit = replica.propose_internal(&Command::Rights(due)).ok();
        self.edit.is_some()
    }
}

/// Removes the learners whose tokens have expired.
fn late_learners(replica: &Replica) -> Vec<MemberChange> {
    let tokens = &replica.store.rights().table().join_tokens;
    let learners = replica.node.configuration().learners.iter();
    let is_late = |id: &&NodeId| tokens.get(&id.0).is_some_and(|token| token.is_expired);
    let late = learners.filter(is_late);
    late.map(|id| MemberChange::Remove(*id)).collect()
}
