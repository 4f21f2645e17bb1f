//! Nodes without bundles start in any order, while disks are wiped, copied, slow and mounted late,
//! links are cut, nodes restart in a loop, and members are away.
//!
//! The usual world has one cluster and one id for each machine. Here the nodes draw both.

mod absence;
mod as_etcd;
mod faults;
mod node;
mod questions;
mod tokens;
mod world;

use self::world::World;

fn seeds() -> std::ops::Range<u64> {
    if let Ok(seed) = std::env::var("KVD_SIM_SEED") {
        let seed = seed.parse().expect("KVD_SIM_SEED is a number");
        return seed..seed + 1;
    }
    test_tier::seeds("KVD_SIM_SEEDS").unwrap_or(0..if test_tier::long() { 2_000 } else { 12 })
}

#[test]
fn there_is_one_cluster_and_it_keeps_every_write() {
    run_seeds(
        World::new,
        &[
            "restored",
            "mounted under a newcomer",
            "looped",
            "twins refused",
        ],
    );
}

#[test]
fn the_same_holds_under_etcds_flags() {
    run_seeds(
        |seed| World::new(seed).with_etcds_flags(),
        &["added", "restored again"],
    );
}

#[test]
fn token_keeps_clusters_apart_through_trials_and_resets() {
    run_seeds(
        |seed| World::new(seed).with_etcds_flags().with_other_tokens(),
        &["added", "tried", "reset", "ignored"],
    );
}

#[test]
fn founder_that_no_leader_has_met_is_replaced_under_etcds_flags() {
    assert_eq!(World::new(77).with_etcds_flags().run()["healed"], 1);
}

/// Each of the `events` must occur.
fn run_seeds(world: fn(u64) -> World, events: &[&str]) {
    let seeds: Vec<_> = seeds().collect();
    let mut counts = std::collections::BTreeMap::<_, usize>::new();
    for &seed in &seeds {
        let run = std::panic::catch_unwind(|| world(seed).run());
        for (what, count) in run.unwrap_or_else(|_| panic!("KVD_SIM_SEED={seed} repeats this")) {
            *counts.entry(what).or_default() += count;
        }
    }
    println!("{} seeds: {counts:?}", seeds.len());
    for what in ["writes", "replaced", "wiped", "healed", "returned"]
        .iter()
        .chain(events)
    {
        assert!(
            seeds.len() == 1 || counts.get(what) > Some(&0),
            "nothing was {what}"
        );
    }
}
