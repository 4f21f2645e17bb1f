//! A node that is short of processor time misses ticks. Deadlines and leases follow its clock.

use kvd_api::command::Command;
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Consistency, Refusal};
use kvd_core::driver::{Note, PAUSE_MS, TICK_MS};

use crate::history::cluster;
use crate::world::{PATIENCE, World, Write, put};

/// The time for each tick of a starved node.
const PERIOD_MS: u64 = 100;
const LEASE: u64 = 7;
const TTL_MS: u64 = 10_000;

/// A cluster whose leader n1 reads a clock.
struct Starved {
    world: World,
    now_ms: u64,
}

impl Starved {
    fn new() -> Starved {
        let world = cluster();
        let mut starved = Starved { world, now_ms: 0 };
        starved.wake_after(0);
        starved
    }

    fn read_clock_after(&mut self, ms: u64) {
        self.now_ms += ms;
        self.world
            .handle(1, Note::Clock(self.now_ms * 1_000).into());
    }

    /// All nodes handle a single tick.
    fn wake_after(&mut self, ms: u64) {
        self.read_clock_after(ms);
        self.world.run(1);
    }

    fn pass(&mut self, ms: u64) {
        (0..ms / PERIOD_MS).for_each(|_| self.wake_after(PERIOD_MS));
    }

    fn grant(&mut self) {
        let (id, ttl_ms) = (LEASE, TTL_MS);
        let grant = Command::Lease(LeaseChange::Grant { id, ttl_ms });
        self.world.write(1, Write::bare(grant));
    }

    /// Checks that the lease lasts this much longer, and ends in the period after that.
    #[track_caller]
    fn assert_lease_ends_after(&mut self, ms: u64) {
        let lives = |world: &World| world.node(1).driver.store().leases().contains(LEASE);
        self.pass(ms);
        assert!(lives(&self.world), "it ended early");
        self.pass(PERIOD_MS);
        assert!(!lives(&self.world), "it is late");
    }
}

#[test]
fn lease_ends_on_time() {
    let mut starved = Starved::new();
    starved.grant();
    starved.world.settle();
    starved.assert_lease_ends_after(TTL_MS);
}

#[test]
fn lease_begins_after_the_delay_that_its_request_has_waited_for() {
    let mut starved = Starved::new();
    starved.read_clock_after(PAUSE_MS);
    starved.grant();
    starved.world.settle();
    starved.assert_lease_ends_after(TTL_MS);
}

#[test]
fn only_the_beginning_of_a_long_pause_counts_against_a_lease() {
    let mut starved = Starved::new();
    starved.grant();
    starved.world.settle();
    starved.wake_after(100 * TTL_MS);
    starved.assert_lease_ends_after(TTL_MS - PAUSE_MS);
}

/// The leader misses too many ticks to step down in time.
#[test]
fn time_without_a_quorum_does_not_count_against_a_lease() {
    let mut starved = Starved::new();
    starved.grant();
    starved.world.settle();
    starved.world.isolate(1);
    starved.pass(8 * PERIOD_MS);
    starved.world.rejoin(1);
    let write = starved.world.write(1, Write::bare(put("k", "v")));
    starved.world.run(5);
    starved.world.written(write);
    let counted_ms = starved.world.node(1).driver.store().log_time_ms();
    assert!(counted_ms <= 5 * PERIOD_MS, "{counted_ms} ms have counted");
}

#[test]
fn requests_end_at_their_deadline() {
    let mut starved = Starved::new();
    starved.world.isolate(1);
    let write = starved.world.write(1, Write::bare(put("k", "v")));
    let consistency = Consistency::Linearizable;
    let read = starved.world.read_within(1, "k", consistency, PATIENCE);
    starved.wake_after(PATIENCE * TICK_MS - 1);
    assert_eq!(starved.world.answer(write), None);
    assert_eq!(starved.world.answer(read), None);
    starved.wake_after(1);
    let refusal = starved.world.refusal(write);
    assert!(
        matches!(refusal, Refusal::OutcomeUnknown { .. }),
        "{refusal}"
    );
    let refusal = starved.world.refusal(read);
    assert!(matches!(refusal, Refusal::NoLeader { .. }), "{refusal}");
}
