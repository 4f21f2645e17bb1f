//! Keeps chance out of tests, and shows it where it remains.

use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;

use crate::{announce, long};

/// Far from the small seeds that other tests count through.
const FIXED_SEED: u64 = 1_000_000;

/// The seed of a random test: fixed, and fresh in the long form. This variable sets another one.
/// A failed test shows it.
///
/// # Panics
/// The variable is not a number.
#[must_use]
pub fn seed(variable: &str) -> u64 {
    let seed = match std::env::var(variable) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{variable} is not a number")),
        // Only 32 bits, so that a test can count on from it.
        Err(_) if long() => RandomState::new().hash_one(variable) >> 32,
        Err(_) => FIXED_SEED,
    };
    println!("{variable}={seed}");
    seed
}

/// The range of seeds in this variable, if it is set.
///
/// # Panics
/// It is not a range such as `7..8`, or an empty one.
#[must_use]
pub fn seeds(variable: &str) -> Option<Range<u64>> {
    let text = std::env::var(variable).ok()?;
    let range = text
        .split_once("..")
        .and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    let range = range.filter(|range| !range.is_empty());
    assert!(range.is_some(), "{variable} is not a range such as 7..8");
    range
}

/// Prints `repeated: TEST: WHAT`, also if the test passes. A test calls this before it repeats a
/// step that a busy machine may have spoiled. `.ci/run` lists these lines.
pub fn report_repetition(what: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a thread of a test");
    announce(&format!("\nrepeated: {test}: {what}\n"));
}
