//! Which features the other members know. A member stops at an entry that it does not know, so
//! every command passes [`Replica::cluster_knows`] before it is proposed.

use std::collections::BTreeMap;

use kvd_api::command::Command;
use kvd_api::feature::Feature;
use kvd_api::protocol::Refusal;
use raft_core::{NodeId, Term};

use super::replica::Replica;
use crate::peers::wire::peer::PEER_VERSION_MIN;

#[derive(Debug, Default)]
pub(super) struct Versions {
    /// The protocol that each peer has announced at its last link.
    announced: BTreeMap<NodeId, u16>,
    /// The term in which this node has proposed the beginning of a version, and that version.
    begun: Option<(Term, Feature)>,
    /// Users count only while auth is on, as under etcd's flags.
    pub(super) users_need_auth: bool,
}

impl Versions {
    pub(super) fn note(&mut self, peer: NodeId, protocol: u16) {
        self.announced.insert(peer, protocol);
    }

    /// Whether a peer knows a feature. A peer that was not met counts as running 0.1.4, because an
    /// older one gets no link.
    pub(super) fn peer_knows(&self, peer: NodeId, feature: Feature) -> bool {
        let announced = self.announced.get(&peer).copied();
        feature.is_known_by_peer(announced.unwrap_or(PEER_VERSION_MIN.into()))
    }

    /// Whether a peer has had a link since this node started.
    pub(super) fn has_met(&self, peer: NodeId) -> bool {
        self.announced.contains_key(&peer)
    }
}

impl Replica {
    /// Whether all members know a feature. The state proves that for the features of its own
    /// protocol, so that an absent member does not stop a cluster that uses them.
    pub(super) fn cluster_knows(&self, feature: Feature) -> bool {
        self.store.feature().peer >= feature.peer || self.members_without(feature).next().is_none()
    }

    /// Whether the next version would take rights from a user, and so must not wait for a write.
    pub(super) fn must_hold_users(&self) -> bool {
        !self.store.has_begun_version_10()
            && !self.versions.users_need_auth
            && !self.store.rights().table().users.is_empty()
            && self.cluster_knows(Feature::VERSION_10)
    }

    /// Proposes the entry that begins the newest version that all members know, if this node leads
    /// and the log lacks it. To be called before writes are proposed: they are applied by the rules
    /// of that version, and an idle cluster writes nothing.
    pub(super) fn begin_version(&mut self) {
        let command = if self.store.has_begun_version_10() {
            return;
        } else if self.cluster_knows(Feature::VERSION_10) {
            let holds_users = !self.versions.users_need_auth;
            Command::BeginVersion10 { holds_users }
        } else if self.store.has_begun_version_9() {
            return;
        } else if !self.outsiders.too_old.is_empty() {
            // A later leader of 0.1.4 would send the entry to the refused member, which would exit.
            return;
        } else {
            Command::BeginVersion9
        };
        let begun = Some((self.node.term(), command.row().feature));
        if self.versions.begun == begun || self.lacks_state() || !self.can_renew() {
            return;
        }
        // This fails if the core takes no entry and so no write either.
        if self.propose_internal(&command).is_ok() {
            self.versions.begun = begun;
        }
    }

    /// The other members that have not announced a feature: they are older, or were not met.
    pub(super) fn members_without(&self, feature: Feature) -> impl Iterator<Item = NodeId> {
        let members = self.node.configuration().members().into_iter();
        members.filter(move |id| *id != self.id && !self.versions.peer_knows(*id, feature))
    }
}

/// Refuses to promote a learner that is known to be too old for the state. It may store the log
/// faster than it applies it, and would stop as a voter.
pub(super) fn check_learner(id: NodeId, replica: &Replica) -> Result<(), Refusal> {
    let versions = &replica.versions;
    if versions.has_met(id) && !versions.peer_knows(id, replica.store.feature()) {
        return Err(older_members([id], replica));
    }
    Ok(())
}

/// The refusal of a request that these members may not know.
pub(super) fn older_members(ids: impl IntoIterator<Item = NodeId>, replica: &Replica) -> Refusal {
    let older = format!("{} may be older", replica.names_of(ids));
    Refusal::OlderMembers { older }
}
