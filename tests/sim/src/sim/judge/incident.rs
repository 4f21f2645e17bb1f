//! The faults of an incident, and harmless events that may be mistaken for its cause.

use kvd_timeline::Cause;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::Trial;
use crate::sim::{ELECTION_TIMEOUT_US, Fault, Place};
use crate::watch::Violation;

/// An election timeout in milliseconds.
const TIMEOUT_MS: u64 = ELECTION_TIMEOUT_US / 1_000;

/// A fault that can cost a leader its office.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blow {
    Kill,
    PowerCut,
    Blackout,
    Stop,
    Pause,
    Isolate,
    /// The leader keeps one follower.
    Split,
    /// The leader is heard, and hears nobody.
    Deafen,
    Clog,
    FollowersDown,
    SlowDisk,
    FullDisk,
    Transfer,
    Drain,
    Remove,
}

impl Blow {
    /// A fault that fits the cluster. Only the last incident of a run may remove a node.
    pub(super) fn draw(trial: &mut Trial, may_remove: bool) -> Blow {
        let mut blows = vec![Blow::Kill, Blow::PowerCut, Blow::Blackout, Blow::Stop];
        if trial.world.nodes() > 1 {
            blows.extend([Blow::Pause, Blow::Isolate, Blow::Deafen, Blow::Clog]);
            blows.extend([Blow::FollowersDown, Blow::Transfer, Blow::Drain]);
            blows.extend((trial.world.nodes() > 3).then_some(Blow::Split));
            blows.extend(
                may_remove
                    .then_some([Blow::Remove; 4])
                    .into_iter()
                    .flatten(),
            );
            // Only a disk that is written to can be slow or full.
            blows.extend(
                trial
                    .is_busy
                    .then_some([Blow::SlowDisk, Blow::FullDisk])
                    .into_iter()
                    .flatten(),
            );
        }
        blows[trial.rng.random_range(0..blows.len())]
    }
}

impl Trial {
    /// Hits the latest leader. With `may_miss` it is another node in every second case.
    pub(super) fn strike(&mut self, blow: Blow, may_miss: bool) -> Result<(), Violation> {
        let node = if may_miss && self.rng.random() {
            self.rng.random_range(0..self.world.nodes())
        } else {
            self.truth.last_leader()
        };
        let ms = self.rng.random_range(TIMEOUT_MS / 2..3_000);
        let others = self.others(node);
        let other = others.choose(&mut self.rng).copied().unwrap_or(node);
        let faults = match blow {
            Blow::Kill => vec![Fault::Kill { node, down_ms: ms }],
            Blow::PowerCut => vec![Fault::PowerCut { node, down_ms: ms }],
            Blow::Blackout => vec![Fault::Blackout { down_ms: ms }],
            Blow::Stop => vec![Fault::Stop { node, down_ms: ms }],
            Blow::Pause => vec![Fault::Pause { node, ms }],
            Blow::Isolate => vec![Fault::Isolate { node, ms }],
            Blow::Split => vec![Fault::Split {
                side: 1 << node | 1 << other,
                ms,
            }],
            Blow::Deafen => others
                .iter()
                .map(|&from| Fault::Cut { from, to: node, ms })
                .collect(),
            Blow::Clog => vec![Fault::Clog { node, ms }],
            Blow::FollowersDown => self.take_down(&others[..others.len() / 2 + 1], ms),
            Blow::SlowDisk => vec![Fault::SlowDisk {
                node,
                sync_ms: 3 * TIMEOUT_MS,
                ms,
            }],
            Blow::FullDisk => vec![Fault::Full { node, ms: 6_000 }],
            Blow::Transfer => vec![Fault::Transfer { to: other }],
            Blow::Remove => vec![Fault::Remove { node }],
            Blow::Drain => {
                self.truth.note(Cause::Drain, node, self.world.now(), None);
                return self.world.drain(node, true);
            }
        };
        faults.into_iter().try_for_each(|fault| self.inject(fault))
    }

    fn take_down(&mut self, nodes: &[Place], ms: u64) -> Vec<Fault> {
        let fault = |&node: &Place| match self.rng.random_range(0..3) {
            0 => Fault::Kill { node, down_ms: ms },
            1 => Fault::Stop { node, down_ms: ms },
            _ => Fault::Pause { node, ms },
        };
        nodes.iter().map(fault).collect()
    }

    /// Does something to the leader that it survives, and lets the cluster recover.
    pub(super) fn mislead(&mut self) -> Result<(), Violation> {
        let (node, ms) = (self.truth.last_leader(), TIMEOUT_MS * 6 / 10);
        let sync_ms = 2 * TIMEOUT_MS;
        let faults = match (self.rng.random_range(0..4), self.others(node).first()) {
            // The target never hears that it is to take over.
            (0, Some(&to)) => vec![Fault::Cut { from: node, to, ms }, Fault::Transfer { to }],
            (1, _) => (0..self.world.nodes())
                .map(|node| Fault::SlowDisk { node, sync_ms, ms })
                .collect(),
            (2, _) => vec![Fault::Isolate { node, ms }],
            _ => vec![Fault::Pause { node, ms }],
        };
        faults
            .into_iter()
            .try_for_each(|fault| self.inject(fault))?;
        let ms = self.rng.random_range(1_200..2_500);
        self.pass(ms)
    }

    fn others(&self, node: Place) -> Vec<Place> {
        (0..self.world.nodes()).filter(|it| *it != node).collect()
    }

    fn inject(&mut self, fault: Fault) -> Result<(), Violation> {
        self.truth.note_fault(fault, &self.world);
        self.world.hit(fault)
    }
}
