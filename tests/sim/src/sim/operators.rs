//! Random scenarios in which operators also restore disks from older copies, start copies beside
//! their originals, and let machines with lost disks join again; the other faults are those of
//! [`swarm`].

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::fault::Fault;
use super::scenario::Scenario;
use super::swarm::swarm;

/// How long the clients run, in milliseconds: long enough for some episodes.
const MS: std::ops::Range<u64> = 4_000..20_000;
/// Longest time between two steps of an episode, in milliseconds.
const STEP_MS: u64 = 2_500;
/// Time in which a cluster is founded, in milliseconds: a disk that is lost before that need not be
/// refused.
const FOUNDING_MS: u64 = 150;
/// Maximum number of episodes in one run.
const EPISODES_MAX: usize = 3;
/// Oldest copy that an operator restores, counted back from the newest one.
const BACK_MAX: usize = 3;
/// Maximum number of drills in one run.
const DRILLS_MAX: usize = 2;
/// How long two copies reach only each other, in milliseconds: long enough to admit each other.
const APART_MS: std::ops::Range<u64> = 1_100..1_600;
/// How long a copy runs after that, in milliseconds.
const DRILL_MS: std::ops::Range<u64> = 500..4_000;

/// The scenario of this seed. Its network conditions and some of its faults are the same as without
/// operators.
pub fn operators(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed ^ 0x6f70_6572_6174_6f72);
    let mut scenario = swarm(seed);
    scenario.nodes = scenario.nodes.max(3);
    scenario.spares = scenario.spares.max(1);
    scenario.identity_ms = [1, 10, 60][rng.random_range(0..3)];
    scenario.ms = rng.random_range(MS);
    let kept_percent = [0, 20, 100][rng.random_range(0..3)];
    let ms = scenario.ms;
    let is_kept = |at: u64, rng: &mut StdRng| at < ms && rng.random_ratio(kept_percent, 100);
    scenario.faults.retain(|(at, _)| is_kept(*at, &mut rng));
    if rng.random_ratio(1, 5) {
        let lost = Fault::Wipe {
            node: rng.random_range(0..scenario.nodes),
            down_ms: rng.random_range(0..FOUNDING_MS),
        };
        scenario = scenario.with(rng.random_range(0..FOUNDING_MS), lost);
    }
    let mut at = rng.random_range(0..STEP_MS);
    // Each episode may cost a member, and three members tolerate the loss of only one.
    for _ in 0..rng.random_range(1..=EPISODES_MAX) {
        let (after, episode) = episode(at, &scenario, &mut rng);
        for (at, fault) in episode {
            scenario = scenario.with(at, fault);
        }
        at = after;
    }
    for _ in 0..rng.random_range(0..=DRILLS_MAX) {
        let at = rng.random_range(FOUNDING_MS..ms / 2);
        for (at, fault) in drill(at, scenario.nodes, &mut rng) {
            scenario = scenario.with(at, fault);
        }
    }
    scenario
}

/// The faults of a drill: the disks of one or two machines are copied, and the copies are started
/// beside them. Meanwhile the originals may be hard to reach.
fn drill(at: u64, nodes: usize, rng: &mut StdRng) -> Vec<(u64, Fault)> {
    let places = shuffled(nodes, rng);
    let [one, another, third] = [places[0], places[1], places[2]];
    let (copied, apart_ms) = if rng.random() {
        (vec![one], 0)
    } else {
        (vec![one, another], rng.random_range(APART_MS))
    };
    // A copy that is started at once lacks no entry that its peers know of.
    let start = at + rng.random_range(0..STEP_MS) * rng.random_range(0..=1);
    let mut faults = Vec::new();
    for node in copied {
        let ms = apart_ms + rng.random_range(DRILL_MS);
        faults.push((at, Fault::Copy { node }));
        faults.push((start, Fault::StartCopy { node, apart_ms, ms }));
    }
    for _ in 0..rng.random_range(0..=2) {
        let ms = rng.random_range(1..2 * STEP_MS);
        let (from, to) = (one, third);
        let (down_ms, node) = (ms / 10, third);
        let fault = match rng.random_range(0..5) {
            0 | 1 => away(one, ms, rng),
            2 => Fault::Cut { from, to, ms },
            3 => Fault::Kill { node, down_ms },
            _ => Fault::Blackout { down_ms },
        };
        faults.push((rng.random_range(at..=start + apart_ms), fault));
    }
    faults
}

/// An episode: one or two disks are restored or lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Episode {
    /// The disk of one machine is restored or lost. Another machine that has missed some writes
    /// comes back, and the third is down.
    Handover,
    /// Two disks are restored or lost at once, and the third machine is down.
    Two,
    /// One disk is restored or lost, and nothing else happens.
    One,
}

/// The faults of one episode that begins at a time, and when it ends.
fn episode(mut at: u64, scenario: &Scenario, rng: &mut StdRng) -> (u64, Vec<(u64, Fault)>) {
    use Episode::{Handover, One, Two};
    let places = shuffled(scenario.nodes, rng);
    let [one, another, third] = [places[0], places[1], places[2]];
    let spare = scenario.nodes + rng.random_range(0..scenario.spares);
    // Short steps are as likely as steps of ten times the length.
    let mut step = || 10_u64.pow(rng.random_range(1..=3)) * rng.random_range(1..10) % STEP_MS;
    let (first, second, down, long) = (step(), step(), step(), step() + step());
    let kind = [Handover, Handover, Handover, Handover, Two, One, One][rng.random_range(0..7)];
    let is_wiped = rng.random_ratio(2, 5);
    let back = rng.random_range(0..=BACK_MAX) * rng.random_range(0..=1);
    let tamper = |node| {
        if is_wiped {
            Fault::Wipe {
                node,
                down_ms: down,
            }
        } else {
            Fault::Restore {
                node,
                back,
                down_ms: down,
            }
        }
    };
    let mut faults = vec![(at, Fault::Copy { node: one })];
    if rng.random_ratio(3, 4) {
        // A restart after the copy, so that the others know a start that the copy does not contain.
        at += step_of_restart(rng);
        if rng.random() {
            // One of the other machines learns of the new start only from the third one.
            let ms = rng.random_range(FOUNDING_MS..STEP_MS);
            let (from, to) = (one, another);
            faults.push((at, Fault::Cut { from, to, ms }));
        }
        faults.push((
            at,
            Fault::Kill {
                node: one,
                down_ms: 1,
            },
        ));
        at += step_of_restart(rng);
    }
    if kind == Handover {
        let down_ms = first + second;
        faults.push((at + first / 2, away(another, down_ms, rng)));
        at += second;
    }
    at += first;
    faults.push((at, tamper(one)));
    if kind == Two && is_wiped {
        faults.push((at, tamper(another)));
    }
    if kind != One {
        faults.push((at, away(third, down + long, rng)));
    }
    if rng.random_ratio(1, 2) {
        let replace = Fault::Replace {
            old: one,
            new: spare,
        };
        faults.push((at + 2 * down + long, replace));
    }
    (at + 2 * down + 2 * long + second, faults)
}

fn step_of_restart(rng: &mut StdRng) -> u64 {
    rng.random_range(20..400)
}

/// A random fault that takes a machine down for a while.
fn away(node: usize, down_ms: u64, rng: &mut StdRng) -> Fault {
    match rng.random_range(0..4) {
        0 => Fault::PowerCut { node, down_ms },
        1 => Fault::Stop { node, down_ms },
        2 => Fault::Isolate { node, ms: down_ms },
        _ => Fault::Kill { node, down_ms },
    }
}

fn shuffled(count: usize, rng: &mut StdRng) -> Vec<usize> {
    let mut places: Vec<usize> = (0..count).collect();
    for last in (1..count).rev() {
        places.swap(last, rng.random_range(0..=last));
    }
    places
}
