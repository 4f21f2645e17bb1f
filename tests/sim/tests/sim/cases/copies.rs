//! Simulates copies of disks that are started beside their originals.

use kvd_sim::sim::{Counts, Fault, Place, Scenario, World};

use crate::cases::shared::{Played, leader, pass, play, seeds, wait};

/// How long two copies reach only each other, in milliseconds: they admit each other.
const APART_MS: u64 = 1_500;
/// How long a copy may run, and a fault beside it lasts, in milliseconds.
const DRILL_MS: u64 = 8_000;

fn busy(seed: u64) -> Scenario {
    Scenario {
        identity_ms: 10,
        ..Scenario::new(seed)
    }
}

/// Without clients, a copy lacks no entry.
fn idle(seed: u64) -> Scenario {
    Scenario {
        clients: 0,
        ..busy(seed)
    }
}

fn copy(world: &mut World, nodes: &[Place]) -> Played {
    leader(world)?;
    pass(world, 2_000)?;
    let mut copies = nodes.iter().map(|node| Fault::Copy { node: *node });
    copies.try_for_each(|fault| world.hit(fault))
}

fn start_copies(world: &mut World, nodes: &[Place], apart_ms: u64) -> Played {
    let ms = DRILL_MS;
    let mut starts = nodes
        .iter()
        .map(|&node| Fault::StartCopy { node, apart_ms, ms });
    starts.try_for_each(|fault| world.hit(fault))
}

fn wait_copies_ended(world: &mut World) -> Played {
    wait(world, DRILL_MS - 1_000, "the copies end", |it| {
        it.running_copies() == 0
    })
}

/// Starts a copy that reaches only other copies, and is switched off before they reach a machine.
fn start_hidden_copy(world: &mut World, node: Place) -> Played {
    let (apart_ms, ms) = (APART_MS, APART_MS - 100);
    world.hit(Fault::StartCopy { node, apart_ms, ms })
}

fn take_down(world: &mut World, nodes: &[Place]) -> Played {
    let down_ms = DRILL_MS;
    let mut kills = nodes.iter().map(|&node| Fault::Kill { node, down_ms });
    kills.try_for_each(|fault| world.hit(fault))
}

fn assert_no_harm(counts: Counts, copies: u64) {
    assert_eq!(counts.twins, copies);
    assert_eq!((counts.twins_admitted, counts.refusals), (0, 0));
}

fn assert_all_turned_away(counts: Counts, copies: u64) {
    assert_no_harm(counts, copies);
    assert_eq!(counts.twins_turned_away, copies);
}

#[test]
fn copy_beside_its_original_is_turned_away_and_ends() {
    for scenario in seeds(2).flat_map(|seed| [idle(seed), busy(seed)]) {
        let ((), figures) = play(&scenario, |world| {
            copy(world, &[0])?;
            start_copies(world, &[0], 0)?;
            wait_copies_ended(world)
        });
        assert_all_turned_away(figures.counts, 1);
    }
}

#[test]
fn copies_that_have_met_each_other_are_turned_away_and_end() {
    for scenario in seeds(2).flat_map(|seed| [idle(seed), busy(seed)]) {
        let ((), figures) = play(&scenario, |world| {
            copy(world, &[0, 1])?;
            start_copies(world, &[0, 1], APART_MS)?;
            wait_copies_ended(world)
        });
        assert_all_turned_away(figures.counts, 2);
    }
}

#[test]
fn original_behind_a_cut_is_called_through_another_member() {
    for seed in seeds(16) {
        let ((), figures) = play(&idle(seed), |world| {
            copy(world, &[0])?;
            let (from, to, ms) = (0, 2, DRILL_MS);
            world.hit(Fault::Cut { from, to, ms })?;
            pass(world, 1_000)?;
            start_copies(world, &[0], 0)?;
            wait_copies_ended(world)
        });
        assert_all_turned_away(figures.counts, 1);
    }
}

/// n2 has no link to n1, and so asks the copy of n1, which has proof that n2 is a second directory.
#[test]
fn original_does_not_end_when_a_copy_calls_it_a_copy() {
    for seed in seeds(16) {
        let ((), figures) = play(&idle(seed), |world| {
            copy(world, &[0, 1])?;
            let (from, to, ms) = (0, 1, DRILL_MS);
            world.hit(Fault::Cut { from, to, ms })?;
            start_copies(world, &[0, 1], APART_MS)?;
            wait_copies_ended(world)
        });
        assert_all_turned_away(figures.counts, 2);
    }
}

/// Nobody answers for n1, so its copy gets links. It knows a start of n2 that n2 lacks.
#[test]
fn copy_that_lacks_entries_ends_nobody_while_its_original_is_down() {
    for seed in seeds(4) {
        let ((), figures) = play(&busy(seed), |world| {
            copy(world, &[0, 1])?;
            pass(world, 3_000)?;
            take_down(world, &[0])?;
            start_copies(world, &[0, 1], APART_MS)?;
            wait_copies_ended(world)
        });
        assert_no_harm(figures.counts, 2);
    }
}

/// n2 and the copy of n1 each lack something that the other one knows.
#[test]
fn statement_of_a_copy_that_lacks_entries_does_not_end_its_receiver() {
    for seed in seeds(2) {
        let ((), figures) = play(&busy(seed), |world| {
            copy(world, &[0, 1])?;
            pass(world, 3_000)?;
            take_down(world, &[0, 2])?;
            start_hidden_copy(world, 1)?;
            start_copies(world, &[0], APART_MS)?;
            pass(world, DRILL_MS - 1_000)?;
            assert_eq!(world.running_copies(), 1);
            Ok(())
        });
        assert_no_harm(figures.counts, 2);
    }
}

/// The copy of n1 has met a copy of n3, and so keeps its link to n3 without believing it. Then it
/// meets a copy of n2, and tells n3.
#[test]
fn news_of_a_copy_that_lacks_entries_end_nobody() {
    for seed in seeds(2) {
        let ((), figures) = play(&busy(seed), |world| {
            copy(world, &[0, 1, 2])?;
            pass(world, 3_000)?;
            take_down(world, &[0, 1])?;
            start_hidden_copy(world, 2)?;
            start_copies(world, &[0], APART_MS)?;
            pass(world, 5_000)?;
            assert_eq!(world.running_copies(), 1);
            start_hidden_copy(world, 1)?;
            pass(world, APART_MS)
        });
        assert_no_harm(figures.counts, 3);
    }
}

/// The limit of the rules: nothing tells this copy from a node that has moved.
#[test]
fn copy_that_lacks_nothing_replaces_an_original_that_is_down() {
    for seed in seeds(2) {
        let ((), figures) = play(&idle(seed), |world| {
            copy(world, &[0])?;
            take_down(world, &[0])?;
            start_copies(world, &[0], 0)?;
            wait(world, 2 * DRILL_MS, "the original is refused", |it| {
                it.counts().refusals == 1
            })
        });
        assert_eq!(figures.counts.twins_admitted, 1);
    }
}
