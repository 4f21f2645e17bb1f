//! Random scenarios with programs that watch keys, and programs that compete for a lock; the faults
//! are those of [`swarm`], and compactions of the history.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::fault::Fault;
use super::scenario::Scenario;
use super::swarm::swarm;

/// Most compactions in one scenario.
const COMPACTIONS_MAX: u32 = 12;

/// The scenario of this seed.
///
/// There are either clients or holders: the checker of the clients' answers must know all writes.
pub fn coordinated(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed ^ 0x7761_7463_6865_7273);
    let mut scenario = swarm(seed);
    scenario.watchers = rng.random_range(1..=3);
    if rng.random() {
        scenario.clients = 0;
        scenario.holders = rng.random_range(2..=4);
    }
    // A lease lasts as long as the leader's clock says. No rule holds if that clock runs twice as
    // fast as those of the holders.
    let is_about_clocks =
        |fault: &Fault| matches!(fault, Fault::ClockRate { .. } | Fault::ClockJump { .. });
    scenario.faults.retain(|(_, fault)| !is_about_clocks(fault));
    if rng.random() {
        with_compactions(scenario, &mut rng)
    } else {
        scenario
    }
}

fn with_compactions(mut scenario: Scenario, rng: &mut StdRng) -> Scenario {
    // So that one often waits at a node that is cut off.
    scenario.watchers += 3;
    for _ in 0..rng.random_range(1..=COMPACTIONS_MAX) {
        let at = rng.random_range(0..scenario.ms);
        let kept = rng.random_range(0..4);
        scenario = scenario.with(at, Fault::Compact { kept });
        if rng.random() {
            scenario = with_snapshot_of_compaction(scenario, at, rng);
        }
    }
    scenario
}

/// One node misses the compaction at `at` and the writes before it, and gets a snapshot instead.
/// It is cut off so briefly that its watchers still wait there.
fn with_snapshot_of_compaction(mut scenario: Scenario, at: u64, rng: &mut StdRng) -> Scenario {
    let node = rng.random_range(0..scenario.nodes);
    scenario = scenario.with(at.saturating_sub(400), Fault::Isolate { node, ms: 500 });
    for node in 0..scenario.nodes {
        // Twice, because a node keeps two snapshots, and the log from the older one on.
        for at in [at.saturating_sub(100), at + 40] {
            scenario = scenario.with(at, Fault::DiscardLog { node });
        }
    }
    scenario
}
