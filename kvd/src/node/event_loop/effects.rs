//! Hands the effects of the driver to the parts that carry them out.

use kvd_api::protocol::ResponseFrame;
use kvd_store::store::ApplyRefusal;
use raft_core::LogIndex;

use super::EventLoop;
use crate::driver::{ClientId, Effect};
use crate::exit::{ExitCode, Failure};
use crate::node::observe::names;

impl EventLoop {
    /// Carries out effects in order; true when the driver has nothing left to do.
    pub(super) fn carry_out(&mut self, effects: Vec<Effect>) -> Result<bool, Failure> {
        let mut stopped = false;
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.shared.send(to, &message),
                Effect::Log(job) => {
                    self.observer.tally.note_job(&job);
                    self.disk.log.push(job);
                }
                Effect::Fetch(fetch) => self.disk.fetch(fetch),
                Effect::Answer { client, frame } => self.answer(client, frame),
                Effect::WriteSnapshot(order) => {
                    self.observer.begin_snapshot();
                    self.disk.snapshots.write(*order);
                }
                Effect::SendSnapshot { to, envelope } => {
                    let endpoint = self.shared.endpoint.clone();
                    self.disk.snapshots.send(endpoint, to, envelope);
                }
                Effect::SnapshotTaken { ticket } => self.disk.snapshot_taken(ticket),
                Effect::Scrub { client, id } => self.disk.scrub(client, id),
                Effect::Distrust(suspect) => self.disk.snapshots.quarantine(suspect),
                Effect::Trust(id) => self.disk.snapshots.end_quarantine(id),
                Effect::Observe(event) => self.observer.observe(&self.shared, &event),
                Effect::Members { members, removed } => {
                    names::remember(&members);
                    self.links
                        .follow_members(&mut self.shared, &members, &removed);
                }
                Effect::Stopped => stopped = true,
                Effect::Halt { index, refusal } => return Err(not_applicable(index, &refusal)),
            }
        }
        Ok(stopped)
    }

    pub(super) fn answer(&mut self, client: ClientId, frame: ResponseFrame) {
        self.observer
            .tally
            .end(client, &frame, self.shared.clock_us);
        if self.clients.answer(client, frame) {
            self.shared.driver.note_slow(client, true);
        }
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
