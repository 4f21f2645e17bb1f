//! Which versions of users' state machines the members have. A member stops at a command that it
//! cannot run, so the leader takes a new version only when all have announced it.

use kvd_api::protocol::Refusal;
use raft_core::NodeId;

use super::replica::Replica;
use crate::peers::wire::peer::PeerMessage;
use crate::tick::TICK_MS;

/// A full link drops messages.
const REPEAT_TICKS: u64 = 250 / TICK_MS;

impl Replica {
    pub(super) fn announce_machines(&mut self, peer: NodeId) {
        let own: Vec<_> = self
            .store
            .machine_programs()
            .map(|(name, version)| (name.to_owned(), version))
            .collect();
        if !own.is_empty() {
            self.send(peer, PeerMessage::Machines(own));
        }
    }

    /// To be called with each tick.
    pub(super) fn repeat_machines(&mut self) {
        let is_unused = |(name, version)| version > self.store.machine_version(name);
        if self.now.0.is_multiple_of(REPEAT_TICKS) && self.store.machine_programs().any(is_unused) {
            for peer in self.links.iter().copied().collect::<Vec<_>>() {
                self.announce_machines(peer);
            }
        }
    }

    /// Checks that the cluster takes commands of this version. It does for good after the first
    /// one, also while members are absent.
    pub(super) fn check_machine(&self, name: &str, version: u32) -> Result<(), Refusal> {
        if version <= self.store.machine_version(name) {
            return Ok(());
        }
        let suffices = |(it, known): (&str, u32)| it == name && known >= version;
        let lacks = |id: &NodeId| match self.machines.get(id) {
            _ if *id == self.id => !self.store.machine_programs().any(suffices),
            // It may be on its way back to an older program.
            _ if !self.links.contains(id) => true,
            all => !all
                .into_iter()
                .flatten()
                .any(|(it, known)| suffices((it, *known))),
        };
        let lacking: Vec<_> = self
            .node
            .configuration()
            .members()
            .into_iter()
            .filter(lacks)
            .collect();
        if lacking.is_empty() {
            return Ok(());
        }
        let older = format!(
            "version {version} of state machine {name} is not running on {}",
            self.names_of(lacking)
        );
        Err(Refusal::OlderMembers { older })
    }
}
