//! Judges `kvctl why leader`: the simulator knows which faults it injected, and compares them with
//! the causes that the records of the nodes give.
//!
//! A run has several incidents, each with one fault or with a mix of them. Half of them follow a
//! harmless event in the same reign. The nodes are asked in several ways, see [`Question`].

mod incident;
mod question;
mod score;
mod truth;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use self::incident::Blow;
pub use self::question::Question;
pub use self::score::{Score, Scores};
use self::truth::Truth;
use super::{Scenario, Timeline, Us, World};
use crate::watch::Violation;

/// Incidents in a run.
const INCIDENTS: usize = 8;

/// Time between two looks at who leads.
const STEP_US: Us = 5_000;

/// The true time at the start of a run, in microseconds since 1970.
const EPOCH_US: Us = 1_797_000_000_000_000;

/// A run, and what really happened in it.
struct Trial {
    seed: u64,
    world: World,
    rng: StdRng,
    truth: Truth,
    /// What the clock of each machine showed at the start.
    clocks_us: Vec<Us>,
    is_busy: bool,
}

/// Plays the incidents of a seed, and adds the answers to the scores.
///
/// # Errors
/// The cluster broke one of its promises.
pub fn judge(seed: u64, scores: &mut Scores) -> Result<(), Violation> {
    let mut trial = Trial::new(seed);
    trial.settle()?;
    for number in 1..=INCIDENTS {
        trial.play_incident(number == INCIDENTS, scores)?;
    }
    Ok(())
}

impl Trial {
    fn new(seed: u64) -> Trial {
        let mut rng = StdRng::seed_from_u64(seed);
        let is_busy = rng.random_ratio(2, 3);
        let scenario = Scenario {
            nodes: [1, 3, 3, 3, 3, 3, 5, 5, 5, 5][rng.random_range(0..10)],
            clients: if is_busy { 2 } else { 0 },
            rest_ms: 60,
            ms: 3_600_000,
            ..Scenario::new(seed)
        };
        let clocks_us = draw_clocks(&mut rng, scenario.nodes);
        let mut world = World::new(&scenario, Timeline::off());
        world.keep_records(&clocks_us);
        Trial {
            seed,
            world,
            rng,
            truth: Truth::default(),
            clocks_us,
            is_busy,
        }
    }

    fn play_incident(&mut self, is_last: bool, scores: &mut Scores) -> Result<(), Violation> {
        let began = self.world.now();
        if self.rng.random() {
            self.mislead()?;
        }
        let is_mixed = self.world.nodes() > 1 && self.rng.random_ratio(2, 5);
        let blows = if is_mixed {
            self.rng.random_range(2..=3)
        } else {
            1
        };
        for number in 0..blows {
            let blow = Blow::draw(self, is_last && !is_mixed);
            self.strike(blow, number > 0 && !self.seed.is_multiple_of(4))?;
            let ms = self.rng.random_range(0..500);
            self.pass(ms)?;
        }
        self.pass(700)?;
        let mut ask = |trial: &Trial, question| {
            trial.ask(
                began,
                question,
                scores.0.entry((is_mixed, question)).or_default(),
            );
        };
        ask(self, Question::Meanwhile);
        self.settle()?;
        ask(self, Question::Afterwards);
        ask(self, Question::OldRelease);
        ask(self, Question::RecordsRemoved);
        Ok(())
    }

    /// Lets all faults end, and waits for a leader that stays.
    fn settle(&mut self) -> Result<(), Violation> {
        while self.world.now() < self.truth.calm_at() {
            self.pass(100)?;
        }
        for place in 0..self.world.nodes() {
            self.world.drain(place, false)?;
        }
        self.pass(600)?;
        for _ in 0..100 {
            if self.world.served_term().is_some() && self.world.leader().is_some() {
                // An idle cluster records nothing for long.
                let ms = self
                    .rng
                    .random_range(500..if self.is_busy { 1_500 } else { 12_000 });
                return self.pass(ms);
            }
            self.pass(100)?;
        }
        Err(Violation {
            rule: "elects a leader",
            text: self.world.node_states(),
        })
    }

    fn pass(&mut self, ms: u64) -> Result<(), Violation> {
        let until = self.world.now() + ms * 1_000;
        while self.world.now() < until {
            self.world.run_to(self.world.now() + STEP_US)?;
            self.truth.look(&self.world);
        }
        Ok(())
    }
}

/// Clocks differ by up to 20 ms. In some runs one of them is off by 400 ms, or by minutes.
fn draw_clocks(rng: &mut StdRng, nodes: usize) -> Vec<Us> {
    let mut clocks: Vec<Us> = (0..nodes)
        .map(|_| EPOCH_US + rng.random_range(0..20_000))
        .collect();
    let off_us = [0, 0, 0, 0, 400_000, -400_000, 180_000_000, -180_000_000];
    let wrong = &mut clocks[rng.random_range(0..nodes)];
    *wrong = wrong.saturating_add_signed(off_us[rng.random_range(0..off_us.len())]);
    clocks
}
