//! Simulates the handshake in which each of two processes decides whether the other one gets a
//! link, and the question of a process that was turned away.

use std::collections::BTreeMap;

use kvd_core::peers::admission::Knock;

use super::World;
use super::links::Processes;
use crate::sim::{Place, Us};
use crate::watch::Violation;

/// One side of a handshake: a visitor at the door of a host.
#[derive(Clone, Copy, Debug)]
pub(super) struct Visit {
    processes: Processes,
    /// `None` once the host has let the visitor pass.
    knock: Option<Knock>,
    pub(super) since: Us,
    /// Since when the host has reached the original, if the visitor is a twin.
    pub(super) reached_since: Option<Us>,
}

/// The sides of all handshakes that are under way, by host and visitor.
pub(super) type Visits = BTreeMap<(Place, Place), Visit>;

impl World {
    /// Begins, continues or gives up the handshake of two processes without a connection.
    pub(super) fn check_handshake(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        let processes = self.may_connect(one, other);
        let visit = self.visits.get(&(one, other));
        if visit.is_some_and(|visit| Some(visit.processes) != processes) {
            self.end_handshake(one, other);
        }
        let Some(processes) = processes else {
            return Ok(());
        };
        let begins = !self.visits.contains_key(&(one, other)) && self.can_talk(one, other);
        for (host, visitor) in [(one, other), (other, one)] {
            if begins {
                self.knock(host, visitor, processes);
            }
            self.note_reach(host, visitor);
        }
        if begins {
            self.follow_admission(one)?;
            self.follow_admission(other)?;
        }
        Ok(())
    }

    /// Whether two processes would answer each other now.
    pub(super) fn can_talk(&self, one: Place, other: Place) -> bool {
        let runs = |place: Place| {
            let machine = self.machine(place);
            machine.is_live() && machine.paused_until <= self.now
        };
        runs(one) && runs(other) && self.network.passes(self.now, one, other)
    }

    fn knock(&mut self, host: Place, visitor: Place, processes: Processes) {
        let (member, is_listed) = (self.machine(visitor).id(), !self.is_twin(visitor));
        let start = self.peers(visitor).expect("its process runs").present;
        let peers = self.peers_mut(host).expect("its process runs");
        let is_in_place = peers.admitted_at.get(&member) == Some(&visitor)
            || is_listed && !peers.admission.is_open(member.0);
        let visit = Visit {
            processes,
            knock: Some(peers.admission.knock(member.0, start, is_in_place)),
            since: self.now,
            reached_since: None,
        };
        self.visits.insert((host, visitor), visit);
    }

    fn note_reach(&mut self, host: Place, visitor: Place) {
        let is_reached = self.reaches_original(host, visitor);
        if let Some(visit) = self.visits.get_mut(&(host, visitor)) {
            visit.reached_since = is_reached.then(|| visit.reached_since.unwrap_or(self.now));
        }
    }

    fn end_handshake(&mut self, one: Place, other: Place) {
        self.visits.remove(&(one, other));
        self.visits.remove(&(other, one));
    }

    /// Carries out what a process has decided about its visitors.
    pub(super) fn follow_door(&mut self, host: Place) -> Result<(), Violation> {
        let decisions = self.peers_mut(host).map(|it| it.admission.take_decisions());
        for (knock, passes) in decisions.unwrap_or_default() {
            // The handshake may have ended meanwhile.
            match self.visitor_of(host, knock) {
                Some(visitor) if passes => self.let_pass(host, visitor)?,
                Some(visitor) => self.turn_away(host, visitor)?,
                None => {}
            }
        }
        Ok(())
    }

    fn visitor_of(&self, host: Place, knock: Knock) -> Option<Place> {
        let mut visits = self.visits.range((host, 0)..(host + 1, 0));
        let found = visits.find(|((_, visitor), visit)| {
            visit.knock == Some(knock) && self.processes(host, *visitor) == Some(visit.processes)
        });
        found.map(|((_, visitor), _)| *visitor)
    }

    fn let_pass(&mut self, host: Place, visitor: Place) -> Result<(), Violation> {
        self.note_reach(host, visitor);
        let visit = self.visits.get_mut(&(host, visitor));
        let visit = visit.expect("the visitor was just found");
        visit.knock = None;
        let visit = *visit;
        self.check_pass(host, visitor, &visit)?;
        if self.visits[&(visitor, host)].knock.is_some() {
            return Ok(());
        }
        self.end_handshake(host, visitor);
        self.connect(host, visitor, visit.processes)
    }

    /// Ends a handshake without a link. The visitor asks the host why, unless it has a link to that
    /// member.
    fn turn_away(&mut self, host: Place, visitor: Place) -> Result<(), Violation> {
        self.end_handshake(host, visitor);
        self.note_turned_away(host, visitor);
        let (Some(teller), Some(asker)) = (self.peers(host), self.peers(visitor)) else {
            return Ok(());
        };
        let (by, of) = (self.machine(host).id().0, teller.present);
        let member = self.machine(visitor).id().0;
        let asks = !asker.admission.is_open(by) && self.can_talk(host, visitor);
        if !(asks && teller.admission.is_copy(member, asker.present)) {
            return Ok(());
        }
        self.expose_to_answer(visitor, host);
        let is_at_listed_address = !self.is_twin(host);
        let asker = self.peers_mut(visitor).expect("its process runs");
        asker.admission.called_copy(by, of, is_at_listed_address);
        self.follow_admission(visitor)
    }
}
