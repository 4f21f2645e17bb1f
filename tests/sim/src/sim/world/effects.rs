//! Executes the effects of a node's driver: messages, writes to the log, snapshots, and answers to
//! clients.

use bytes::Bytes;

use kvd_api::protocol::{Response, ResponseFrame};
use kvd_core::driver::{ApplyOrder, Input, Output, SnapshotOrder};
use kvd_core::peers::wire::peer::{self, PeerMessage};
use kvd_core::storage::log_worker::LogJob;
use raft_core::{Entry, NodeId, SnapshotOutcome};
use rand::RngExt;

use super::probe::PROBE;
use super::{ANSWER_US, Due, FETCH_US, FULL_DISK_US, IDLE_US, PREPARE_US, World};
use crate::sim::node::{self, CLUSTER, LOG};
use crate::sim::{Place, Us};
use crate::watch::{NodeEvent, Violation};

/// The time from a turn that has left work to the next one.
const TURN_US: Us = 50;

impl World {
    /// One turn of a node.
    pub(super) fn turn(&mut self, place: Place) -> Result<(), Violation> {
        self.nodes[place].tell_time(self.now);
        let Some(process) = &mut self.nodes[place].process else {
            return Ok(());
        };
        let effects = process.driver.run_turn();
        let has_more = self.scenario.turn_keys > 0 && process.driver.has_more();
        let process_number = self.nodes[place].process_number;
        if has_more {
            let process = process_number;
            self.plan_in(TURN_US, Due::Turn { place, process });
        }
        for effect in effects {
            if !self.nodes[place].is_live() || self.nodes[place].process_number != process_number {
                return Ok(()); // The effect before ended the process.
            }
            self.carry_out(place, effect)?;
        }
        if self.nodes[place].disk.is_stopped() {
            return self.power_went(place);
        }
        self.report_turn(place)
    }

    fn carry_out(&mut self, place: Place, effect: Output) -> Result<(), Violation> {
        match effect {
            Output::Send { to, message } => self.send(place, to, &message),
            Output::Log(job) => self.give_to_log(place, job),
            Output::Fetch(fetch) => {
                let Some(process) = &mut self.nodes[place].process else {
                    return Ok(());
                };
                let range = fetch.range.start.0..fetch.range.end.0;
                let read = process.reader.entries(range, fetch.max_bytes);
                if let Err(raft_log::ReadError::Corrupt(_)) = &read {
                    let faulty = Input::Faulty(vec![fetch.range.start]);
                    self.tell_at(self.now, place, faulty);
                }
                let entries = read
                    .ok()
                    .and_then(|stored| kvd_core::storage::open::core_entries(stored).ok());
                let at = self.now + FETCH_US;
                self.tell_at(at, place, Input::Fetched { fetch, entries });
                Ok(())
            }
            Output::Answer { client, frame, .. } => {
                if let Some(process) = &mut self.nodes[place].process {
                    process.has_refused |=
                        matches!(&frame.body, Response::Refused(it) if it.is_out_of_memory());
                }
                self.answer(client.0 as usize, frame);
                Ok(())
            }
            Output::View { client, view } => {
                self.hand_view(client.0 as usize, view);
                Ok(())
            }
            Output::WriteSnapshot(order) => {
                let process = self.nodes[place].process_number;
                let us = self.rng.random_range(1_000..50_000);
                self.plan_in(
                    us,
                    Due::Snapshot {
                        place,
                        process,
                        order,
                    },
                );
                Ok(())
            }
            Output::SendSnapshot { to, envelope } => {
                self.watchers
                    .observe(node::id(place), &NodeEvent::Sends(&envelope))?;
                self.begin_transfer(place, node::place(to), envelope)
            }
            Output::SnapshotTaken { ticket } => {
                self.end_transfer(place, ticket, SnapshotOutcome::Delivered);
                Ok(())
            }
            Output::Vacated { ticket, family } => {
                self.vacated(place, ticket, family);
                Ok(())
            }
            Output::Quarantine(suspect) => self.report_divergence(place, &suspect),
            Output::EndQuarantine(id) => self.report_rebuilt(place, id),
            // The simulator requests no scrub: damage is found when entries are read, and at the
            // next start.
            Output::Scrub { .. } => Ok(()),
            Output::Members { removed, .. } => {
                self.forget(place, &removed);
                Ok(())
            }
            Output::Observe(event) => {
                self.count(&event);
                self.record_core(place, &event);
                let process = self.nodes[place].process.as_ref();
                let term = process.map_or(0, |process| process.driver.node().term().0);
                self.timeline.event(self.now, place, term, &event);
                self.watchers
                    .observe(node::id(place), &NodeEvent::CoreEvent(&event))
            }
            Output::Halt { index, refusal } => Err(Violation {
                rule: "understands its log",
                text: format!("{} halts at {index}: {refusal}", node::id(place)),
            }),
            Output::Apply(order) => {
                self.apply_heavy(place, *order);
                Ok(())
            }
            Output::Discard(_) => Ok(()),
            Output::Stopped => self.stopped(place),
            // The simulated log has no reserve, and no client asks for backups or gives addresses.
            other => unreachable!("the simulator gives no cause for {other:?}"),
        }
    }

    /// Lets the helper thread apply an entry. Few take long, so that the node keeps up.
    fn apply_heavy(&mut self, place: Place, order: ApplyOrder) {
        let longest_us = if self.rng.random_ratio(1, 50) {
            self.scenario.helper_ms * 1_000
        } else {
            1_000
        };
        let at = self.now + self.rng.random_range(0..=longest_us);
        self.counts.heavy += 1;
        self.tell_at(at, place, Input::Applied(Box::new(order.carry_out())));
    }

    fn count(&mut self, event: &raft_core::Event) {
        if let raft_core::Event::Repaired { count, .. } = event {
            self.counts.repaired += count;
        }
        if let raft_core::Event::ConfigurationCommitted { .. } = event {
            self.counts.configurations += 1;
        }
    }

    fn send(&mut self, from: Place, to: NodeId, message: &PeerMessage) -> Result<(), Violation> {
        if let PeerMessage::Raft(envelope) = message {
            self.watchers
                .observe(node::id(from), &NodeEvent::Sends(envelope))?;
        }
        let peers = self.nodes[from]
            .process
            .as_mut()
            .map(|process| &mut process.peers);
        let Some(peers) = peers.filter(|peers| peers.admission.is_open(to.0)) else {
            return Ok(());
        };
        let past = (self.scenario.identity_ms > 0).then(|| peers.tells());
        let to = node::place(to);
        let Some(connection) = self.links.connection(from, to) else {
            return Ok(());
        };
        let mut arrivals = self.network.arrivals(self.now, from, to);
        self.timeline
            .message(self.now, from, to, arrivals.first().copied(), message);
        if !matches!(message, PeerMessage::Raft(_)) {
            // The transport duplicates no messages. The core tolerates duplicates, but a forwarded
            // write must not arrive twice.
            arrivals.truncate(1);
        }
        if arrivals.is_empty() {
            return Ok(());
        }
        let bytes = Bytes::from(peer::encode(CLUSTER, message).concat());
        for at in arrivals {
            let (bytes, past) = (bytes.clone(), past.clone());
            let at = self.network.behind_stream(at, from, to, false);
            self.plan(
                at,
                Due::Packet {
                    from,
                    to,
                    connection,
                    bytes,
                    past,
                },
            );
        }
        Ok(())
    }

    fn answer(&mut self, client: usize, frame: ResponseFrame) {
        if client == PROBE && self.now >= self.answers_lost_until {
            return self.probes.answered(self.now, frame.id, frame.body);
        }
        if self.answer_actor(client, &frame) {
            return;
        }
        // The simulator's own requests have no client that waits for the answer.
        if client < self.clients.len() && self.now >= self.answers_lost_until {
            let ResponseFrame { id, body } = frame;
            let response = Box::new(body);
            self.plan_in(
                ANSWER_US,
                Due::Answer {
                    client,
                    id,
                    response,
                },
            );
        }
    }

    fn give_to_log(&mut self, place: Place, job: LogJob) -> Result<(), Violation> {
        if let LogJob::Persist(persist) = &job {
            let seen = self
                .watchers
                .observe(node::id(place), &NodeEvent::Submitted(persist));
            seen.map_err(|violation| self.excuse(place, violation))?;
            self.log_excess_bytes = self.log_excess_bytes.max(excess_bytes(&persist.entries));
        }
        if let Some(process) = &mut self.nodes[place].process {
            process.worker.push(job);
            self.wake_log(place);
        }
        Ok(())
    }

    /// Starts the log thread. If it is working, it takes the new work afterwards.
    fn wake_log(&mut self, place: Place) {
        let longest = self.scenario.sync_ms.max(1) * 1_000;
        let us = self.rng.random_range(longest / 10..=longest);
        let us = us + self.nodes[place].extra_sync_us(self.now);
        let process_number = self.nodes[place].process_number;
        if let Some(process) = &mut self.nodes[place].process
            && !std::mem::replace(&mut process.log_is_busy, true)
        {
            self.plan_in(
                us,
                Due::Log {
                    place,
                    process: process_number,
                },
            );
        }
    }

    pub(super) fn work_on_log(&mut self, place: Place) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[place].process else {
            return Ok(());
        };
        process.log_is_busy = false;
        process.log_works += 1;
        let works = process.log_works;
        match process.worker.work() {
            Err(failure) => self.storage_failed(place, &failure.to_string()),
            Ok(_) if self.nodes[place].disk.is_stopped() => self.power_went(place),
            Ok(report) => {
                if let Some(process) = &mut self.nodes[place].process {
                    process.room_bytes = node::room_bytes(&report);
                }
                if let Some(through) = report.persisted {
                    self.watchers
                        .observe(node::id(place), &NodeEvent::Durable(through))?;
                }
                let process = self.nodes[place].process_number;
                self.plan_in(
                    IDLE_US,
                    Due::LogIdle {
                        place,
                        process,
                        works,
                    },
                );
                let limit = LOG.max_bytes + LOG.segment_bytes + self.log_excess_bytes;
                let bytes = NodeEvent::LogBytes(report.size_bytes, limit);
                self.watchers.observe(node::id(place), &bytes)?;
                if report.full || report.prepared_bytes < LOG.segment_bytes {
                    self.plan_preparing(place);
                }
                self.handle(place, Input::Log(report))
            }
        }
    }

    /// Lets the log thread sync the rest, if it has not worked since `works`.
    pub(super) fn idle_log(&mut self, place: Place, works: u64) -> Result<(), Violation> {
        let node = &mut self.nodes[place];
        let Some(process) = node
            .process
            .as_mut()
            .filter(|process| process.log_works == works)
        else {
            return Ok(());
        };
        match process.worker.idle() {
            Err(failure) => self.storage_failed(place, &failure.to_string()),
            Ok(()) if node.disk.is_stopped() => self.power_went(place),
            Ok(()) => {
                node.settled_index = process.reader.last_index();
                Ok(())
            }
        }
    }

    /// Starts to prepare the next segment, unless that is under way.
    pub(super) fn plan_preparing(&mut self, place: Place) {
        let us = self.rng.random_range(1_000..PREPARE_US);
        self.plan_preparing_in(place, us);
    }

    fn plan_preparing_in(&mut self, place: Place, us: Us) {
        let process_number = self.nodes[place].process_number;
        if let Some(process) = &mut self.nodes[place].process
            && !std::mem::replace(&mut process.is_preparing, true)
        {
            self.plan_in(
                us,
                Due::Prepared {
                    place,
                    process: process_number,
                },
            );
        }
    }

    pub(super) fn prepare(&mut self, place: Place) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[place].process else {
            return Ok(());
        };
        process.is_preparing = false;
        let preparer = process.worker.preparer();
        let prepared = preparer.seal().and_then(|_| preparer.prepare_spare());
        match prepared {
            Ok(true) => {
                // The log thread may have waited for this segment.
                self.wake_log(place);
                Ok(())
            }
            Ok(false) => Ok(()),
            Err(raft_log::WalError::NoSpace { .. }) => {
                self.plan_preparing_in(place, FULL_DISK_US);
                Ok(())
            }
            Err(error) => self.storage_failed(place, &error.to_string()),
        }
    }

    pub(super) fn write_snapshot(
        &mut self,
        place: Place,
        order: &SnapshotOrder,
    ) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[place].process else {
            return Ok(());
        };
        let written = process.snapshots.carry_out(order);
        if self.nodes[place].disk.is_stopped() {
            return self.power_went(place);
        }
        match written {
            Ok(written) => self.handle(place, Input::SnapshotWritten(Some(written))),
            Err(error) if error.is_fatal() => self.storage_failed(place, &error.to_string()),
            Err(_) => self.handle(place, Input::SnapshotWritten(None)),
        }
    }

    /// Handles a storage call that failed for good: the power is off, or a planned sync error ends
    /// the process.
    pub(super) fn storage_failed(&mut self, place: Place, why: &str) -> Result<(), Violation> {
        let node = &mut self.nodes[place];
        if node.disk.is_stopped() {
            return self.power_went(place);
        }
        if std::mem::take(&mut node.expects_sync_error) {
            let down_us = node.down_us;
            self.timeline.note(self.now, place, "exits: a sync failed");
            self.die(place, down_us);
            return Ok(());
        }
        Err(Violation {
            rule: "storage works",
            text: format!("{}: {why}", node::name(place)),
        })
    }
}

/// An append with an entry that needs a larger segment may pass the size limit of the log. At worst
/// each of its entries begins a segment.
fn excess_bytes(entries: &[Entry]) -> u64 {
    let sizes = entries.iter().map(|entry| entry.payload.len() as u64);
    if sizes.clone().any(|bytes| bytes > LOG.payload_bytes_max()) {
        sizes.map(|bytes| bytes + LOG.segment_bytes).sum()
    } else {
        0
    }
}
