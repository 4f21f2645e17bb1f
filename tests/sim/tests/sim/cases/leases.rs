//! Leases and locks in the situations that are hardest for them. The checkers at the end of each run
//! judge; the tests assert that the situation came about.

use kvd_sim::sim::{Fault, Scenario};

use super::shared::{follower, pass, play, seeds, wait};

/// Longer than any lease of an owner, in milliseconds.
const ALL_ENDED_MS: u64 = 22_000;

fn owners(seed: u64, owners: u64) -> Scenario {
    Scenario {
        clients: 0,
        owners,
        ..Scenario::new(seed)
    }
}

#[test]
fn lease_ends_in_time_when_the_leader_is_lost_after_a_long_idle_time() {
    const IDLE_MS: u64 = 300_000;
    for seed in seeds(2) {
        let ((), figures) = play(&owners(seed, 4), |world| {
            world.hit(Fault::Idle { ms: IDLE_MS })?;
            pass(world, IDLE_MS)?;
            wait(world, 1_000, "a grant", |it| {
                !it.replayed().leases().is_empty()
            })?;
            world.hit(Fault::Blackout { down_ms: 100 })?;
            pass(world, ALL_ENDED_MS)
        });
        assert!(figures.leases.expired > 0, "{figures}");
    }
}

#[test]
fn leases_of_an_idle_cluster_end_in_time_while_its_leader_changes() {
    for seed in seeds(8) {
        let ((), figures) = play(&owners(seed, 2), |world| {
            pass(world, 2_000)?;
            world.hit(Fault::Idle { ms: 60_000 })?;
            for _ in 0..8 {
                pass(world, 4_000)?;
                let to = follower(world)?;
                world.hit(Fault::Transfer { to })?;
            }
            Ok(())
        });
        assert!(figures.counts.elections >= 8, "{figures}");
        assert!(figures.leases.expired > 0, "{figures}");
    }
}

#[test]
fn full_disks_end_no_lease() {
    const FULL_MS: u64 = 25_000;
    for seed in seeds(3) {
        let ((), figures) = play(&owners(seed, 24), |world| {
            pass(world, 2_000)?;
            for node in 0..world.nodes() {
                world.hit(Fault::Full { node, ms: FULL_MS })?;
            }
            pass(world, FULL_MS + 5_000)
        });
        assert!(figures.leases.down_us > 5_000_000, "{figures}");
    }
}

#[test]
fn leases_of_starved_nodes_end_in_time() {
    for seed in seeds(3) {
        let ((), figures) = play(&owners(seed, 8), |world| {
            pass(world, 2_000)?;
            for node in 0..world.nodes() {
                let ms = ALL_ENDED_MS;
                world.hit(Fault::Starve { node, ms })?;
            }
            pass(world, ALL_ENDED_MS)
        });
        assert!(figures.leases.expired > 0, "{figures}");
    }
}

/// A single node is still the leader when it wakes.
#[test]
fn long_pause_ends_no_lease() {
    for seed in seeds(3) {
        let scenario = Scenario {
            nodes: 1,
            ..owners(seed, 8)
        };
        let ((), figures) = play(&scenario, |world| {
            pass(world, 2_000)?;
            let (node, ms) = (0, ALL_ENDED_MS);
            world.hit(Fault::Pause { node, ms })?;
            pass(world, 2 * ALL_ENDED_MS)
        });
        assert!(figures.leases.down_us > 20_000_000, "{figures}");
        assert!(figures.leases.expired > 0, "{figures}");
    }
}

#[test]
fn lock_has_one_holder_while_its_keys_are_deleted_and_its_leases_revoked() {
    for seed in seeds(3) {
        let scenario = Scenario {
            contenders: 4,
            meddlers: 2,
            ..owners(seed, 0)
        };
        let ((), figures) = play(&scenario, |world| pass(world, 30_000));
        assert!(figures.leases.holds >= 5, "{figures}");
        assert!(figures.leases.places_lost >= 3, "{figures}");
    }
}
