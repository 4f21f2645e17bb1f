//! Simulates the exchange with which nodes prove their earlier starts to each other: executes the
//! actions of each process's peer admission.
//!
//! If identity files take no time, these messages take none either, and no random numbers are used.
//! Then peers are admitted as soon as they are connected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use kvd::admission::Action;
use kvd::driver::{Event, TICK_MS};
use kvd::lineage::{Incarnation, Refused};
use kvd::wire::lineage::{LineageBody, LineageMessage};
use kvd::wire::peer::{self, LINEAGE_PROTOCOL, PEER_VERSION, PeerMessage};
use raft_core::{LogIndex, NodeId};
use rand::RngExt;

use super::{Due, World};
use crate::sim::identity::Founding;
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

    /// Handles a new connection between two processes.
    pub(super) fn link(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        let present = |place: Place| {
            self.nodes[place]
                .process
                .as_ref()
                .map(|it| it.peers.present)
        };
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
            self.handle(to, Event::PeerDown { peer })?;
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
        match self.links.connection(place, peer) == connection {
            true => self.handle_link(place, peer, present),
            false => Ok(()),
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
        let node = &self.nodes[place];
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
        // Without watchers the cluster keeps no past revisions, so its log has no entry about them,
        // and the runs of older seeds stay as they were.
        let protocol = match self.has_actors() {
            true => u16::from(PEER_VERSION),
            false => LINEAGE_PROTOCOL,
        };
        let Some(process) = &mut self.nodes[place].process else {
            return;
        };
        let (admission, peer) = (&mut process.peers.admission, node::id(peer).0);
        match present {
            Some(present) => admission.link_up(peer, present, protocol),
            None => admission.link_down(peer),
        }
    }

    /// Advances the peer admission by a tick; a leader also reports how far the logs of all members
    /// reach.
    pub(super) fn tick_admission(&mut self, place: Place) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[place].process else {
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
                process.peers.lead(held, self.now);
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
        let Some(process) = &mut self.nodes[place].process else {
            return Ok(());
        };
        let must_store = process.peers.take_store();
        let actions = process.peers.admission.take_actions();
        if must_store {
            self.plan_store(place);
        }
        let mut has_news = false;
        for action in actions {
            match action {
                Action::Send { to, message } => self.send_lineage(place, NodeId(to), message),
                Action::End(refused) => return self.refuse(place, &refused),
                Action::Refuse { .. } => unreachable!("all nodes prove their starts"),
                Action::Up { .. } | Action::Down { .. } | Action::Void { .. } => {
                    has_news = true;
                    self.tell_driver(place, &action);
                }
            }
        }
        if let Some(process) = &mut self.nodes[place].process {
            process
                .driver
                .note_outsiders(process.peers.admission.outsiders());
        }
        match has_news {
            true => self.turn(place),
            false => Ok(()),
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
        let Some(process) = &mut self.nodes[place].process else {
            return;
        };
        if let Action::Void { peer } = action {
            process.driver.void(NodeId(*peer));
        }
        if let Some(event) = event_of(action) {
            process.driver.handle(event);
        }
    }

    fn plan_store(&mut self, place: Place) {
        let longest = self.scenario.identity_ms * 1_000;
        let us = self.chance.random_range(longest / 10..=longest);
        let us = us + self.nodes[place].extra_sync_us(self.now);
        let process = self.nodes[place].process_number;
        self.plan_in(us, Due::Identity { place, process });
    }

    /// Ends a write of the identity file.
    pub(super) fn store_identity(&mut self, place: Place) -> Result<(), Violation> {
        let node = &mut self.nodes[place];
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
        let to = node::place(to);
        let Some(connection) = self.links.connection(from, to) else {
            return;
        };
        let Some(process) = &mut self.nodes[from].process else {
            return;
        };
        let past = if let LineageBody::Statement(_) = &message.body {
            process.peers.stated.insert(to, connection);
            Arc::new(process.peers.past.clone())
        } else if process.peers.stated.get(&to) == Some(&connection) {
            process.peers.tells()
        } else {
            Arc::default() // The peer has not received the statement with the earlier history yet.
        };
        let at = self.network.stream_arrival(self.now, from, to);
        let message = PeerMessage::Lineage(message);
        self.timeline
            .message(self.now, from, to, Some(at), &message);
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
        // A sender whose cluster is not founded yet has no history to report.
        let tells = if let LineageBody::Statement(statement) = &message.body {
            statement.founded
        } else {
            true
        };
        let starts = &self.nodes[from].directory.starts;
        let peers = self.nodes[from]
            .process
            .as_ref()
            .map(|process| &process.peers);
        let founding = peers.filter(|_| tells).and_then(|it| it.founding.clone());
        let sender = node::id(from);
        let node = &self.nodes[to];
        let Some(process) = &node.process else {
            return Ok(());
        };
        let is_refused = process
            .peers
            .past
            .knows_better(sender, starts, LogIndex(u64::MAX))
            .is_some();
        let own = &node.directory.starts;
        let about_itself =
            |(of, start): &&(NodeId, Incarnation)| *of == node::id(to) && !own.contains(start);
        let mut learnt = Past::default();
        if tells && !is_refused {
            learnt = past.clone();
        } else if tells {
            // From a sender that will be refused, this node learns only of other data directories
            // of its own.
            learnt.starts = past.starts.iter().filter(about_itself).copied().collect();
        }
        let process = self.nodes[to].process.as_mut().expect("it was just there");
        process.peers.learn(&learnt, self.now);
        let last = process.driver.last_index().0;
        process.peers.admission.receive(sender.0, message, last);
        let founding = tells.then(|| founding.unwrap_or_default());
        self.note_founded(to, founding)?;
        self.follow_admission(to)
    }

    /// Checks that a cluster is founded only once: no founding member has stored other founding
    /// directories.
    fn note_founded(&mut self, place: Place, outcome: Option<Founding>) -> Result<(), Violation> {
        let node = &mut self.nodes[place];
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
        self.timeline.note(self.now, place, &text);
        let node = &mut self.nodes[place];
        if !node.is_tampered {
            return Err(Violation {
                rule: "sound nodes are not refused",
                text: format!("{}: {text}", node::name(place)),
            });
        }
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
                    Action::Up { .. }
                    | Action::Down { .. }
                    | Action::Void { .. }
                    | Action::Refuse { .. } => outcome.push((place, action)),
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

fn event_of(action: &Action) -> Option<Event> {
    match *action {
        Action::Up {
            peer,
            boot_counter,
            protocol,
        } => Some(Event::PeerUp {
            peer: NodeId(peer),
            boot_counter,
            protocol,
        }),
        Action::Down { peer } => Some(Event::PeerDown { peer: NodeId(peer) }),
        Action::Send { .. } | Action::Void { .. } | Action::Refuse { .. } | Action::End(_) => None,
    }
}
