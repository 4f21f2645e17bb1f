//! Random scenarios in which most transactions and deletions are heavy: a helper thread applies
//! them while snapshots arrive, leaders change and processes end.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::scenario::Scenario;
use super::{coordinated, etcd, leased, swarm};

/// The scenario of this seed: one of the other kinds, with a helper thread.
pub fn heavy(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed ^ 0x6865_6176_7900_0000);
    let kinds = [swarm, coordinated, leased, etcd::scenario];
    let mut scenario = kinds[(seed % 4) as usize](seed);
    scenario.turn_keys = rng.random_range(1..=3);
    scenario.helper_ms = [5, 50, 500][rng.random_range(0..3)];
    scenario
}
