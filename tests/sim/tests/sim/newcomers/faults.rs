//! Faults, within the limits that the design notes 012 and 030 state.

use kvd_core::storage::identity::Owner;
use raft_log::fs::SimFs;
use rand::RngExt;

use super::node::owner;
use super::world::{LISTED, NAMES, World};

impl World {
    pub(super) fn fault(&mut self) {
        let [at, other] = [(); 2].map(|()| self.rng.random_range(0..NAMES.len()));
        let until = self.now + self.rng.random_range(1..500);
        match self.rng.random_range(0..11) {
            0 => self.cut_power(at, until),
            1 => self.machines[at].slow_until = until,
            2 => _ = self.cuts.insert([at.min(other), at.max(other)], until),
            3 => self
                .cuts
                .extend((0..NAMES.len()).map(|it| ([at.min(it), at.max(it)], until))),
            4 => self.machines[at].copy = Some(self.machines[at].disk.copy(self.rng.random())),
            5 => self.machines[at].loops_until = until + 500,
            _ if self.is_last_witness(at) => {}
            6 | 7 => self.wipe(at, until),
            8 => self.unmount(at, until),
            _ => self.restore(at, until),
        }
    }

    pub(super) fn cut_power(&mut self, at: usize, until: u64) {
        self.stop(at, until);
        self.machines[at].disk.power_cut(&mut self.rng);
    }

    pub(super) fn wipe(&mut self, at: usize, until: u64) {
        self.stop(at, until);
        self.machines[at].disk = SimFs::new(self.rng.random());
        self.machines[at].is_restored = false;
        self.machines[at].was_absent = false;
        self.count("wiped", 1);
    }

    /// Starts a member again without its volume, which comes at `until`.
    pub(super) fn unmount(&mut self, at: usize, until: u64) {
        let machine = &mut self.machines[at];
        if machine.volume.is_none() && !machine.is_restored && has_data(&machine.disk) {
            let empty = SimFs::new(self.rng.random());
            machine.volume = Some((std::mem::replace(&mut machine.disk, empty), until));
            self.stop(at, self.now);
        }
    }

    /// Mounts a volume that is due. A node exits then, and a newcomer is not told.
    pub(super) fn mount(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let Some((volume, _)) = machine.volume.take_if(|(_, due)| *due <= self.now) else {
            return;
        };
        (machine.disk, machine.was_absent) = (volume, true);
        match machine.newcomer {
            Some(_) => self.count("mounted under a newcomer", 1),
            None => self.stop(at, self.now),
        }
    }

    /// Puts an older copy back, if every other directory can tell that it is one.
    fn restore(&mut self, at: usize, until: u64) {
        let Some(old) = self.machines[at].copy.as_ref().and_then(owner) else {
            return;
        };
        let can_tell = |it: Owner| {
            let met = it.lineage.known.met.get(&old.node);
            it.cluster != old.cluster
                || it.removed.contains(&old.node)
                || met.is_some_and(|met| old.lineage.starts.missing(met).is_some())
        };
        let others = (0..NAMES.len()).filter(|it| *it != at);
        let volumes = self.machines.iter().flat_map(|it| &it.volume);
        let disks = others.map(|it| &self.machines[it].disk);
        let disks = disks.chain(volumes.map(|(disk, _)| disk));
        if self.machines[at].volume.is_none() && disks.filter_map(owner).all(can_tell) {
            self.stop(at, until);
            let machine = &mut self.machines[at];
            machine.disk = machine.copy.take().expect("it has an owner");
            machine.is_restored = true;
            self.count("restored", 1);
        }
    }

    /// Whether no other listed machine has data of the cluster.
    pub(super) fn is_last_witness(&self, at: usize) -> bool {
        let is_witness = |other: usize| {
            let disk = &self.machines[other].disk;
            other != at && has_data(disk) && !self.is_foreign(disk)
        };
        self.cluster.is_some() && !(0..LISTED).any(is_witness)
    }
}

pub(super) fn has_data(disk: &SimFs) -> bool {
    owner(disk).is_some_and(|it| it.lineage.founded)
}
