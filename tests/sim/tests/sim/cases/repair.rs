//! Simulates damaged log entries and their repair from other nodes.

use kvd_sim::sim::{Fault, Place, Scenario, World};

use crate::cases::shared::{ET_MS, Played, follower, leader, pass, play, seeds, wait};

fn is_repairing(world: &World, place: Place) -> bool {
    world
        .status(place)
        .is_some_and(|status| status.repair.is_some())
}

/// No snapshots, so that the log has all entries, and clients that pause, so that the log thread is
/// sometimes idle.
fn busy(seed: u64) -> Scenario {
    Scenario {
        clients: 2,
        rest_ms: 300,
        snapshot_bytes: 1 << 20,
        ..Scenario::new(seed)
    }
}

fn rot(world: &mut World, node: Place) -> Played {
    let before = world.counts().rotted;
    world.hit(Fault::Rot {
        node,
        records: 5,
        down_ms: 50,
    })?;
    assert!(world.counts().rotted > before, "nothing rotted");
    Ok(())
}

/// Case 53: a node with a damaged acknowledged entry neither votes nor campaigns until the entry is
/// repaired from another node. The general checks would find a wrong vote or acknowledgement.
#[test]
fn rotten_entries_come_back_from_the_others() {
    for seed in seeds(15) {
        let (repaired, _) = play(&busy(seed), |world| {
            pass(world, 3_000)?;
            let damaged = follower(world)?;
            pass(world, 200)?;
            rot(world, damaged)?;
            wait(world, 20 * ET_MS, "the log is repaired", |it| {
                it.counts().repaired > 0
                    && it.status(damaged).is_some()
                    && !is_repairing(it, damaged)
            })?;
            Ok(world.counts().repaired)
        });
        assert!(repaired > 0);
    }
}

/// n1 loses entries that otherwise only n2 has, because n3 was isolated before; then n2 goes down.
/// Returns whether n1 waited for n2: it need not if n3 has all damaged entries.
fn only_holder_goes_down(world: &mut World) -> Played<bool> {
    pass(world, 1_000)?;
    let holder = leader(world)?;
    let (damaged, behind) = ((holder + 1) % 3, (holder + 2) % 3);
    let ms = 60_000;
    world.hit(Fault::Isolate { node: behind, ms })?;
    pass(world, 3_000)?;
    rot(world, damaged)?;
    world.hit(Fault::Kill {
        node: holder,
        down_ms: ms,
    })?;
    world.heal_network();
    pass(world, 3_000)?;
    if !is_repairing(world, damaged) {
        return Ok(false);
    }
    assert_eq!(
        world.leader(),
        None,
        "the two cannot know what was committed"
    );
    let waits_for = world.status(damaged).and_then(|status| status.repair);
    let waits_for = waits_for.expect("it repairs").waiting_for;
    assert!(waits_for.iter().any(|id| id.0 as usize == holder + 1));
    world.start_now(holder)?;
    wait(world, 20 * ET_MS, "the log is repaired", |it| {
        !is_repairing(it, damaged)
    })?;
    Ok(true)
}

/// Case 53: if the only other node with the entry is down, the cluster waits for it and reports
/// this.
#[test]
fn cluster_waits_for_the_only_intact_holder() {
    let (mut runs, mut waited) = (0, 0);
    for seed in seeds(15) {
        runs += 1;
        waited += u32::from(play(&busy(seed), only_holder_goes_down).0);
    }
    assert!(2 * waited > runs, "only {waited} of {runs} waited");
}

/// Two isolated nodes each append entries that no other node has, and some of these are damaged.
fn tails_of_their_own(world: &mut World) -> Played {
    pass(world, 1_000)?;
    let first = leader(world)?;
    let ms = 10 * ET_MS;
    world.hit(Fault::Isolate { node: first, ms })?;
    pass(world, 300)?;
    rot(world, first)?;
    wait(world, 10 * ET_MS, "another leader", |it| {
        it.leader().is_some_and(|leader| leader != first)
    })?;
    let second = leader(world)?;
    world.hit(Fault::Isolate { node: second, ms })?;
    pass(world, 300)?;
    rot(world, second)?;
    pass(world, ms)?;
    wait(world, 40 * ET_MS, "a leader again", |it| {
        it.leader().is_some()
    })
}

/// Case 53: damaged entries that no other node ever had are given up, even on two nodes at once.
#[test]
fn rotten_tails_that_nobody_else_had_are_given_up() {
    for seed in seeds(15) {
        play(&busy(seed), tails_of_their_own);
    }
}
