//! Simulates connections between processes. A connection opens when both processes run and reach
//! each other, and closes when one ends or is unreachable for long.

use std::collections::BTreeMap;

use super::World;
use crate::sim::Place;
use crate::watch::Violation;

/// A connection: its number, and the processes at its two ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Connection {
    number: u64,
    process_number: (u64, u64),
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
        let nodes = self.nodes.len();
        for one in 0..nodes {
            for other in one + 1..nodes {
                self.check_link(one, other)?;
            }
        }
        Ok(())
    }

    fn check_link(&mut self, one: Place, other: Place) -> Result<(), Violation> {
        let passes = self.network.is_connected(self.now, one, other);
        let both_live = self.nodes[one].is_live() && self.nodes[other].is_live();
        let process_number = (
            self.nodes[one].process_number,
            self.nodes[other].process_number,
        );
        let standing = self.links.standing.get(&(one, other)).copied();
        let knows_as_removed = |place: Place, other| {
            !self.identity_is_instant() && self.nodes[place].directory.removed.contains(&other)
        };
        let is_let_in = !knows_as_removed(one, other) && !knows_as_removed(other, one);
        let holds = passes && both_live && is_let_in;
        if let Some(connection) = standing
            && !(holds && connection.process_number == process_number)
        {
            self.links.standing.remove(&(one, other));
            self.fail_transfers(one, other)?;
            self.unlink(one, other)?;
        }
        if holds && !self.links.standing.contains_key(&(one, other)) {
            self.links.made += 1;
            let number = self.links.made;
            let connection = Connection {
                number,
                process_number,
            };
            self.links.standing.insert((one, other), connection);
            self.link(one, other)?;
        }
        Ok(())
    }
}
