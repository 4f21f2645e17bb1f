//! Runs the current test again in another process.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use crate::search_path;

/// The full name of the running test. The test harness gives this name to the test's thread.
///
/// # Panics
/// The caller is on a thread without a name.
#[must_use]
pub fn test_name() -> String {
    let thread = std::thread::current();
    thread.name().expect("the thread of a test").to_owned()
}

/// Runs the current test again, as the last arguments of a program such as `unshare`. The caller
/// sets an environment variable by which the test recognises its second run.
///
/// # Panics
/// The test fails there, or does not run.
pub fn run_again(wrapper: &mut Command) {
    run_named(wrapper, &test_name());
}

fn run_named(wrapper: &mut Command, test: &str) {
    let mut child = wrapper
        .arg(std::env::current_exe().expect("a test knows its program"))
        .args(["--exact", test, "--include-ignored"])
        .args(["--nocapture", "--color=never"])
        .env("PATH", search_path())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("{wrapper:?}: {error}"));
    let mut has_passed = false;
    for line in BufReader::new(child.stdout.take().expect("piped")).split(b'\n') {
        let line = line.expect("a pipe can be read");
        has_passed |= line.starts_with(b"test result: ok. 1 passed;");
        // The prefix keeps `.ci/run` from counting the test twice.
        println!("| {}", String::from_utf8_lossy(&line));
    }
    let status = child.wait().expect("a child can be waited for");
    assert!(status.success(), "{test} ended with {status}, see above");
    // The test harness exits with 0 if no test has the name.
    assert!(has_passed, "{test} did not run");
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSIDE: &str = "TEST_TIER_INSIDE";

    #[test]
    fn test_is_found_by_the_name_of_its_thread() {
        if std::env::var_os(INSIDE).is_none() {
            run_again(Command::new("env").env(INSIDE, "1"));
        }
    }

    #[test]
    #[should_panic(expected = "ended with exit status: 101")]
    fn failure_of_the_second_run_fails_the_test() {
        // The second run fails, because its panic lacks the expected text.
        assert!(std::env::var_os(INSIDE).is_none(), "another panic");
        run_again(Command::new("env").env(INSIDE, "1").stderr(Stdio::null()));
    }

    #[test]
    #[should_panic(expected = "did not run")]
    fn name_of_no_test_fails() {
        run_named(&mut Command::new("env"), "renamed");
    }
}
