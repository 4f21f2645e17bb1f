//! One turn of the loop: all that has arrived goes to the driver, which then makes one batch of it.

use std::sync::Arc;
use std::time::Duration;

use kvd_api::auth::Principal;
use kvd_api::protocol::{Refusal, Request, RequestFrame, Response};
use kvd_api::table::Part;

use super::{End, EventLoop, Woken};
use crate::exit::Failure;
use crate::node::clients::Reply;
use crate::node::disk::log_thread::FromLog;
use crate::node::inbox::Queued;
use crate::node::observe::events;
use kvd_core::driver::{ClientId, Input};

/// Events of one kind that are taken in one turn before the effects are carried out.
const TURN_MAX: usize = 2048;

impl EventLoop {
    /// Handles what woke the loop and everything else that has arrived, and carries out the
    /// effects.
    pub(super) fn run_turn(&mut self, woken: Woken) -> Result<Option<End>, Failure> {
        match woken {
            Woken::Report(report) => self.handle_report(report)?,
            Woken::Network(event) => self.handle_network(event)?,
            Woken::Knock(handshake) => self.links.handle_knock(&mut self.shared, handshake),
            Woken::Event(event) => self.handle_event(event),
            Woken::Socket(client) => self.clients.serve(client, self.inbox.clone()),
            Woken::Control(control) => {
                if self.handle_control(control) {
                    return Ok(Some(End::Crashed));
                }
            }
            Woken::More => {}
        }
        // A pause may begin at any point of a turn. Its record belongs before its effects.
        self.observer.record_pause(&self.shared);
        self.drain()?;
        self.links.follow_admission(&mut self.shared)?;
        // A lease must not begin before its request came, even if this turn was interrupted.
        self.shared.tell_time();
        let effects = self.shared.driver.run_turn();
        self.logins.post(self.shared.driver.store());
        self.revocations.follow(&mut self.shared);
        if let Some(etcd) = &self.etcd {
            etcd.board.post(self.shared.cluster, &self.shared.driver);
        }
        let done = self.carry_out(effects)?;
        self.inbox
            .account
            .set_turnover(self.shared.driver.turnover());
        self.disk.follow_room(&self.shared.driver);
        let is_over = |limit: tokio::time::Instant| limit <= tokio::time::Instant::now();
        Ok((done || self.stopping.is_some_and(is_over)).then_some(End::Stopped))
    }

    /// Takes everything else that has arrived, so that it shares one batch, one sync and one write
    /// per stream.
    fn drain(&mut self) -> Result<(), Failure> {
        while let Ok(report) = self.queues.reports.try_recv() {
            self.handle_report(report)?;
        }
        for _ in 0..TURN_MAX {
            let Ok(event) = self.queues.network.try_recv() else {
                break;
            };
            self.handle_network(event)?;
        }
        let mut taken = 0;
        while taken < TURN_MAX
            && let Ok(queued) = self.queues.inbox.try_recv()
        {
            taken += 1 + queued.following.len();
            self.handle_event(queued);
        }
        Ok(())
    }

    fn handle_event(&mut self, queued: Queued) {
        let waited = queued.waited();
        let event = queued.event;
        if let Input::ClientGone(id) = &event {
            self.clients.forget(*id);
            self.tunnels.forget(*id);
            self.observer.tally.forget(*id);
            self.backups.streams.forget(*id);
        }
        if let (Input::View { client, .. }, Some(reply)) = (&event, queued.viewer) {
            self.clients.attach_viewer(*client, reply);
        }
        if let Input::SnapshotWritten(Some(written)) = &event {
            self.observer.record_snapshot(written.meta.id.index.0);
        }
        let Input::Request {
            client,
            principal,
            frame,
        } = event
        else {
            return self.shared.driver.step_queued(event, waited, None);
        };
        if let Some(outlet) = queued.outlet {
            self.clients.attach(client, outlet);
        }
        for frame in std::iter::once(frame).chain(queued.following) {
            let (shared, clients) = (&self.shared, &mut self.clients);
            if let Some(frame) = self
                .tunnels
                .divert(shared, clients, client, &principal, frame)
            {
                self.handle_request(client, &principal, frame, waited);
            }
        }
    }

    fn handle_request(
        &mut self,
        client: ClientId,
        principal: &Arc<Principal>,
        mut frame: RequestFrame,
        waited: Duration,
    ) {
        let holder = self.clients.begin(client, &mut frame);
        if frame.body.row().part != Part::Driver {
            let reply = self.clients.reply(client, frame.id);
            return self.answer_beside_driver(principal, &frame.body, reply);
        }
        let now_us = self.shared.clock_us;
        self.observer.tally.begin(client, &frame, now_us);
        let request = Input::Request {
            client,
            principal: principal.clone(),
            frame,
        };
        self.shared.driver.step_queued(request, waited, holder);
    }

    /// Checks the rights for a request that the driver does not answer, and passes it to its part.
    fn answer_beside_driver(&mut self, principal: &Principal, request: &Request, reply: Reply) {
        let row = request.row();
        if let Err(refusal) = self.shared.driver.authorize(principal, request) {
            return reply.send(Response::Refused(refusal));
        }
        match (row.part, request) {
            (_, Request::Callers { lists_seen }) => {
                let has_auth = self.shared.driver.store().rights().table().is_enabled;
                self.gate
                    .clone()
                    .tell_callers(has_auth, *lists_seen, |it| reply.send(it));
            }
            (Part::Certificates, _) => self.certificates.handle(principal, request, reply),
            (Part::Events, _) => events::answer(self.observer.data.clone(), request, reply),
            (Part::Survey, Request::HasMet { member }) => {
                let known = &self.shared.admission.lineage().known;
                let seen = known.met.contains_key(member);
                reply.send(Response::Seen { seen });
            }
            (Part::Survey, Request::TcpLinks) => {
                reply.send(Response::TcpLinks(self.shared.tcp_links()));
            }
            (Part::Survey, Request::Settings) => {
                reply.send(Response::Settings(Box::new(self.settings)));
            }
            (Part::Survey, _) => {
                let (survey, sources) = self.links.survey(&self.shared);
                survey.answer(&sources, request, reply);
            }
            (Part::Owner, Request::Control(order)) => {
                let is_stopping = self.stopping.is_some();
                self.owner
                    .pass(principal, order.clone(), is_stopping, reply);
            }
            _ => reply.send(Response::Refused(Refusal::Unsupported)),
        }
    }

    fn handle_report(&mut self, report: FromLog) -> Result<(), Failure> {
        match report {
            FromLog::Report(report) => {
                self.disk.facts.note(&report);
                self.observer.record_sync(report.sync_us);
                self.shared.driver.step(Input::Log(report));
                Ok(())
            }
            FromLog::IdleSync(us) => {
                self.observer.record_slow_sync(us);
                Ok(())
            }
            FromLog::IdentityStored(number) => {
                self.shared.admission.stored(number);
                self.links.follow_admission(&mut self.shared)
            }
            FromLog::Failed(failure) => Err(failure),
        }
    }
}
