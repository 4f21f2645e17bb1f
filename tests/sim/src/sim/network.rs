//! The simulated network: computes which packets are lost, and when the others arrive.
//!
//! Every network fault has an end time. The network has its own random generator, so that other
//! random choices stay the same when a fault is removed from a schedule.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::fault::places;
use super::scenario::Scenario;
use super::{Place, Us};

/// Time without contact after which two nodes close their connection.
const DEAD_AFTER_US: Us = 600_000;

/// One direction of a link between two machines.
#[derive(Clone, Copy, Debug, Default)]
struct Direction {
    cut_until: Us,
    slow_until: Us,
    slow_us: Us,
    /// Arrival of the last packet; later packets arrive no earlier, unless they are reordered.
    last_arrival: Us,
}

/// All links between the machines.
#[derive(Debug)]
pub(super) struct Network {
    nodes: usize,
    rng: StdRng,
    directions: Vec<Direction>,
    clogged_until: Vec<Us>,
    loss_until: (Us, u32),
    loss_permille: u32,
    duplicate_permille: u32,
    reorder_permille: u32,
    delay_us: Us,
    /// For each pair, since when packets have not passed in both directions; `None` if they pass.
    silent_since: Vec<Option<Us>>,
    /// For each direction, when the last message of its ordered stream arrives.
    streams: Vec<Us>,
}

impl Network {
    pub(super) fn new(scenario: &Scenario) -> Network {
        // Each machine has a second address, for its twin.
        let nodes = 2 * scenario.machines();
        Network {
            nodes,
            rng: StdRng::seed_from_u64(scenario.seed ^ 0x6e65_7477_6f72_6b00),
            directions: vec![Direction::default(); nodes * nodes],
            clogged_until: vec![0; nodes],
            loss_until: (0, 0),
            loss_permille: scenario.loss_permille,
            duplicate_permille: scenario.duplicate_permille,
            reorder_permille: scenario.reorder_permille,
            delay_us: scenario.delay_ms.max(1) * 1_000,
            silent_since: vec![None; nodes * nodes],
            streams: vec![0; nodes * nodes],
        }
    }

    fn direction(&mut self, from: Place, to: Place) -> &mut Direction {
        &mut self.directions[from * self.nodes + to]
    }

    /// Arrival times of a packet that is sent now: none if it is lost, two if it is duplicated.
    pub(super) fn arrivals(&mut self, now: Us, from: Place, to: Place) -> Vec<Us> {
        let (until, permille) = self.loss_until;
        let loss = self
            .loss_permille
            .max(if now < until { permille } else { 0 });
        if now < self.direction(from, to).cut_until || self.rng.random_ratio(loss, 1_000) {
            return Vec::new();
        }
        let mut arrivals = vec![self.arrival(now, from, to)];
        if self.rng.random_ratio(self.duplicate_permille, 1_000) {
            arrivals.push(self.arrival(now, from, to));
        }
        arrivals
    }

    fn arrival(&mut self, now: Us, from: Place, to: Place) -> Us {
        let mut at = now + self.rng.random_range(self.delay_us / 10..=self.delay_us);
        let may_be_overtaken = self.rng.random_ratio(self.reorder_permille, 1_000);
        let clogged = self.clogged_until[from].max(self.clogged_until[to]);
        let direction = self.direction(from, to);
        if now < direction.slow_until {
            at += direction.slow_us;
        }
        at = at.max(clogged);
        if !may_be_overtaken {
            at = at.max(direction.last_arrival);
            direction.last_arrival = at;
        }
        at
    }

    /// Arrival time of data on a reliable stream; `None` while the direction is cut.
    pub(super) fn reliable_arrival(&mut self, now: Us, from: Place, to: Place) -> Option<Us> {
        let direction = *self.direction(from, to);
        if now < direction.cut_until {
            return None;
        }
        let clogged = self.clogged_until[from].max(self.clogged_until[to]);
        let slow = if now < direction.slow_until {
            direction.slow_us
        } else {
            0
        };
        Some((now + self.delay_us + slow).max(clogged))
    }

    /// Arrival time of a message on a reliable and ordered stream.
    pub(super) fn stream_arrival(&mut self, now: Us, from: Place, to: Place) -> Us {
        let direction = *self.direction(from, to);
        let clogged = self.clogged_until[from].max(self.clogged_until[to]);
        let slow = if now < direction.slow_until {
            direction.slow_us
        } else {
            0
        };
        let at = (now + self.delay_us / 2 + slow).max(clogged);
        let at = at.max(direction.cut_until);
        self.behind_stream(at, from, to, true)
    }

    /// Delays an arrival at `at` until the stream of this direction has delivered its earlier
    /// messages.
    pub(super) fn behind_stream(&mut self, at: Us, from: Place, to: Place, is_last: bool) -> Us {
        let last = &mut self.streams[from * self.nodes + to];
        let at = at.max(*last);
        if is_last {
            *last = at;
        }
        at
    }

    /// Lets everything that is in flight on streams arrive by this time.
    pub(super) fn hurry_streams(&mut self, by: Us) {
        for last in &mut self.streams {
            *last = (*last).min(by);
        }
    }

    pub(super) fn cut(&mut self, from: Place, to: Place, until: Us) {
        let direction = self.direction(from, to);
        direction.cut_until = direction.cut_until.max(until);
    }

    pub(super) fn isolate(&mut self, node: Place, until: Us) {
        self.split(1 << node, until);
    }

    /// Cuts all links between the machines whose bits are set and the others. Twins are among the
    /// others.
    pub(super) fn split(&mut self, side: u32, until: Us) {
        let in_side = |place: Place| places(side).any(|it| it == place);
        for from in 0..self.nodes {
            for to in (0..self.nodes).filter(|to| in_side(*to) != in_side(from)) {
                self.cut(from, to, until);
            }
        }
    }

    pub(super) fn clog(&mut self, node: Place, until: Us) {
        self.clogged_until[node] = self.clogged_until[node].max(until);
    }

    pub(super) fn slow(&mut self, from: Place, to: Place, by: Us, until: Us) {
        let direction = self.direction(from, to);
        direction.slow_until = direction.slow_until.max(until);
        direction.slow_us = by;
    }

    pub(super) fn lose(&mut self, permille: u32, until: Us) {
        self.loss_until = (until, permille);
    }

    /// Ends all network faults, and loses, duplicates and reorders no packets from now on.
    pub(super) fn heal(&mut self) {
        self.directions.fill(Direction::default());
        self.clogged_until.fill(0);
        self.loss_until = (0, 0);
        (
            self.loss_permille,
            self.duplicate_permille,
            self.reorder_permille,
        ) = (0, 0, 0);
        self.delay_us = self.delay_us.min(5_000);
    }

    /// Whether packets between two machines currently pass in both directions.
    pub(super) fn passes(&self, now: Us, one: Place, other: Place) -> bool {
        let clogged = self.clogged_until[one].max(self.clogged_until[other]);
        let is_open = |at: usize| self.directions[at].cut_until <= now;
        clogged <= now && self.both_ways(one, other).into_iter().all(is_open)
    }

    /// Whether the streams between two machines take no longer than usual.
    pub(super) fn is_prompt(&self, now: Us, one: Place, other: Place) -> bool {
        let is_prompt = |at: usize| {
            self.directions[at].slow_until <= now && self.streams[at] <= now + self.delay_us
        };
        self.both_ways(one, other).into_iter().all(is_prompt)
    }

    fn both_ways(&self, one: Place, other: Place) -> [usize; 2] {
        [one * self.nodes + other, other * self.nodes + one]
    }

    /// Whether a connection between two running nodes stays open; it survives a short interruption.
    pub(super) fn is_connected(&mut self, now: Us, one: Place, other: Place) -> bool {
        let passes = self.passes(now, one, other);
        let silent = &mut self.silent_since[one.min(other) * self.nodes + one.max(other)];
        if passes {
            *silent = None;
            return true;
        }
        now < silent.get_or_insert(now).saturating_add(DEAD_AFTER_US)
    }
}
