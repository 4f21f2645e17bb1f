//! Simulates the exchange with which nodes prove their earlier starts to each other: executes the
//! actions of each process's peer admission.
//!
//! If identity files take no time, these messages take none either, and no random numbers are used.
//! Then peers are admitted as soon as they are connected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use kvd_api::feature::Feature;
use kvd_core::driver::{Input, Note, TICK_MS};
use kvd_core::peers::admission::Action;
use kvd_core::peers::lineage::{Incarnation, Lacks, Refused};
use kvd_core::peers::wire::lineage::{LineageBody, LineageMessage, Statement};
use kvd_core::peers::wire::peer::{self, PEER_VERSION, PeerMessage};
use raft_core::{LogIndex, NodeId};
use rand::RngExt;

use super::{Due, World};
use crate::sim::identity::{Founding, PeerAdmission};
use crate::sim::node::{self, CLUSTER, SimNode};
use crate::sim::past::Past;
use crate::sim::{Place, Us};
use crate::watch::Violation;

/// Interval at which a leader sends how far each log reaches.
const HELD_TICKS: u64 = 1_000 / TICK_MS;
/// Time after which a refused node is started again.
const AGAIN_US: Us = 700_000;

impl World {
    /// Whether identity files take no time to store.
    pub(super) fn identity_is_instant(&self) -> bool {
        self.scenario.identity_ms == 0
    }

    /// The admission of peers at a place, if its process runs.
    pub(super) fn peers(&self, place: Place) -> Option<&PeerAdmission> {
        let process = self.machine(place).process.as_ref();
        process.map(|process| &process.peers)
    }

    pub(super) fn peers_mut(&mut self, place: Place) -> Option<&mut PeerAdmission> {
        let process = self.machine_mut(place).process.as_mut();
        process.map(|process| &mut process.peers)
    }

    /// The last index of the log at a place; 0 if no process runs there.
    pub(super) fn last_index(&self, place: Place) -> LogIndex {
        let process = self.machine(place).process.as_ref();
        process.map_or(LogIndex(0), |process| process.driver.last_index())
    }

    /// Handles a new connection between two processes.
    pub(super) fn link(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        let present = |place: Place| self.peers(place).map(|peers| peers.present);
        let (first, second) = (present(one), present(other));
        if self.identity_is_instant() {
            self.note_link(one, other, second);
            self.note_link(other, one, first);
            return self.settle(&[one, other]);
        }
        self.handle_link(one, other, second)?;
        self.handle_link(other, one, first)
    }

    /// Handles the end of a connection between two processes.
    pub(super) fn unlink(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        for (to, gone) in [(one, other), (other, one)] {
            if !self.identity_is_instant() {
                self.handle_link(to, gone, None)?;
                continue;
            }
            self.note_link(to, gone, None);
            if let Some(process) = &mut self.nodes[to].process {
                process.peers.admission.take_actions();
            }
            // A new process also gets the end of a connection of the process before it.
            let peer = node::id(gone);
            self.handle(to, Input::PeerDown { peer })?;
        }
        Ok(())
    }

    /// Reports a change of a connection to a process that was paused, unless there is a newer
    /// connection.
    pub(super) fn handle_late_link(
        &mut self,
        place: Place,
        peer: Place,
        connection: Option<u64>,
        present: Option<Incarnation>,
    ) -> Result<(), Violation> {
        if self.links.connection(place, peer) == connection {
            self.handle_link(place, peer, present)
        } else {
            Ok(())
        }
    }

    /// Reports to a process that a peer is connected, and with which start, or that its connection
    /// was closed. A paused process learns it when it continues.
    pub(super) fn handle_link(
        &mut self,
        place: Place,
        peer: Place,
        present: Option<Incarnation>,
    ) -> Result<(), Violation> {
        let node = self.machine(place);
        let (until, process) = (node.paused_until, node.process_number);
        if self.now < until {
            let due = Due::Link {
                place,
                process,
                peer,
                connection: self.links.connection(place, peer),
                present,
            };
            self.plan(until, due);
            return Ok(());
        }
        self.note_link(place, peer, present);
        self.follow_admission(place)
    }

    fn note_link(&mut self, place: Place, peer: Place, present: Option<Incarnation>) {
        // Without watchers and operators the link announces no past revisions, which no real peer does.
        // The log then has no entry about them, and scenarios can count its indexes.
        let protocol = if self.has_actors() || self.guest.is_some() || !self.identity_is_instant() {
            PEER_VERSION
        } else {
            Feature::LINEAGE.peer
        };
        let (peer, last) = (self.machine(peer).id().0, self.last_index(place));
        let Some(PeerAdmission { admission, .. }) = self.peers_mut(place) else {
            return;
        };
        admission.note_last(last.0);
        match present {
            Some(present) => admission.link_up(peer, present, protocol.into()),
            None => admission.link_down(peer),
        }
    }

    /// Advances the peer admission by a tick; a leader also reports how far the logs of all members
    /// reach.
    pub(super) fn tick_admission(&mut self, place: Place) -> Result<(), Violation> {
        let now = self.now;
        let Some(process) = &mut self.machine_mut(place).process else {
            return Ok(());
        };
        if process.driver.ticks().is_multiple_of(HELD_TICKS) {
            let status = process.driver.node().status();
            let held = process.driver.held_indexes();
            let held = held.into_iter().map(|(id, at)| (id.0, at.0)).collect();
            process.peers.admission.note_held(&held);
            if status.role == raft_core::Role::Leader {
                // Computed independently of the driver, as the expected value.
                let others = status.progress.iter().map(|peer| (peer.id, peer.matched));
                let all = others.chain([(status.id, status.persisted)]);
                let held: BTreeMap<NodeId, LogIndex> =
                    all.map(|(id, at)| (id, at.min(status.commit))).collect();
                process.peers.lead(held, now);
            }
        }
        process.peers.admission.tick();
        self.follow_admission(place)
    }

    /// Executes the actions of a process's peer admission.
    pub(super) fn follow_admission(&mut self, place: Place) -> Result<(), Violation> {
        if self.identity_is_instant() {
            return self.settle(&[place]);
        }
        let Some(peers) = self.peers_mut(place) else {
            return Ok(());
        };
        let must_store = peers.take_store();
        let actions = peers.admission.take_actions();
        if must_store {
            self.plan_store(place);
        }
        let mut has_news = false;
        for action in actions {
            match action {
                Action::Send { to, message } => self.send_lineage(place, NodeId(to), message),
                Action::End(refused) => return self.refuse(place, &refused),
                Action::Up { .. } | Action::Down { .. } | Action::Void { .. } => {
                    has_news = true;
                    self.note_address(place, &action);
                    self.tell_driver(place, &action);
                }
            }
        }
        if let Some(process) = &mut self.machine_mut(place).process {
            let outsiders = process.peers.admission.outsiders();
            process.driver.step(Note::Outsiders(outsiders).into());
        }
        if has_news && !self.is_twin(place) {
            self.turn(place)?;
        }
        self.follow_door(place)
    }

    /// Remembers where an admitted peer runs.
    fn note_address(&mut self, place: Place, action: &Action) {
        if let Action::Up { peer, .. } = *action
            && let Some(at) = self.linked(place, NodeId(peer))
            && let Some(peers) = self.peers_mut(place)
        {
            peers.admitted_at.insert(NodeId(peer), at);
        }
    }

    /// Handles removed members: they are not admitted any more, and their history is ignored.
    pub(super) fn forget(&mut self, place: Place, removed: &BTreeSet<NodeId>) {
        let node = &mut self.nodes[place];
        let places = removed.iter().map(|id| node::place(*id));
        node.directory.removed.extend(places);
        if let Some(process) = &mut node.process {
            let removed = removed.iter().map(|id| id.0).collect();
            process.peers.admission.forget(&removed);
        }
    }

    fn tell_driver(&mut self, place: Place, action: &Action) {
        let Some(process) = &mut self.machine_mut(place).process else {
            return;
        };
        if let Action::Void { peer } = action {
            process.driver.step(Note::PeerRefused(NodeId(*peer)).into());
        }
        if let Some(event) = event_of(action) {
            process.driver.step(event);
        }
    }

    fn plan_store(&mut self, place: Place) {
        let longest = self.scenario.identity_ms * 1_000;
        let us = self.chance.random_range(longest / 10..=longest);
        let us = us + self.machine(place).extra_sync_us(self.now);
        let process = self.machine(place).process_number;
        self.plan_in(us, Due::Identity { place, process });
    }

    /// Ends a write of the identity file.
    pub(super) fn store_identity(&mut self, place: Place) -> Result<(), Violation> {
        let node = self.machine_mut(place);
        if let Some(process) = &mut node.process
            && process.peers.store(&mut node.directory)
        {
            self.plan_store(place);
        }
        self.follow_admission(place)
    }

    /// Sends a message on an ordered stream: it is not lost while the connection is open, and later
    /// messages do not overtake it.
    fn send_lineage(&mut self, from: Place, to: NodeId, message: LineageMessage) {
        let Some(to) = self.linked(from, to) else {
            return;
        };
        let connection = self.links.connection(from, to).expect("they are linked");
        let Some(peers) = self.peers_mut(from) else {
            return;
        };
        let is_call = matches!(
            message.body,
            LineageBody::Call(_) | LineageBody::Here { .. }
        );
        let past = if statement_in(&message).is_some() {
            peers.stated.insert(to, connection);
            Arc::new(peers.past.clone())
        } else if peers.stated.get(&to) == Some(&connection) && !is_call {
            peers.tells()
        } else {
            Arc::default() // A call tells no history, nor does a message ahead of the statement.
        };
        let at = self.network.stream_arrival(self.now, from, to);
        let message = PeerMessage::Lineage(message);
        if !self.is_twin(from) && !self.is_twin(to) {
            self.timeline
                .message(self.now, from, to, Some(at), &message);
        }
        let bytes = Bytes::from(peer::encode(CLUSTER, &message).concat());
        let due = Due::Packet {
            from,
            to,
            connection,
            bytes,
            past: Some(past),
        };
        self.plan(at, due);
    }

    pub(super) fn handle_lineage(
        &mut self,
        from: Place,
        to: Place,
        message: LineageMessage,
        past: &Past,
    ) -> Result<(), Violation> {
        if !self.is_let_in(from, to) {
            // A node closes the link to a former member at once, not at the next check of links.
            return Ok(());
        }
        // A sender whose cluster is not founded yet has no history to report.
        let tells = statement_in(&message).is_none_or(|statement| statement.founded);
        let founding = self.peers(from).and_then(|peers| peers.founding.clone());
        let founding = tells.then(|| founding.unwrap_or_default());
        let (sender, last, now) = (self.machine(from).id(), self.last_index(to), self.now);
        self.expose(to, from, past);
        let Some(peers) = self.peers_mut(to) else {
            return Ok(());
        };
        peers.admission.receive(sender.0, message, last.0);
        if tells && self.must_believe(to, from) {
            let peers = self.peers_mut(to).expect("it was just there");
            peers.learn(past, now);
        }
        self.count_admitted(to, from);
        self.note_founded(to, founding)?;
        self.follow_admission(to)
    }

    /// Whether the word of a sender counts: it lacks no start that the receiver knows, and was not
    /// refused for the end of its log. The product decides the latter, because it may know a held
    /// index up to a second later than the simulator.
    fn must_believe(&self, place: Place, sender: Place) -> bool {
        let id = self.machine(sender).id();
        let lacks_entries = |peers: &PeerAdmission| {
            let refused = peers.admission.outsiders().refused;
            matches!(refused.get(&id.0), Some(Lacks::Entries { .. }))
        };
        !self.knows_better(place, sender, LogIndex(u64::MAX))
            && !self.peers(place).is_some_and(lacks_entries)
    }

    /// Whether a process knows something of another directory which that one lacks, if its log ends
    /// at `last`.
    fn knows_better(&self, place: Place, other: Place, last: LogIndex) -> bool {
        let other = self.machine(other);
        let lacks = |peers: &PeerAdmission| {
            let starts = &other.directory.starts;
            peers.past.knows_better(other.id(), starts, last)
        };
        self.peers(place).and_then(lacks).is_some()
    }

    /// Whether a machine cannot take part. It was refused, or it and another one each lack
    /// something that the other knows, so that neither believes the other.
    pub(super) fn is_left_out(&self, place: Place) -> bool {
        let distrusts = |place, other| self.knows_better(place, other, self.last_index(other));
        let is_at_odds =
            |other| other != place && distrusts(place, other) && distrusts(other, place);
        self.nodes[place].is_refused
            || !self.is_above_suspicion(place) && (0..self.nodes.len()).any(is_at_odds)
    }

    /// Checks that a cluster is founded only once: no founding member has stored other founding
    /// directories.
    fn note_founded(&mut self, place: Place, outcome: Option<Founding>) -> Result<(), Violation> {
        let node = self.machine_mut(place);
        let birth = node.directory.starts.first().map(|it| (node.id(), *it));
        let Some(process) = &mut node.process else {
            return Ok(());
        };
        if !process.peers.note_founded(outcome, birth) {
            return Ok(());
        }
        let founding = process.peers.founding.clone();
        let founders = &self.nodes[..self.scenario.nodes];
        let differs = |node: &&SimNode| {
            let stored = &node.directory.founding;
            stored.is_some() && *stored != founding
        };
        match founders.iter().find(differs) {
            None => Ok(()),
            Some(other) => Err(Violation {
                rule: "a cluster is founded once",
                text: format!(
                    "{} founds it, {} knows another",
                    node::name(place),
                    other.id()
                ),
            }),
        }
    }

    /// Ends a process whose data directory was refused. It is restarted again and again.
    fn refuse(&mut self, place: Place, refused: &Refused) -> Result<(), Violation> {
        let text = format!("refused by {}: {}", NodeId(refused.by), refused.why);
        if self.is_twin(place) {
            return self.end_twin(place, &text);
        }
        self.timeline.note(self.now, place, &text);
        if self.is_above_suspicion(place) {
            return Err(Violation {
                rule: "sound nodes are not refused",
                text: format!("{}: {text}", node::name(place)),
            });
        }
        let node = &mut self.nodes[place];
        if let Some(process) = &mut node.process {
            // The reason for the refusal must be durable on its disk.
            node.directory.past.learn(&process.peers.past);
        }
        node.is_refused = true;
        self.counts.refusals += 1;
        self.die(place, AGAIN_US);
        self.check_links()
    }

    /// Counts the restart of a refused data directory, and schedules the next one.
    pub(super) fn refused_again(&mut self, place: Place) {
        self.counts.refused_starts += 1;
        self.nodes[place].back_at = self.now + AGAIN_US;
        self.plan_in(AGAIN_US, Due::Start { place });
    }

    /// Executes all writes and messages immediately, until no admission has further actions. Then
    /// reports the results to the drivers.
    fn settle(&mut self, places: &[Place]) -> Result<(), Violation> {
        let mut waiting: VecDeque<Place> = places.iter().copied().collect();
        let mut outcome = Vec::new();
        while let Some(place) = waiting.pop_front() {
            let node = &mut self.nodes[place];
            let Some(process) = &mut node.process else {
                continue;
            };
            while process.peers.take_store() {
                process.peers.store(&mut node.directory);
            }
            for action in process.peers.admission.take_actions() {
                match action {
                    Action::Send { to, message } => {
                        let to = node::place(NodeId(to));
                        self.pass(place, to, message);
                        waiting.push_back(to);
                    }
                    Action::End(refused) => return self.refuse(place, &refused),
                    Action::Up { .. } | Action::Down { .. } | Action::Void { .. } => {
                        outcome.push((place, action))
                    }
                }
            }
        }
        outcome.sort_by_key(|(place, _)| *place);
        for (place, action) in outcome {
            if let Some(event) = event_of(&action) {
                self.handle(place, event)?;
            }
        }
        Ok(())
    }

    fn pass(&mut self, from: Place, to: Place, message: LineageMessage) {
        if self.links.connection(from, to).is_none() {
            return;
        }
        if let Some(process) = &mut self.nodes[to].process {
            let last = process.driver.last_index().0;
            let from = node::id(from).0;
            process.peers.admission.receive(from, message, last);
        }
    }
}

fn statement_in(message: &LineageMessage) -> Option<&Statement> {
    if let LineageBody::Statement(statement) | LineageBody::StatementWithLog { statement, .. } =
        &message.body
    {
        return Some(statement);
    }
    None
}

fn event_of(action: &Action) -> Option<Input> {
    match *action {
        Action::Up {
            peer,
            boot_counter,
            protocol,
        } => Some(Input::PeerUp {
            peer: NodeId(peer),
            boot_counter,
            protocol,
        }),
        Action::Down { peer } => Some(Input::PeerDown { peer: NodeId(peer) }),
        Action::Send { .. } | Action::Void { .. } | Action::End(_) => None,
    }
}
