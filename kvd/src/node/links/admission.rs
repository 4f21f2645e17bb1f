//! Connects the [`Admission`](crate::peers::admission::Admission) of peers with the network, the driver
//! and the identity file of a running node.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, MutexGuard, PoisonError};

use kvd_api::protocol::MemberAddress;
use raft_core::NodeId;
use raft_log::fs::OsFs;
use raft_net::{Hello, Lane, Refusal};
use tokio::sync::{Mutex, mpsc};

use super::knocks::Knocker;
use crate::driver::Event;
use crate::exit::Failure;
use crate::node::disk::log_thread::FromLog;
use crate::node::event_loop::Shell;
use crate::peers::admission::Action;
use crate::peers::lineage::{Incarnation, Lineage};
use crate::peers::wire::lineage::LineageMessage;
use crate::peers::wire::peer;
use crate::peers::wire::peer::PeerMessage;
use crate::storage::identity::{IdentityError, NodeIdentity};

/// The identity file. It is synced, so each write runs on another thread; writes happen in order.
pub(crate) struct IdentityFile {
    identity: Arc<Mutex<NodeIdentity<OsFs>>>,
    /// Former members. Updated at once, while the write to the file may still wait for a disk.
    removed: std::sync::Mutex<BTreeSet<u64>>,
    /// Former members that a forced recovery has left behind. They are told that they must never
    /// start again.
    left_behind: std::sync::Mutex<BTreeSet<u64>>,
    /// Receives what is durable. A failure ends the process, because the state of the disk is
    /// unknown then.
    reports: mpsc::UnboundedSender<FromLog>,
    knocker: Knocker,
}

impl IdentityFile {
    pub(crate) fn new(
        identity: NodeIdentity<OsFs>,
        reports: mpsc::UnboundedSender<FromLog>,
        knocker: Knocker,
    ) -> IdentityFile {
        IdentityFile {
            removed: std::sync::Mutex::new(identity.removed_members()),
            left_behind: std::sync::Mutex::new(identity.lineage().known.left_behind()),
            identity: Arc::new(Mutex::new(identity)),
            reports,
            knocker,
        }
    }

    fn removed(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        lock(&self.removed)
    }

    /// Stores the present members and the former ones.
    pub(crate) fn record_members(&self, members: Vec<MemberAddress>, removed: BTreeSet<u64>) {
        self.removed().extend(&removed);
        self.write(None, move |identity| {
            identity.record_members(members, removed)
        });
    }

    /// Stores what is known of starts; `number` is reported when it is durable.
    fn record_lineage(&self, number: u64, lineage: Lineage) {
        *lock(&self.left_behind) = lineage.known.left_behind();
        self.write(Some(number), move |identity| {
            identity.record_lineage(lineage)
        });
    }

    /// Stores the lineage before an orderly stop.
    pub(crate) async fn close(&self, lineage: Lineage) -> Result<(), Failure> {
        let mut identity = self.identity.clone().lock_owned().await;
        let recorded = tokio::task::spawn_blocking(move || match *identity.lineage() == lineage {
            true => Ok(()),
            false => identity.record_lineage(lineage),
        });
        Ok(recorded.await.expect("recording starts does not panic")?)
    }

    fn write(
        &self,
        number: Option<u64>,
        change: impl FnOnce(&mut NodeIdentity<OsFs>) -> Result<(), IdentityError> + Send + 'static,
    ) {
        let (identity, reports) = (self.identity.clone(), self.reports.clone());
        tokio::spawn(async move {
            let mut identity = identity.lock_owned().await;
            let written = tokio::task::spawn_blocking(move || change(&mut identity));
            let report = match written.await.expect("writing the identity does not panic") {
                Ok(()) => number.map(FromLog::IdentityStored),
                Err(error) => Some(FromLog::Failed(Failure::from(error))),
            };
            if let Some(report) = report {
                // The send fails if the loop has ended.
                let _ = reports.send(report);
            }
        });
    }
}

fn lock(set: &std::sync::Mutex<BTreeSet<u64>>) -> MutexGuard<'_, BTreeSet<u64>> {
    // A panic elsewhere leaves the set whole: each change is a single step.
    set.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A member is accepted by its certificate, unless it runs with another directory already. Whether
/// it takes part is decided afterwards, by messages on the new link.
impl raft_net::Admission for IdentityFile {
    fn compares_incarnations(&self) -> bool {
        false
    }

    fn refuse_stranger(&self, node: u64) -> Refusal {
        if lock(&self.left_behind).contains(&node) {
            let Incarnation { counter, id } = Incarnation::LEFT_BEHIND;
            // Every release knows this refusal.
            return Refusal::StaleIncarnation {
                seen: (counter, id),
            };
        }
        match self.removed().contains(&node) {
            true => Refusal::Removed,
            false => Refusal::UnknownMember,
        }
    }

    fn admit<'a>(
        &'a self,
        hello: &'a Hello,
    ) -> Pin<Box<dyn Future<Output = Result<(), Refusal>> + Send + 'a>> {
        let removed = self.removed().contains(&hello.node);
        let admitted = if removed {
            Err(Refusal::Removed)
        } else {
            Ok(())
        };
        Box::pin(std::future::ready(admitted))
    }

    fn admit_from<'a>(
        &'a self,
        hello: &'a Hello,
        remote: SocketAddr,
    ) -> Pin<Box<dyn Future<Output = Result<(), Refusal>> + Send + 'a>> {
        Box::pin(async move {
            self.admit(hello).await?;
            match self.knocker.passes(hello, remote).await {
                true => Ok(()),
                // No release ends for this refusal. This node may be a copy that refuses an
                // original, so the other side must find out by asking.
                false => Err(Refusal::TooManyConnections),
            }
        })
    }
}

impl Shell {
    /// Handles a new link, whose handshake carries the incarnation of the peer.
    pub(crate) fn peer_up(&mut self, peer: u64, hello: &Hello) {
        let present = Incarnation {
            counter: hello.boot_counter,
            id: hello.boot_id,
        };
        self.admission.note_last(self.driver.last_index().0);
        self.admission.link_up(peer, present, hello.version);
    }

    /// Handles the refusal of a peer. A peer of an older release refuses this node if it has met a
    /// later start of it.
    pub(crate) fn refused_by(&mut self, peer: u64, refusal: Refusal) -> Result<(), Failure> {
        match refusal == Refusal::TooManyConnections {
            true => tracing::warn!(
                peer,
                "refused by a peer that has another start of this node"
            ),
            false => tracing::warn!(peer, %refusal, "refused by a peer"),
        }
        if refusal == Refusal::Removed {
            self.driver.handle(Event::Removed { by: NodeId(peer) });
        }
        if let Refusal::StaleIncarnation {
            seen: (counter, id),
        } = refusal
        {
            match (Incarnation { counter, id }) {
                Incarnation::LEFT_BEHIND => self.note_exclusion(peer),
                seen => self.admission.refused_by_older(peer, seen),
            }
        }
        self.ask_around();
        self.follow_admission()
    }

    pub(crate) fn handle_lineage(&mut self, from: u64, message: LineageMessage) {
        let last = self.driver.last_index().0;
        self.admission.receive(from, message, last);
    }

    /// Carries out the actions that the admission of peers has requested.
    ///
    /// To be called after everything that concerns admission, and before the driver's turn: lineage
    /// messages must leave before the driver's messages.
    pub(crate) fn follow_admission(&mut self) -> Result<(), Failure> {
        self.follow_knocks();
        if let Some((number, lineage)) = self.admission.to_store()
            && number > self.storing
        {
            self.storing = number;
            self.members.record_lineage(number, lineage.clone());
        }
        for action in self.admission.take_actions() {
            match action {
                Action::Send { to, message } => self.send_lineage(to, message),
                Action::Up {
                    peer,
                    boot_counter,
                    protocol,
                } => {
                    self.note_place(peer);
                    self.driver.handle(Event::PeerUp {
                        peer: NodeId(peer),
                        boot_counter,
                        protocol,
                    });
                }
                Action::Down { peer } => {
                    self.driver.handle(Event::PeerDown { peer: NodeId(peer) });
                }
                Action::Void { peer } => self.driver.void(NodeId(peer)),
                Action::Refuse { peer, refusal } => {
                    tracing::warn!(peer, %refusal, "peer refused");
                    self.endpoint.refuse(peer, refusal);
                }
                Action::End(refused) => {
                    let by = self.driver.name_of(NodeId(refused.by));
                    return Err(Failure::of_refused(self.driver.name(), &refused, &by));
                }
            }
        }
        Ok(())
    }

    fn send_lineage(&mut self, to: u64, message: LineageMessage) {
        let message = PeerMessage::Lineage(message);
        for lane in [Lane::Urgent, Lane::Bulk] {
            let frame = peer::encode(self.cluster, &message);
            if let Err(error) = self.endpoint.send(to, lane, frame) {
                tracing::debug!(to, %error, "message about starts not sent");
                self.admission.lost(to);
            }
        }
    }

    /// Passes on what a leader knows of the logs of all members.
    pub(crate) fn note_held(&mut self) {
        let held = self.driver.held_indexes();
        let held: BTreeMap<u64, u64> = held.into_iter().map(|(id, at)| (id.0, at.0)).collect();
        self.admission.note_held(&held);
    }
}
