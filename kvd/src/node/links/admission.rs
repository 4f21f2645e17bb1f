//! Connects the [`Admission`](kvd_core::peers::admission::Admission) of peers with the network, the
//! driver and the identity file of a running node.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_core::NodeId;
use raft_net::Lane;

use super::identity_file::IdentityFile;
use super::knocks::Knocks;
use crate::exit::Failure;
use crate::node::hint_file::HintFile;
use crate::node::shared::Shared;
use kvd_core::driver::{Input, Note};
use kvd_core::peers::admission::Action;
use kvd_core::peers::lineage::Lacks;
use kvd_core::peers::wire::lineage::LineageMessage;
use kvd_core::peers::wire::peer;
use kvd_core::peers::wire::peer::PeerMessage;

/// Stores and carries out what the admission decides.
pub(crate) struct Gate {
    pub(crate) file: Arc<IdentityFile>,
    /// For `status` after a restart: a refused node has ended, and cannot say why again.
    refusals: HintFile<Lacks>,
    /// Number of the newest lineage that was passed to the identity file.
    storing: u64,
}

impl Gate {
    pub(crate) fn new(file: IdentityFile, refusals: HintFile<Lacks>) -> Gate {
        Gate {
            file: Arc::new(file),
            refusals,
            storing: 0,
        }
    }

    /// Passes on which members do not take part.
    pub(crate) fn note_outsiders(&self, shared: &mut Shared) {
        let outsiders = shared.admission.outsiders();
        self.refusals.note(&outsiders.refused);
        shared.driver.step(Note::Outsiders(outsiders).into());
    }

    /// Carries out the actions that the admission of peers has requested.
    ///
    /// To be called after everything that concerns admission, and before the driver's turn: lineage
    /// messages must leave before the driver's messages.
    pub(crate) fn follow(
        &mut self,
        shared: &mut Shared,
        knocks: &mut Knocks,
    ) -> Result<(), Failure> {
        knocks.follow(shared);
        if let Some((number, lineage)) = shared.admission.to_store()
            && number > self.storing
        {
            self.storing = number;
            self.file.record_lineage(number, lineage.clone());
        }
        for action in shared.admission.take_actions() {
            match action {
                Action::Send { to, message } => send_lineage(shared, to, message),
                Action::Up {
                    peer,
                    boot_counter,
                    protocol,
                } => {
                    knocks.note_place(shared, peer);
                    shared.driver.step(Input::PeerUp {
                        peer: NodeId(peer),
                        boot_counter,
                        protocol,
                    });
                }
                Action::Down { peer } => {
                    shared.driver.step(Input::PeerDown { peer: NodeId(peer) });
                }
                Action::Void { peer } => shared.driver.step(Note::PeerRefused(NodeId(peer)).into()),
                Action::End(refused) => {
                    let by = shared.driver.name_of(NodeId(refused.by));
                    return Err(Failure::of_refused(shared.driver.name(), &refused, &by));
                }
            }
        }
        Ok(())
    }
}

/// Passes on what a leader knows of the logs of all members.
pub(crate) fn note_held(shared: &mut Shared) {
    let held = shared.driver.held_indexes();
    let held: BTreeMap<u64, u64> = held.into_iter().map(|(id, at)| (id.0, at.0)).collect();
    shared.admission.note_held(&held);
}

fn send_lineage(shared: &mut Shared, to: u64, message: LineageMessage) {
    let message = PeerMessage::Lineage(message);
    for lane in [Lane::Urgent, Lane::Bulk] {
        let frame = peer::encode(shared.cluster, &message);
        if let Err(error) = shared.endpoint.send(to, lane, frame) {
            tracing::debug!(to, %error, "message about starts not sent");
            shared.admission.lost(to);
        }
    }
}
