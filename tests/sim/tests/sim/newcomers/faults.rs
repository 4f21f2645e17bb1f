//! Faults, within the limits that the design notes 012 and 030 state.

use kvd::identity::Owner;
use raft_log::fs::SimFs;
use rand::RngExt;

use super::node::owner;
use super::world::{LISTED, NAMES, World};

impl World {
    pub(super) fn fault(&mut self) {
        let [at, other] = [(); 2].map(|()| self.rng.random_range(0..NAMES.len()));
        let until = self.now + self.rng.random_range(1..500);
        match self.rng.random_range(0..8) {
            0 => self.cut_power(at, until),
            1 => self.machines[at].slow_until = until,
            2 => _ = self.cuts.insert([at.min(other), at.max(other)], until),
            3 => self
                .cuts
                .extend((0..NAMES.len()).map(|it| ([at.min(it), at.max(it)], until))),
            4 => self.machines[at].copy = Some(self.machines[at].disk.copy(self.rng.random())),
            _ if self.is_last_witness(at) => {}
            5 => self.wipe(at, until),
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
        self.count("wiped", 1);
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
        if others
            .filter_map(|it| owner(&self.machines[it].disk))
            .all(can_tell)
        {
            self.stop(at, until);
            let machine = &mut self.machines[at];
            machine.disk = machine.copy.take().expect("it has an owner");
            machine.is_restored = true;
            self.count("restored", 1);
        }
    }

    /// Whether no other listed machine has data of the cluster.
    pub(super) fn is_last_witness(&self, at: usize) -> bool {
        let has_data = |it: usize| {
            it != at && owner(&self.machines[it].disk).is_some_and(|it| it.lineage.founded)
        };
        self.cluster.is_some() && !(0..LISTED).any(has_data)
    }
}
