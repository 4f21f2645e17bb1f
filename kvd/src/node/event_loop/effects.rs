//! Hands the effects of the driver to the parts that carry them out.

use std::time::Instant;

use kvd_api::protocol::ResponseFrame;
use kvd_store::store::ApplyRefusal;
use raft_core::{LogIndex, NodeId};
use raft_net::Lane;

use super::EventLoop;
use crate::exit::{ExitCode, Failure};
use crate::node::observe::names;
use kvd_core::driver::{ClientId, Output};
use kvd_core::peers::wire::peer::PeerMessage;

impl EventLoop {
    /// Carries out effects in order; true when the driver has nothing left to do.
    #[warn(clippy::wildcard_enum_match_arm)]
    pub(super) fn carry_out(&mut self, effects: Vec<Output>) -> Result<bool, Failure> {
        let mut stopped = false;
        let now = Instant::now();
        for effect in effects {
            match effect {
                Output::Send { to, message } => self.send(to, message, now),
                Output::Log(job) => {
                    self.observer.tally.note_job(&job);
                    self.disk.log.push(job);
                }
                Output::Fetch(fetch) => self.disk.fetch(fetch, &self.shared.driver),
                // The charge lasts until the outlet has its own.
                Output::Answer {
                    client,
                    frame,
                    charge: _charge,
                } => self.answer(client, frame),
                Output::View { client, view } => self.clients.hand_view(client, *view),
                Output::WriteSnapshot(order) => {
                    self.observer.begin_snapshot();
                    self.disk.snapshots.write(*order);
                }
                Output::SendSnapshot { to, envelope } => {
                    let endpoint = self.shared.endpoint.clone();
                    self.disk.snapshots.send(endpoint, to, envelope);
                }
                Output::SnapshotTaken { ticket } => self.disk.snapshot_taken(ticket),
                Output::Vacated { ticket, family } => self.disk.vacated(ticket, family),
                Output::Scrub { client, id } => self.disk.scrub(client, id),
                Output::Quarantine(suspect) => self.disk.snapshots.quarantine(suspect),
                Output::EndQuarantine(id) => self.disk.snapshots.end_quarantine(id),
                Output::Observe(event) => self.observer.observe(&self.shared, &event),
                Output::Members { members, removed } => {
                    names::remember(&members);
                    let id = self.shared.driver.node().id().0;
                    let own = members.iter().find(|member| member.id == id);
                    if let Some((etcd, own)) = self.etcd.as_ref().zip(own) {
                        etcd.port.follow_address(&own.address);
                    }
                    self.links
                        .follow_members(&mut self.shared, &members, &removed);
                }
                Output::UseReserve => self.disk.use_reserve(&self.shared.driver),
                Output::Backup(order) => {
                    let reply = self.clients.reply(order.client, order.id);
                    self.backups
                        .streams
                        .follow(order, reply, self.shared.driver.turnover());
                }
                Output::Dial { member, address } => {
                    self.links.dial(&mut self.shared, member, &address)
                }
                Output::Apply(order) => self.disk.apply(*order),
                Output::Discard(stores) => _ = tokio::task::spawn_blocking(move || drop(stores)),
                Output::Stopped => stopped = true,
                Output::Halt { index, refusal } => return Err(not_applicable(index, &refusal)),
                other => unreachable!("kvd-core has this version, and no {other:?}"),
            }
        }
        self.send_due(now);
        self.disk.log.end_turn();
        Ok(stopped)
    }

    /// Sends a message, unless it is held back.
    fn send(&mut self, to: NodeId, message: PeerMessage, now: Instant) {
        let queued = |to| self.shared.queued_bytes(to);
        for message in self.commits.pass(to, message, now).into_iter().flatten() {
            if self.replies.overtakes(to, &message) {
                self.shared.send_on(Lane::Urgent, to, &message);
            } else if let Some(message) = self.replies.pass(to, message, now, queued) {
                self.shared.send(to, &message);
            }
        }
    }

    /// Sends the messages that need not be held back any longer.
    fn send_due(&mut self, now: Instant) {
        for (to, notice) in self.commits.take_due(now) {
            self.shared.send(to, &notice);
        }
        let queued = |to| self.shared.queued_bytes(to);
        while let Some((to, reply)) = self.replies.take_due(now, queued) {
            self.shared.send(to, &reply);
        }
    }

    pub(super) fn answer(&mut self, client: ClientId, frame: ResponseFrame) {
        self.observer
            .tally
            .end(client, &frame, self.shared.clock_us);
        self.clients.answer(client, frame);
    }
}

/// The failure of a node whose program cannot apply an entry.
fn not_applicable(index: LogIndex, refusal: &ApplyRefusal) -> Failure {
    let (code, help) = if let ApplyRefusal::MachinePanicked { .. } = refusal {
        let help = "start a program whose state machine does not panic there";
        (ExitCode::MachineFailed, help)
    } else if let ApplyRefusal::NewerVersion { .. } = refusal {
        (ExitCode::FormatNewer, "start a newer kvd on this directory")
    } else {
        let help = "start a program with that state machine on this directory";
        (ExitCode::FormatNewer, help)
    };
    let mut failure = Failure::new(code, refusal).with_help(help);
    failure.index = Some(index.0);
    failure
}
