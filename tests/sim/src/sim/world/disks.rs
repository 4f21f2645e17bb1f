//! Simulates what operators do to disks: copying, restoring an older copy, and joining again with
//! an empty disk.

use std::collections::VecDeque;

use raft_log::fs::SimFs;
use rand::RngExt;

use super::World;
use crate::sim::identity::Directory;
use crate::sim::node::SimNode;
use crate::sim::{Place, Us, node};
use crate::watch::{Copied, Violation};

/// Number of copies that are kept of one disk.
const COPIES_MAX: usize = 4;

/// A copy of all disks of a machine.
pub(super) struct Copy {
    disk: SimFs,
    directory: Directory,
    /// What the watchers know about its content.
    seen: Copied,
}

/// The copies of each machine's disks, the newest first.
pub(super) type Copies = Vec<VecDeque<Copy>>;

impl World {
    /// Whether a log may still be damaged. Then no disk is restored or wiped, because it may have
    /// the only intact copy of an entry.
    fn is_damaged(&mut self) -> bool {
        let is_well = |place: Place| {
            let status = self.status(place);
            !self.nodes[place].in_use || status.is_some_and(|status| status.repair.is_none())
        };
        self.has_rotted = self.has_rotted && !(0..self.nodes.len()).all(is_well);
        self.has_rotted
    }

    pub(super) fn copy_disk(&mut self, place: Place) {
        if self.identity_is_instant() || self.is_damaged() {
            return;
        }
        let seed = self.chance.random();
        let node = &self.nodes[place];
        let past = match &node.process {
            Some(process) => process.peers.durable_past(&node.directory),
            None => node.directory.past.clone(),
        };
        let copy = Copy {
            disk: node.disk.copy(seed),
            directory: node.directory.copy(past, seed),
            seen: self.watchers.copy(node::id(place)),
        };
        let copies = &mut self.copies[place];
        copies.push_front(copy);
        copies.truncate(COPIES_MAX);
    }

    /// Replaces the disks of a machine by a copy; `back` counts from the newest one, which is 0.
    pub(super) fn restore_disk(
        &mut self,
        place: Place,
        back: usize,
        down_us: Us,
    ) -> Result<(), Violation> {
        let count = self.copies[place].len();
        if count == 0 || self.is_damaged() {
            return Ok(());
        }
        self.take_disk_out(place, down_us);
        let seed = self.chance.random();
        let copy = &self.copies[place][back % count];
        let node = &mut self.nodes[place];
        node.disk = copy.disk.copy(seed);
        node.directory = copy.directory.copy(copy.directory.past.clone(), seed);
        self.watchers
            .replace_disk(node::id(place), copy.seen.clone());
        self.counts.restored += 1;
        self.check_links()
    }

    /// Another machine with the newest copy of this one's disks, if the cluster was founded when
    /// the copy was made.
    pub(super) fn machine_from_copy(&mut self, place: Place) -> Option<SimNode> {
        let newest = self.copies[place].front();
        let copy = newest.filter(|copy| copy.directory.founding.is_some())?;
        let seed = self.chance.random();
        let directory = copy.directory.copy(copy.directory.past.clone(), seed);
        Some(self.nodes[place].with_disks(copy.disk.copy(seed), directory))
    }

    /// Replaces the disk of a machine by an empty one, and joins again with the old bundle.
    pub(super) fn wipe_disk(&mut self, place: Place, down_us: Us) -> Result<(), Violation> {
        if self.identity_is_instant() || self.is_damaged() {
            return Ok(());
        }
        self.take_disk_out(place, down_us);
        let seed = self.chance.random();
        let node = &mut self.nodes[place];
        node.join_again(seed);
        self.watchers
            .replace_disk(node::id(place), Copied::default());
        self.counts.wiped += 1;
        self.check_links()
    }

    fn take_disk_out(&mut self, place: Place, down_us: Us) {
        self.cut_power(place, down_us);
        let node = &mut self.nodes[place];
        node.is_tampered = true;
        node.is_refused = false;
        node.settled_index = 0;
        node.blackout = false;
        // The new disk is not full.
        node.full_until = 0;
    }
}
