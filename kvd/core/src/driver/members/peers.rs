//! This node's knowledge of the other members: their links, starts and problems.

use std::collections::BTreeMap;

use kvd_api::protocol::Concern;
use raft_core::NodeId;

use super::voters::Hindrance;
use crate::driver::memory;
use crate::driver::replica::Replica;
use crate::driver::time::Tick;
use crate::peers::wire::peer::TOO_OLD;
use crate::tick::TICK_MS;

/// Ticks in which a leader finds out what a restarted peer lacks.
const RETURN_TICKS: u64 = 2_000 / TICK_MS;

/// The other members.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// Boot counter of each peer, as of its last link.
    boots: BTreeMap<NodeId, u64>,
    /// When each peer was last found to have restarted.
    restarts: BTreeMap<NodeId, Tick>,
}

impl Peers {
    /// There is a new link to a peer.
    pub(crate) fn handle_up(
        &mut self,
        peer: NodeId,
        boot_counter: u64,
        protocol: u16,
        replica: &mut Replica,
    ) {
        replica.versions.note(peer, protocol);
        replica.links.insert(peer);
        replica.node.on_reachable(peer);
        memory::send_report([peer], replica);
        replica.announce_machines(peer);
        let before = self.boots.insert(peer, boot_counter);
        if before.is_some_and(|before| before < boot_counter) {
            self.restarts.insert(peer, replica.now);
            replica.machines.remove(&peer);
            replica.node.on_peer_restarted(peer);
        }
    }

    pub(crate) fn has_just_restarted(&self, peer: NodeId, now: Tick) -> bool {
        self.restarts
            .get(&peer)
            .is_some_and(|at| now < *at + RETURN_TICKS)
    }

    /// One line for each member with a problem that this node can see. Members report other
    /// problems in their own status.
    pub(crate) fn concerns(&self, replica: &Replica) -> Vec<Concern> {
        let concern = |id: NodeId, text: String| Concern {
            member: replica.name_of(id),
            text,
        };
        let refused = replica.outsiders.refused.iter().map(|(id, why)| {
            let name = replica.name_of(NodeId(*id));
            let text = format!(
                "refused: {why}; put a new node in its place: kvctl member replace {name} NEW=ADDR"
            );
            concern(NodeId(*id), text)
        });
        let doubled = replica.outsiders.doubled.iter().map(|id| {
            let text = "two data directories were started under this name: stop the copy";
            concern(NodeId(*id), text.to_owned())
        });
        let members = replica.node.configuration().members();
        // A halted node ignores the others, so it would report them all as silent.
        let judged = members.iter().filter(|_| !replica.is_halted());
        let hindered = judged.filter_map(|id| {
            let text = warning(replica.hindrance(*id)?, *id == replica.id)?;
            Some(concern(*id, text))
        });
        let too_old = &replica.outsiders.too_old;
        let awaited = replica
            .outsiders
            .awaited
            .iter()
            .filter(|id| !too_old.contains(id));
        let awaited = awaited.map(|id| {
            let how = match replica.address_problems.get(&NodeId(*id)) {
                Some(why) => format!("{} cannot dial {why}", replica.options.name),
                None => "start it".to_owned(),
            };
            let text = format!(
                "awaited: all founding members must meet once before a new cluster serves; {how}"
            );
            concern(NodeId(*id), text)
        });
        let too_old = too_old.iter().copied().map(NodeId);
        let too_old = if replica.leader.is_none() && too_old.len() > 0 {
            // This node may be the one that is left out, while the old ones serve.
            let names = replica.names_of(too_old);
            let text = format!("it cannot work with {names}: each {TOO_OLD}");
            // A new learner has no table of members that would name it.
            let member = replica.options.name.clone();
            vec![Concern { member, text }]
        } else {
            too_old.map(|id| concern(id, TOO_OLD.to_owned())).collect()
        };
        let others = too_old
            .into_iter()
            .chain(refused)
            .chain(doubled)
            .chain(hindered);
        others.chain(awaited).collect()
    }
}

/// The warning about a member that cannot take a write. `None` if `status` shows the cause anyway:
/// in the member's own report, or as a missing answer.
fn warning(hindrance: Hindrance, is_own: bool) -> Option<String> {
    match hindrance {
        Hindrance::NoSpace if is_own => None,
        Hindrance::NoSpace => Some(format!(
            "{hindrance}; free disk space on that machine, or delete keys and run kvctl compact"
        )),
        Hindrance::HangingSync | Hindrance::Behind { .. } | Hindrance::Silent => {
            Some(hindrance.to_string())
        }
        Hindrance::Repairing | Hindrance::NoLink => None,
    }
}
