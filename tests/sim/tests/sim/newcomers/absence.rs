//! A member is away while others are replaced, and is needed for the quorum when it returns.

use rand::RngExt;
use rand::seq::SliceRandom;

use super::questions::address;
use super::world::{HEALING_TICKS, LISTED, NAMES, World};

const VOTERS: usize = NAMES.len() - 1;

impl World {
    /// To be called when the cluster is whole.
    pub(super) fn return_among_strangers(&mut self) {
        self.run_until("all to run", |it| it.is_settled(VOTERS));
        let (mut voters, idle): (Vec<usize>, Vec<usize>) =
            (0..NAMES.len()).partition(|at| self.machines[*at].node.is_some());
        idle.into_iter().for_each(|at| self.stop(at, u64::MAX));
        voters.shuffle(&mut self.rng);
        let away = voters.pop().expect("there are five");
        self.cut_power(away, u64::MAX);
        let replacements = self.rng.random_range(1..=2 * voters.len());
        for &at in voters.iter().cycle().take(replacements) {
            if self.may_be_replaced(at) {
                self.wipe(at, self.now);
                self.run_until("a replacement", |it| it.is_settled(VOTERS - 1));
                self.run_until_written();
            }
        }
        // Those that stay have been replaced, as far as any have.
        voters[2..]
            .iter()
            .for_each(|at| self.cut_power(*at, u64::MAX));
        self.machines[away].back_at = self.now;
        self.run_until_written();
        self.count("returned", 1);
    }

    /// Whether exactly `running` nodes run, and each lists all five voters. A fault during a
    /// promotion may cost the quorum.
    fn is_settled(&self, running: usize) -> bool {
        let nodes: Vec<_> = self.machines.iter().flat_map(|it| &it.node).collect();
        let mut configurations = nodes.iter().map(|it| it.driver.node().configuration());
        nodes.len() == running
            && self.level_voters() == running
            && configurations.all(|it| !it.is_joint() && it.voters.len() == VOTERS)
    }

    /// Whether a newcomer on this machine would find the cluster, and the leader would find it.
    fn may_be_replaced(&self, at: usize) -> bool {
        let runs = |it: usize| it != at && self.machines[it].node.is_some();
        self.address_of(at) == address(at) && (0..LISTED).any(runs)
    }

    fn run_until_written(&mut self) {
        let from = self.now;
        self.run_until("a write", |world| {
            if world.now.is_multiple_of(10) {
                world.write();
            }
            world.written.last().is_some_and(|(key, _)| *key >= from)
        });
    }

    fn run_until(&mut self, what: &str, mut is_done: impl FnMut(&mut World) -> bool) {
        let deadline = self.now + HEALING_TICKS;
        while !is_done(self) {
            assert!(
                self.now < deadline,
                "waited for {what}:\n{}",
                self.describe()
            );
            self.tick();
        }
    }
}
