//! Simulates network faults: cut links, delayed packets and packet loss.

use kvd_sim::sim::{CallOutcome, Fault, Place, Scenario, World};
use rand::RngExt;

use crate::cases::shared::{ET_MS, Played, draws, leader, pass, play, seeds, shuffled, wait};

/// Number of election timeouts within which there must be a leader.
const LEADER_TIMEOUTS: u64 = 10;
/// Maximum number of changes of leadership in a hundred election timeouts.
const CHANGES_MAX: u64 = 2;

/// How long leadership is observed, in election timeouts.
fn watched_timeouts() -> u64 {
    if test_tier::long() { 100 } else { 30 }
}

/// Checks that there is a leader within 10 election timeouts, that it stays, and that writes
/// succeed.
fn leader_comes_and_stays(world: &mut World) -> Played {
    wait(
        world,
        LEADER_TIMEOUTS * ET_MS,
        "a leader in a broken network",
        |it| it.leader().is_some(),
    )?;
    let (elections, begun_us) = (world.counts().elections, world.now());
    pass(world, watched_timeouts() * ET_MS)?;
    let changes = world.counts().elections - elections;
    assert!(changes <= CHANGES_MAX, "leadership moved {changes} times");
    assert!(
        world.leader().is_some(),
        "no leader: {}",
        world.node_states()
    );
    let calls = world.calls();
    let written = calls
        .iter()
        .filter(|call| call.begun_us > begun_us && matches!(call.outcome, CallOutcome::Written(_)));
    let written = written.count();
    assert!(written > 0, "nothing was written");
    Ok(())
}

fn cut_for_good(world: &mut World, from: Place, to: Place) -> Played {
    let ms = u64::from(u32::MAX);
    world.hit(Fault::Cut { from, to, ms })
}

/// Cuts one or both directions of a link, before or after there is a leader.
fn one_cut(seed: u64, nodes: usize, ways: &[(Place, Place)]) {
    let scenario = Scenario {
        nodes,
        clients: 2,
        ..Scenario::new(seed)
    };
    play(&scenario, |world| {
        if seed.is_multiple_of(2) {
            leader(world)?;
        }
        for (from, to) in ways {
            println!("cut: n{} to n{}", from + 1, to + 1);
            cut_for_good(world, *from, *to)?;
        }
        leader_comes_and_stays(world)
    });
}

fn all_single_cuts(nodes: usize, seeds: &[u64]) {
    for from in 0..nodes {
        for to in (0..nodes).filter(|to| *to != from) {
            for seed in seeds {
                one_cut(*seed, nodes, &[(from, to)]);
                if from < to {
                    one_cut(*seed, nodes, &[(from, to), (to, from)]);
                }
            }
        }
    }
}

/// Case 55: if any single link of three nodes is cut, in one or both directions, there is a stable
/// leader.
#[test]
fn a_cut_link_of_three_nodes_leaves_a_stable_leader() {
    let seeds: Vec<u64> = seeds(2).collect();
    all_single_cuts(3, &seeds);
}

/// Case 55: if any single link of five nodes is cut, in one or both directions, there is a stable
/// leader.
#[test]
fn a_cut_link_of_five_nodes_leaves_a_stable_leader() {
    let fresh: Vec<u64> = seeds(0).take(1).collect();
    all_single_cuts(5, &fresh);
}

/// Case 55: one of five nodes is connected to all others, which are not connected to each other:
/// that node becomes leader and stays leader.
#[test]
fn the_only_node_that_reaches_a_majority_leads() {
    for seed in seeds(4) {
        // In a cluster of three nodes, any two connected ones would be a majority.
        let nodes = 5;
        let hub = draws(seed).random_range(0..nodes);
        let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        let cut: Vec<(Place, Place)> = pairs
            .filter(|(from, to)| from != to && ![*from, *to].contains(&hub))
            .collect();
        let scenario = Scenario {
            nodes,
            clients: 2,
            ..Scenario::new(seed)
        };
        play(&scenario, |world| {
            leader(world)?;
            for (from, to) in &cut {
                cut_for_good(world, *from, *to)?;
            }
            // The old leader needs some time to notice that it has lost its quorum.
            wait(
                world,
                LEADER_TIMEOUTS * ET_MS,
                "the node in the middle leads",
                |it| it.leader() == Some(hub),
            )?;
            leader_comes_and_stays(world)
        });
    }
}

/// Case 56: writes continue if a third of all packets is lost, most others are late, and half of
/// them are duplicated.
#[test]
fn a_lossy_late_repeating_network_lets_writes_through() {
    let ms = if test_tier::long() { 120_000 } else { 20_000 };
    for seed in seeds(3) {
        let scenario = Scenario {
            nodes: if seed.is_multiple_of(2) { 3 } else { 5 },
            ms,
            loss_permille: 300,
            duplicate_permille: 500,
            reorder_permille: 500,
            delay_ms: 100,
            ..Scenario::new(seed)
        };
        let (written, figures) = play(&scenario, |world| {
            pass(world, ms)?;
            let calls = world.calls();
            let written = calls
                .iter()
                .filter(|call| matches!(call.outcome, CallOutcome::Written(_)));
            Ok(written.count() as u64)
        });
        println!("{written} writes: {figures}");
        assert!(written >= ms / 1_000, "{written} writes in {ms} ms");
    }
}

/// Case 57: the packets of the nodes are held back, node by node, and released in another order. As
/// soon as a majority is free, there is a stable leader.
#[test]
fn swizzled_nodes_have_a_leader_once_a_majority_is_free() {
    for seed in seeds(6) {
        let nodes = if seed.is_multiple_of(3) { 3 } else { 5 };
        let mut rng = draws(seed);
        let clog = shuffled(nodes, &mut rng);
        let free = shuffled(nodes, &mut rng);
        let mut scenario = Scenario {
            nodes,
            clients: 2,
            ..Scenario::new(seed)
        };
        let (begin, step) = (1_000, rng.random_range(50..5 * ET_MS));
        let all_clogged = begin + nodes as u64 * step;
        for (number, node) in (0..).zip(clog) {
            let place = free.iter().position(|it| *it == node).expect("one of them");
            let at = begin + number * step;
            let until = all_clogged + (place as u64 + 1) * step;
            let ms = until - at;
            scenario = scenario.with(at, Fault::Clog { node, ms });
        }
        let majority_free = all_clogged + (nodes as u64 / 2 + 1) * step;
        play(&scenario, |world| {
            pass(world, majority_free)?;
            leader_comes_and_stays(world)
        });
    }
}
