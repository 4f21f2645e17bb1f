//! Simulates random scenarios with new seeds in each run, for a limited time.

use std::io::Write as _;
use std::time::Duration;

use kvd_sim::sim::campaign::{Campaign, run_seeds};
use kvd_sim::sim::{Scenario, Timeline, coordinated, operators, run, shrink, swarm};

/// Duration of the test.
const DEFAULT_SECONDS: u64 = 60;

/// The first seed for scenarios with operators is drawn from the seeds below this one, see
/// `docs/testing.md`.
const OPERATORS_PLAYED: u64 = 100_000;

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().expect("a number"))
}

/// Prints directly to standard error, so that the seeds of a successful test are shown too.
fn show(text: &str) {
    writeln!(std::io::stderr(), "{text}").expect("stderr can be written to");
}

/// Runs scenarios without operators first, then with operators, then with watchers and locks.
/// `KVD_SIM_FIRST=n` sets the first seed, `KVD_SIM_SECONDS=n` the duration.
#[test]
fn fresh_seeds_keep_every_promise() {
    let first = number("KVD_SIM_FIRST").unwrap_or_else(|| rand::random::<u32>().into());
    let seconds = number("KVD_SIM_SECONDS").unwrap_or(DEFAULT_SECONDS);
    show(&format!("KVD_SIM_FIRST={first}"));
    let third = seconds / 3;
    play(swarm, first, seconds - 2 * third);
    play(operators, first % OPERATORS_PLAYED, third);
    play(coordinated, first, third);
}

fn play(draw: fn(u64) -> Scenario, first: u64, seconds: u64) {
    let limit = Duration::from_secs(seconds);
    let Campaign { totals, failure } = run_seeds(draw, first..u64::MAX, limit);
    show(&totals.to_string());
    if let Some((seed, failure)) = failure {
        let (scenario, shortest) = shrink(&draw(seed), failure.clone());
        let story = run(&scenario, Timeline::of_events()).timeline;
        panic!("seed {seed}: {failure}\nthe shortest found:\n{scenario}{story}{shortest}");
    }
    assert!(totals.runs > 10, "only {} runs", totals.runs);
}

/// The same scenario gives the same run, including every message.
#[test]
fn same_seed_gives_the_same_run() {
    let seed = rand::random::<u32>().into();
    for draw in [swarm, operators, coordinated] {
        let story = |seed| run(&draw(seed), Timeline::with_messages()).timeline;
        assert_eq!(story(seed), story(seed), "seed {seed}");
        assert_ne!(story(seed), story(seed + 1));
    }
}
