//! The data that keeps the store full during a storm.

use std::time::{Duration, Instant};

use crate::memory::crowd::ALL;
use crate::memory::data::{self, Lot};
use crate::memory::rig::Rig;

/// Lots that grow in turns, so that their values lie between each other in memory.
pub(super) struct Stock {
    lots: Vec<Lot>,
    turn: usize,
}

impl Stock {
    /// One eighth is never deleted, and one eighth is spare. The bulk is the rest.
    pub(super) fn new(value_bytes: usize) -> Stock {
        let lot = |number| {
            let part = ["kept", "spare", "bulk"][usize::min(number, 2)];
            Lot::new(&format!("{ALL}{part}/{number}/"), value_bytes)
        };
        Stock {
            lots: (0..8).map(lot).collect(),
            turn: 0,
        }
    }

    fn next_lot(&mut self) -> &mut Lot {
        self.turn = (self.turn + 1) % self.lots.len();
        &mut self.lots[self.turn]
    }

    pub(super) fn fill(&mut self, rig: &Rig) {
        while self.next_lot().grow(rig) {}
        rig.note("the store is full");
    }

    /// Adds as much as the store takes in this time.
    pub(super) fn top_up(&mut self, rig: &Rig, time: Duration) {
        let began = Instant::now();
        while began.elapsed() < time {
            if !matches!(self.next_lot().try_grow(rig), Ok(true)) {
                rig.endure(Duration::from_millis(300));
            }
        }
    }

    /// Checks a part, and deletes it with one command.
    pub(super) fn delete(&mut self, rig: &Rig, part: &str) {
        let prefix = format!("{ALL}{part}/");
        for lot in self
            .lots
            .iter_mut()
            .filter(|it| it.prefix.starts_with(&prefix))
        {
            lot.assert_kept(rig);
            lot.keys = 0;
        }
        data::delete(rig, &prefix);
    }

    pub(super) fn payload_bytes(&self) -> usize {
        self.lots.iter().map(Lot::payload_bytes).sum()
    }

    pub(super) fn assert_kept(&self, rig: &Rig) {
        self.lots.iter().for_each(|lot| lot.assert_kept(rig));
    }
}
