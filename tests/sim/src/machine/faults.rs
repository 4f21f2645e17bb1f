//! Draws the cluster and the faults of a run.

use super::Random;
use crate::sim::{Fault, Place, Scenario, Us};

/// The faults come in rounds with each kind once, so that even a short run has most of them.
const KINDS: usize = 9;
/// Time between two faults, in milliseconds. An election timeout is 200.
const PAUSE_MS: std::ops::Range<u64> = 200..800;
/// Duration of a fault, in milliseconds.
const LENGTH_MS: std::ops::Range<u64> = 50..700;

/// The scenario of a seed, and its faults in words with their times in milliseconds.
pub(super) fn draw(seed: u64, ms: u64) -> (Scenario, Vec<(u64, String)>) {
    // The commands and the world draw from the same seed, and must not get the same numbers.
    let mut random = Random::new(seed.rotate_left(32) ^ 0x6661_756c_7473);
    let mut scenario = Scenario {
        nodes: random.pick(&[3, 3, 3, 5]),
        ms,
        rest_ms: 100,
        loss_permille: random.pick(&[0, 0, 20]),
        reorder_permille: random.pick(&[0, 100]),
        snapshot_bytes: 4 << 10,
        ..Scenario::new(seed)
    };
    let (mut words, mut kinds) = (Vec::new(), Vec::new());
    let mut at = random.range(PAUSE_MS);
    while at < ms {
        if kinds.is_empty() {
            kinds.extend(0..KINDS);
        }
        let kind = kinds.swap_remove(random.range(0..kinds.len()));
        let (fault, text) = fault(kind, scenario.nodes, &mut random);
        scenario.faults.push((at, fault));
        words.extend(text.map(|text| (at, text)));
        at += random.range(PAUSE_MS);
    }
    (scenario, words)
}

/// Restarts the nodes one by one in the middle of a run. Returns when each one is upgraded.
pub(super) fn add_upgrades(scenario: &mut Scenario, words: &mut Vec<(u64, String)>) -> Vec<Us> {
    let (count, fifth) = (scenario.nodes as u64, scenario.ms / 5);
    let mut times = Vec::new();
    for node in 0..scenario.nodes {
        let at = fifth + 2 * fifth * (scenario.seed.wrapping_add(node as u64) % count) / count;
        scenario
            .faults
            .push((at, Fault::Kill { node, down_ms: 50 }));
        words.push((at, format!("n{} is upgraded", node + 1)));
        times.push(at * 1_000);
    }
    scenario.faults.sort_by_key(|(at, _)| *at);
    times
}

/// A fault, with its description unless the nodes record it themselves.
fn fault(kind: usize, nodes: usize, random: &mut Random) -> (Fault, Option<String>) {
    let node: Place = random.range(0..nodes);
    let to = (node + random.range(1..nodes)) % nodes;
    let (ms, calls) = (random.range(LENGTH_MS), random.range(1..20));
    let (name, down_ms) = (node + 1, ms);
    let told = |fault, text: String| (fault, Some(format!("{text} for {ms} ms")));
    match kind {
        0 => (Fault::Kill { node, down_ms }, None),
        1 => (Fault::PowerCut { node, down_ms }, None),
        2 => (
            Fault::PowerCutAtCall {
                node,
                calls,
                down_ms,
            },
            None,
        ),
        3 => (Fault::Blackout { down_ms }, None),
        // Nodes that are behind then need a snapshot.
        4 => (Fault::DiscardLog { node }, None),
        5 => told(Fault::Isolate { node, ms }, format!("n{name} is cut off")),
        6 => told(
            Fault::Cut { from: node, to, ms },
            format!("n{name} cannot send to n{}", to + 1),
        ),
        7 => told(Fault::Pause { node, ms }, format!("n{name} is paused")),
        _ => told(Fault::LoseAnswers { ms }, "clients get no answers".into()),
    }
}
