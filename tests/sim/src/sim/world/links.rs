//! Simulates connections between processes. A connection opens when both processes run and reach
//! each other, and closes when one ends or is unreachable for long.

use std::collections::BTreeMap;

use raft_core::NodeId;

use super::World;
use crate::sim::{Place, node};
use crate::watch::Violation;

/// The numbers of the processes at two places, that of the lower place first.
pub(super) type Processes = (u64, u64);

/// A connection: its number, and the processes at its two ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Connection {
    number: u64,
    processes: Processes,
}

/// All open connections, by their two ends in ascending order.
#[derive(Debug, Default)]
pub(super) struct Links {
    standing: BTreeMap<(Place, Place), Connection>,
    made: u64,
}

impl Links {
    /// Number of the connection between two nodes, if there is one.
    pub(super) fn connection(&self, one: Place, other: Place) -> Option<u64> {
        let pair = (one.min(other), one.max(other));
        self.standing.get(&pair).map(|connection| connection.number)
    }

    /// Whether the connection with this number is still open.
    pub(super) fn stands(&self, one: Place, other: Place, number: u64) -> bool {
        self.connection(one, other) == Some(number)
    }
}

impl World {
    /// Closes and opens connections, and reports this to the nodes.
    pub(super) fn check_links(&mut self) -> Result<(), Violation> {
        let places = self.places();
        for (at, one) in places.iter().enumerate() {
            for other in &places[at + 1..] {
                if self.original(*one) != self.original(*other) {
                    self.check_link(*one, *other)?;
                }
            }
        }
        Ok(())
    }

    fn check_link(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        let processes = self.may_connect(one, other);
        let standing = self.links.standing.get(&(one, other));
        if standing.is_some_and(|connection| Some(connection.processes) != processes) {
            self.disconnect(one, other)?;
        }
        if self.links.connection(one, other).is_some() {
            return Ok(());
        }
        if !self.identity_is_instant() {
            return self.check_handshake(one, other);
        }
        processes.map_or(Ok(()), |processes| self.connect(one, other, processes))
    }

    /// The processes at two places, if both run.
    pub(super) fn processes(&self, one: Place, other: Place) -> Option<Processes> {
        let number = |place: Place| {
            let machine = self.machine(place);
            machine.is_live().then_some(machine.process_number)
        };
        number(one.min(other)).zip(number(one.max(other)))
    }

    /// The same, if a connection between them would stay open.
    pub(super) fn may_connect(&mut self, one: Place, other: Place) -> Option<Processes> {
        let passes = self.network.is_connected(self.now, one, other);
        let processes = self.processes(one, other);
        processes.filter(|_| passes && self.is_let_in(one, other))
    }

    /// Whether neither knows the other one as a former member.
    pub(super) fn is_let_in(&self, one: Place, other: Place) -> bool {
        let knows_as_removed = |place: Place, other: Place| {
            let removed = &self.machine(place).directory.removed;
            removed.contains(&self.original(other))
        };
        self.identity_is_instant()
            || !(knows_as_removed(one, other) || knows_as_removed(other, one))
    }

    /// The place at the other end of a process's connection to a member.
    pub(super) fn linked(&self, place: Place, member: NodeId) -> Option<Place> {
        let mut places = self.places_of_member(node::place(member)).into_iter();
        places.find(|other| self.links.connection(place, *other).is_some())
    }

    /// Opens a connection. It replaces those to other directories of the two members.
    pub(super) fn connect(
        &mut self,
        one: Place,
        other: Place,
        processes: Processes,
    ) -> Result<(), Violation> {
        let (one, other) = (one.min(other), one.max(other));
        for (place, peer) in [(one, other), (other, one)] {
            if let Some(before) = self.linked(place, self.machine(peer).id()) {
                self.disconnect(place, before)?;
            }
        }
        self.links.made += 1;
        let number = self.links.made;
        let connection = Connection { number, processes };
        self.links.standing.insert((one, other), connection);
        self.link(one, other)
    }

    fn disconnect(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        let (one, other) = (one.min(other), one.max(other));
        self.links.standing.remove(&(one, other));
        self.fail_transfers(one, other)?;
        self.unlink(one, other)
    }
}
