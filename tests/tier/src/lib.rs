//! What the tests of all packages share: skipping a test, the long forms, seeds, and running a test
//! again in namespaces. `docs/dev/testing.md` describes the tiers.

#![forbid(unsafe_code)]

mod again;
mod chance;
mod skip;

use std::io::Write as _;

pub use again::{run_again, test_name};
pub use chance::{report_repetition, seed, seeds};
pub use skip::{Missing, need_programs, need_root, need_success, skip};

/// Whether tests run in their long form, with `KVD_TEST_LONG=1`.
#[must_use]
pub fn long() -> bool {
    is_set("KVD_TEST_LONG")
}

/// Checks that the long forms are selected.
///
/// # Errors
/// They are not.
pub fn need_long() -> Result<(), Missing> {
    let why = "it runs only with KVD_TEST_LONG=1";
    long()
        .then_some(())
        .ok_or_else(|| Missing::Capability(why.to_owned()))
}

/// The test harness captures `eprintln!`. A single write keeps the line in one piece.
fn announce(line: &str) {
    let written = std::io::stderr().write_all(line.as_bytes());
    written.expect("standard error can be written");
}

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value == "1")
}

/// `PATH` with the directories of system tools, which even root's may lack.
fn search_path() -> String {
    let path = std::env::var("PATH").unwrap_or_default();
    format!("{path}:/usr/sbin:/usr/bin:/sbin:/bin")
}
