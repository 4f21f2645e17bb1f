//! Random scenarios about leases and locks: the faults of [`swarm`], long idle times, disks that are
//! all full at once, starved processes, and programs that meddle with the keys and leases of others.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::fault::Fault;
use super::scenario::Scenario;
use super::swarm::swarm;

/// The longest time in which the programs work, in milliseconds. Idle times are added to it.
const BUSY_MS_MAX: u64 = 30_000;
/// The longest idle times, of which each draws one, in milliseconds.
const IDLE_MS_MAX: [u64; 4] = [10_000, 30_000, 30_000, 120_000];
/// Time between two changes of the leader in an idle cluster, in milliseconds. It exceeds the two
/// seconds that a change may add to a lease.
const CHANGE_MS: std::ops::Range<u64> = 2_500..8_000;
/// How long all disks are full, in milliseconds. The logs need seconds to use up their segments.
const FULL_MS: std::ops::Range<u64> = 5_000..20_000;
/// How long a process is starved, in milliseconds.
const STARVED_MS: std::ops::Range<u64> = 1_000..30_000;

/// The scenario of this seed.
///
/// It has no plain clients: the checker of their answers must know all writes.
pub fn leased(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed ^ 0x6c65_6173_6564_0000);
    let mut scenario = swarm(seed);
    scenario.clients = 0;
    scenario.owners = rng.random_range(1..=4);
    scenario.contenders = [0, 2, 3, 4][rng.random_range(0..4)];
    scenario.meddlers = rng.random_range(0..=2);
    scenario.watchers = rng.random_range(0..=1);
    scenario.ms = scenario.ms.min(BUSY_MS_MAX);
    // The promises about time hold only while the clocks of the nodes are right.
    let is_about_clocks =
        |fault: &Fault| matches!(fault, Fault::ClockRate { .. } | Fault::ClockJump { .. });
    let stays = |(at, fault): &(u64, Fault)| *at < BUSY_MS_MAX && !is_about_clocks(fault);
    scenario.faults.retain(stays);
    if rng.random_ratio(1, 4) {
        scenario = with_full_disks(scenario, &mut rng);
    }
    for _ in 0..rng.random_range(0..=2) {
        scenario = with_idle_time(scenario, &mut rng);
    }
    if rng.random_ratio(1, 3) {
        for node in 0..scenario.nodes {
            let (at, ms) = (
                rng.random_range(0..scenario.ms),
                rng.random_range(STARVED_MS),
            );
            scenario = scenario.with(at, Fault::Starve { node, ms });
        }
    }
    scenario
}

fn with_full_disks(mut scenario: Scenario, rng: &mut StdRng) -> Scenario {
    let (at, ms) = (rng.random_range(0..scenario.ms), rng.random_range(FULL_MS));
    for node in 0..scenario.machines() {
        scenario = scenario.with(at, Fault::Full { node, ms });
    }
    scenario.ms = scenario.ms.max(at + ms + 3_000);
    scenario
}

/// Inserts an idle time, and moves the later faults behind it.
fn with_idle_time(mut scenario: Scenario, rng: &mut StdRng) -> Scenario {
    let longest = IDLE_MS_MAX[rng.random_range(0..IDLE_MS_MAX.len())];
    let ms = rng.random_range(longest / 3..longest);
    let begin = rng.random_range(0..scenario.ms);
    let end = begin + ms;
    for (at, _) in scenario.faults.iter_mut().filter(|(at, _)| *at > begin) {
        *at += ms;
    }
    scenario.ms += ms;
    scenario = scenario.with(begin, Fault::Idle { ms });
    if rng.random() {
        let mut at = begin + rng.random_range(CHANGE_MS);
        while at < end {
            let change = change_of_leader(&scenario, rng);
            scenario = scenario.with(at, change);
            at += rng.random_range(CHANGE_MS);
        }
    }
    // The next leader inherits the first entry after the idle time, whose time is far ahead.
    let change = change_of_leader(&scenario, rng);
    scenario.with(end + rng.random_range(0..100), change)
}

/// A fault that changes the leader, if it hits the right node.
fn change_of_leader(scenario: &Scenario, rng: &mut StdRng) -> Fault {
    let node = rng.random_range(0..scenario.nodes);
    let down_ms = rng.random_range(10..1_000);
    match rng.random_range(0..4) {
        0 => Fault::Blackout { down_ms },
        1 => Fault::Kill { node, down_ms },
        _ => Fault::Transfer { to: node },
    }
}
