//! Asks the other members for reports, so that any node can show and judge the whole cluster.
//!
//! Requests that arrive while a survey is under way share its result, so the others are asked at
//! most once at a time, however many pages are open.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvd_api::auth::Principal;
use kvd_api::health::Vitals;
use kvd_api::protocol::{Refusal, Request, RequestFrame, Response};
use raft_core::NodeId;
use tokio::sync::oneshot;

use super::overview::Overview;
use crate::driver::refuse_rights;
use crate::node::clients::Reply;
use crate::node::event_loop::Shell;
use crate::peers::wire::peer::{PeerMessage, VITALS_VERSION};
use crate::peers::wire::report::MemberReport;
use crate::tick::TICK_MS;

/// Ticks for which a survey waits for members, in addition to the round trip to them.
const PATIENCE_TICKS: u64 = 500 / TICK_MS;

/// The longest round trip that a survey waits for.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// When a node dies, all links to it are lost within this time.
const LOSS_PATIENCE: Duration = Duration::from_secs(2);

/// The survey that is under way.
#[derive(Default)]
pub(crate) struct Survey {
    asked_by: Vec<oneshot::Sender<Overview>>,
    awaited: BTreeSet<u64>,
    reports: BTreeMap<u64, MemberReport>,
    vitals: BTreeMap<u64, Vitals>,
    ends_at: u64,
}

/// Whether a request needs the links of the node. The driver does not measure them.
pub(crate) fn is_asked(frame: &RequestFrame) -> bool {
    matches!(frame.body, Request::Vitals | Request::Survey)
}

impl Shell {
    /// Answers a request for which [`is_asked`] holds.
    pub(crate) fn answer_survey(&mut self, principal: &Principal, request: &Request, reply: Reply) {
        if let Some(refusal) = refuse_rights(principal, request) {
            return reply.send(Response::Refused(refusal));
        }
        if *request == Request::Vitals {
            return reply.send(Response::Vitals(Box::new(self.vitals())));
        }
        let (answer, answered) = oneshot::channel();
        self.begin_survey(answer);
        tokio::spawn(async move {
            reply.send(match answered.await {
                Ok(overview) => Response::Survey(Box::new(overview.survey())),
                Err(_) => Response::Refused(Refusal::Stopping),
            });
        });
    }

    fn vitals(&self) -> Vitals {
        let mut vitals = self.driver.vitals();
        for member in self.driver.members() {
            let Some(stats) = self.endpoint.peer_stats(member.id) else {
                continue;
            };
            let us = self.round_trip(member.id, &stats).as_micros();
            let us = u64::try_from(us).unwrap_or(u64::MAX);
            vitals.round_trips_us.insert(member.name.clone(), us);
            let packets = vitals.packets.entry(member.name).or_default();
            (packets.sent, packets.lost) = (stats.sent_packets, stats.lost_packets);
        }
        vitals
    }

    /// Ticks that the reports of the awaited members may take.
    fn patience_ticks(&self) -> u64 {
        let round_trip = |id: &u64| Some(self.round_trip(*id, &self.endpoint.peer_stats(*id)?));
        let longest = self.survey.awaited.iter().filter_map(round_trip).max();
        let longest = longest.unwrap_or_default().min(ROUND_TRIP_MAX);
        PATIENCE_TICKS + longest.as_millis() as u64 / TICK_MS
    }

    pub(crate) fn begin_survey(&mut self, answer: oneshot::Sender<Overview>) {
        let is_first = self.survey.asked_by.is_empty();
        self.survey.asked_by.push(answer);
        if is_first {
            self.gather();
            self.survey.awaited = self.addresses.current_peers();
            let admission = &self.admission;
            self.survey.awaited.retain(|peer| admission.is_open(*peer));
            self.survey.ends_at = self.driver.ticks() + self.patience_ticks();
            for peer in &self.survey.awaited {
                self.send(NodeId(*peer), &PeerMessage::ReportAsk);
            }
        }
        self.follow_survey();
    }

    pub(crate) fn send_report(&self, to: u64) {
        if self.driver.speaks(NodeId(to), VITALS_VERSION) {
            self.send(NodeId(to), &PeerMessage::Vitals(Box::new(self.vitals())));
        }
        let report = PeerMessage::Report(Box::new(self.driver.report()));
        self.send(NodeId(to), &report);
    }

    pub(crate) fn take_vitals(&mut self, from: u64, vitals: Vitals) {
        if self.survey.awaited.contains(&from) {
            self.survey.vitals.insert(from, vitals);
        }
    }

    pub(crate) fn take_report(&mut self, from: u64, report: MemberReport) {
        if self.survey.awaited.remove(&from) {
            self.survey.reports.insert(from, report);
            self.follow_survey();
        }
    }

    /// Ends the survey if everybody has answered or has had the time to. To be called with each
    /// tick.
    pub(crate) fn follow_survey(&mut self) {
        let survey = &mut self.survey;
        let is_over = survey.awaited.is_empty() || survey.ends_at <= self.driver.ticks();
        if survey.asked_by.is_empty() || !is_over {
            return;
        }
        let Survey {
            asked_by,
            awaited,
            mut reports,
            mut vitals,
            ..
        } = std::mem::take(survey);
        let own = self.driver.node().id().0;
        reports.insert(own, self.driver.report());
        vitals.insert(own, self.vitals());
        let linked = self.addresses.linked_peers();
        let is_shut_out = |peer: &&u64| !self.admission.is_open(**peer);
        let overview = Overview {
            own,
            members: self.driver.members(),
            reports,
            vitals,
            overdue: &awaited & &linked,
            shut_out: linked.iter().filter(is_shut_out).copied().collect(),
            just_lost: self.addresses.lost_within(LOSS_PATIENCE),
            linked,
            two_lines: self.questions.alarm.clone(),
        };
        for answer in asked_by {
            // The send fails if the client has disconnected.
            let _ = answer.send(overview.clone());
        }
    }
}
