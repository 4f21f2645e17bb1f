//! Keeps chance out of tests, and shows it where it remains.

use std::hash::{BuildHasher as _, RandomState};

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

/// Prints `repeated: TEST: WHAT`, also if the test passes. A test calls this before it repeats a
/// step that a busy machine may have spoiled. `.ci/run` lists these lines.
pub fn report_repetition(what: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a thread of a test");
    announce(&format!("\nrepeated: {test}: {what}\n"));
}
