//! Simulates *twins*: copies of disks that run beside their originals, on other addresses.
//!
//! A twin recovers from its copy and runs the admission of peers. It takes no part in consensus,
//! because the watchers know one log for each member. The places of the twins follow those of the
//! machines, in the same order.

use std::collections::{BTreeMap, BTreeSet};

use kvd_core::peers::lineage::Incarnation;
use raft_core::NodeId;
use rand::RngExt;

use super::door::Visit;
use super::{Due, World};
use crate::sim::node::{self, SimNode};
use crate::sim::past::Past;
use crate::sim::{Place, Us};
use crate::watch::Violation;

/// Time in which an original that can be reached gets a link, is called, and answers.
const ANSWERS_WITHIN_US: Us = 700_000;
/// A twin finds half of the machines later by this time. Otherwise the first one that turns it away
/// would end it before any other one has let it pass.
const LATE_US: Us = 1_500_000;

/// All twins of a run.
#[derive(Default)]
pub(super) struct Twins {
    machines: BTreeMap<Place, SimNode>,
    starts: BTreeSet<(NodeId, Incarnation)>,
    /// The starts that an original has turned away.
    turned_away: BTreeSet<Incarnation>,
    /// The starts that an original has admitted.
    admitted: BTreeSet<Incarnation>,
    /// Members that may be refused, because an original had to believe in a start of their twin.
    exposed: BTreeSet<NodeId>,
}

impl Twins {
    /// Exposes the members whose twins have a start in this history.
    fn expose(&mut self, past: &Past) {
        let starts = past.starts.intersection(&self.starts);
        self.exposed.extend(starts.map(|(member, _)| *member));
    }
}

impl World {
    pub(super) fn is_twin(&self, place: Place) -> bool {
        place >= self.nodes.len()
    }

    /// The machine at the listed address of the member that runs at this place.
    pub(super) fn original(&self, place: Place) -> Place {
        place % self.nodes.len()
    }

    /// The two places at which the member of this place can run.
    pub(super) fn places_of_member(&self, place: Place) -> [Place; 2] {
        let original = self.original(place);
        [original, original + self.nodes.len()]
    }

    /// The places of all machines, and of all twins so far.
    pub(super) fn places(&self) -> Vec<Place> {
        let twins = self.twins.machines.keys().copied();
        (0..self.nodes.len()).chain(twins).collect()
    }

    /// The machine or twin at a place.
    pub(super) fn machine(&self, place: Place) -> &SimNode {
        let node = self.nodes.get(place);
        node.unwrap_or_else(|| &self.twins.machines[&place])
    }

    pub(super) fn machine_mut(&mut self, place: Place) -> &mut SimNode {
        let node = self.nodes.get_mut(place);
        let machine = node.or_else(|| self.twins.machines.get_mut(&place));
        machine.expect("a twin was started there")
    }

    /// Starts the newest copy of a machine's disk as its twin, in place of the twin before. It
    /// reaches only other twins for `apart_us`, and is switched off at `until`.
    pub(super) fn start_twin(
        &mut self,
        original: Place,
        apart_us: Us,
        until: Us,
    ) -> Result<(), Violation> {
        let [_, place] = self.places_of_member(original);
        let Some(mut twin) = self.machine_from_copy(original) else {
            return Ok(());
        };
        let before = self.twins.machines.get(&place);
        twin.process_number = before.map_or(0, |before| before.process_number);
        let starting = self.starting(original);
        let started = twin.start(self.chance.random(), &starting);
        started.map_err(|why| Violation {
            rule: "starts again",
            text: format!("the copy of {}: {why}", twin.id()),
        })?;
        let Some(start) = twin.process.as_ref().map(|it| it.peers.present) else {
            return Ok(()); // The disk had been refused when it was copied.
        };
        let process = twin.process_number;
        self.twins.starts.insert((twin.id(), start));
        self.twins.machines.insert(place, twin);
        self.counts.twins += 1;
        for machine in 0..self.nodes.len() {
            let late_us = LATE_US * self.chance.random_range(0..=1);
            self.network
                .cut(place, machine, self.now + apart_us + late_us);
        }
        self.plan(self.now, Due::Tick { place, process });
        self.plan(until, Due::TwinOff { place, process });
        self.check_links()
    }

    pub(super) fn end_twin(&mut self, place: Place, why: &str) -> Result<(), Violation> {
        if self.machine_mut(place).process.take().is_some() {
            let text = format!("its copy ends: {why}");
            self.timeline.note(self.now, self.original(place), &text);
        }
        self.check_links()
    }

    /// Number of copies that run beside their originals.
    pub fn running_copies(&self) -> usize {
        let twins = self.twins.machines.values();
        twins.filter(|twin| twin.is_live()).count()
    }

    pub(super) fn switch_twins_off(&mut self) {
        for twin in self.twins.machines.values_mut() {
            twin.process = None;
        }
    }

    /// Whether a machine has all that any other one can rightly know of it.
    pub(super) fn is_above_suspicion(&self, place: Place) -> bool {
        let node = &self.nodes[place];
        !node.is_tampered && !self.twins.exposed.contains(&node.id())
    }

    /// Whether the visitor is a twin, and the host is a machine that can call its original,
    /// directly or through one other machine.
    pub(super) fn reaches_original(&self, host: Place, visitor: Place) -> bool {
        if self.is_twin(host) || !self.is_twin(visitor) {
            return false;
        }
        let reaches = |one: Place, other: Place| {
            self.is_above_suspicion(one)
                && self.is_above_suspicion(other)
                && self.is_let_in(one, other)
                && self.can_talk(one, other)
                && self.network.is_prompt(self.now, one, other)
        };
        let original = self.original(visitor);
        let relays = |relay: Place| reaches(host, relay) && reaches(relay, original);
        let has_right_clock = self.nodes[host].clock.0 <= self.now;
        has_right_clock && (reaches(host, original) || (0..self.nodes.len()).any(relays))
    }

    /// Checks that a host lets no twin pass whose original could have answered.
    pub(super) fn check_pass(
        &mut self,
        host: Place,
        visitor: Place,
        visit: &Visit,
    ) -> Result<(), Violation> {
        if self.is_twin(host) || !self.is_twin(visitor) {
            return Ok(());
        }
        let text = format!("lets the copy of {} pass", self.machine(visitor).id());
        self.timeline.note(self.now, host, &text);
        let has_waited = visit.since < self.now;
        let could_answer = |since: Us| !has_waited || since + ANSWERS_WITHIN_US <= self.now;
        if !visit.reached_since.is_some_and(could_answer) {
            Ok(())
        } else {
            Err(Violation {
                rule: "no copy gets a link while its original can be reached",
                text: format!("{} {text}", node::name(host)),
            })
        }
    }

    pub(super) fn note_turned_away(&mut self, host: Place, visitor: Place) {
        if let Some(start) = self.twin_at(host, visitor)
            && self.twins.turned_away.insert(start)
        {
            self.counts.twins_turned_away += 1;
            let text = format!("turns the copy of {} away", self.machine(visitor).id());
            self.timeline.note(self.now, host, &text);
        }
    }

    /// Notes that a host is about to hear a history from a twin. If the twin lacks nothing that the
    /// host must know, each twin in this history may cost its original the place in the cluster.
    pub(super) fn expose(&mut self, host: Place, sender: Place, past: &Past) {
        let (Some(_), Some(peers)) = (self.twin_at(host, sender), self.peers(host)) else {
            return;
        };
        let (twin, known) = (self.machine(sender), peers.settled_past(self.now));
        let lacks = known.knows_better(twin.id(), &twin.directory.starts, self.last_index(sender));
        if lacks.is_none() {
            self.twins.expose(past);
        }
    }

    /// The same for the answer of a twin to a question, which counts once that twin was admitted.
    pub(super) fn expose_to_answer(&mut self, asker: Place, teller: Place) {
        let is_admitted = |start| self.twins.admitted.contains(&start);
        if self.twin_at(asker, teller).is_some_and(is_admitted)
            && let Some(past) = self.peers(teller).map(|peers| peers.past.clone())
        {
            self.twins.expose(&past);
        }
    }

    /// Counts a twin if a host that has heard it has recorded its start.
    pub(super) fn count_admitted(&mut self, host: Place, sender: Place) {
        let (Some(start), Some(peers)) = (self.twin_at(host, sender), self.peers(host)) else {
            return;
        };
        let met = &peers.admission.lineage().known.met;
        let met = met.get(&self.machine(sender).id().0);
        if met.is_some_and(|met| met.contains(&start)) && self.twins.admitted.insert(start) {
            self.counts.twins_admitted += 1;
        }
    }

    /// The start of the visitor, if it is a running twin and the host is none.
    fn twin_at(&self, host: Place, visitor: Place) -> Option<Incarnation> {
        let is_meant = self.is_twin(visitor) && !self.is_twin(host);
        let peers = self.peers(visitor).filter(|_| is_meant);
        peers.map(|peers| peers.present)
    }
}
