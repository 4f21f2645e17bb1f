//! Programs that use the cluster as the listener of etcd's API does: they send nested transactions,
//! and take everything else from views.

mod client;
pub mod draw;
mod read;
mod verdict;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(super) use self::client::EtcdClient;
pub use self::read::read;
pub use self::verdict::EtcdCounts;
pub(super) use self::verdict::check;
use super::fault::Fault;
use super::scenario::Scenario;
use super::swarm::swarm;

/// The longest run, in milliseconds.
const MS_MAX: u64 = 15_000;

/// The scenario of this seed: such programs under the faults of [`swarm`].
///
/// It has no plain clients: the checker of their answers must know all writes.
pub fn scenario(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed ^ 0x6574_6364_0000_0000);
    let mut scenario = swarm(seed);
    scenario.clients = 0;
    scenario.etcd_clients = rng.random_range(2..=4);
    scenario.etcd_watchers = rng.random_range(1..=3);
    scenario.watchers = rng.random_range(0..=1);
    scenario.ms = scenario.ms.min(MS_MAX);
    // A node whose clock runs fast ends the wait of a watcher early.
    let is_about_clocks =
        |fault: &Fault| matches!(fault, Fault::ClockRate { .. } | Fault::ClockJump { .. });
    let stays = |(at, fault): &(u64, Fault)| *at < MS_MAX && !is_about_clocks(fault);
    scenario.faults.retain(stays);
    for _ in 0..rng.random_range(0..=2) {
        let (at, kept) = (rng.random_range(0..scenario.ms), rng.random_range(0..4));
        scenario = scenario.with(at, Fault::Compact { kept });
    }
    scenario
}
