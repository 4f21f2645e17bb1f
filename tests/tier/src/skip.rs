//! The one way to skip a test, and the checks of what a test needs.

use std::process::Command;

use crate::{announce, is_set, search_path, test_name};

/// Set by `.ci/run`, which installs the programs that tests need.
const STRICT: &str = "KVD_TEST_STRICT";

/// Why a test cannot run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Missing {
    /// The program with this name is not installed.
    Program(String),
    /// No installation helps: this user, kernel, file system or checkout cannot offer something.
    /// The text says what.
    Capability(String),
}

/// Prints `skipped: TEST: REASON`. The caller must then return from the test. `.ci/run` counts
/// these lines.
///
/// # Panics
/// A program is missing, and `KVD_TEST_STRICT=1` is set.
pub fn skip(missing: &Missing) {
    let line = notice(&test_name(), missing, is_set(STRICT)).unwrap_or_else(|why| panic!("{why}"));
    announce(&line);
}

/// The line that reports a skipped test, or the reason why it must not be skipped.
fn notice(test: &str, missing: &Missing, is_strict: bool) -> Result<String, String> {
    let reason = match missing {
        Missing::Program(name) if is_strict => {
            return Err(format!("{name} is not installed, and {STRICT}=1 is set"));
        }
        Missing::Program(name) => format!("{name} is not installed"),
        Missing::Capability(why) => why.split_whitespace().collect::<Vec<_>>().join(" "),
    };
    Ok(format!("\nskipped: {test}: {reason}\n"))
}

/// Checks that the test runs as root.
///
/// # Errors
/// It does not.
pub fn need_root() -> Result<(), Missing> {
    if rustix::process::geteuid().is_root() {
        return Ok(());
    }
    Err(Missing::Capability("it needs root".to_owned()))
}

/// Checks that these programs are installed. Each is a name or an absolute path.
///
/// # Errors
/// The first one that is not.
pub fn need_programs(names: &[&str]) -> Result<(), Missing> {
    let path = search_path();
    let exists = |name: &str| std::env::split_paths(&path).any(|dir| dir.join(name).is_file());
    match names.iter().find(|name| !exists(name)) {
        Some(name) => Err(Missing::Program((*name).to_owned())),
        None => Ok(()),
    }
}

/// Runs a command that tries out what the kernel allows. It must use no code under test: otherwise
/// a fault of that code would skip the test that is meant to find it.
///
/// # Errors
/// The command fails.
///
/// # Panics
/// The command cannot be started. Check this before, with [`need_programs`].
pub fn need_success(trial: &mut Command) -> Result<(), Missing> {
    let output = trial.env("PATH", search_path()).output();
    let output = output.unwrap_or_else(|error| panic!("{trial:?}: {error}"));
    if output.status.success() {
        return Ok(());
    }
    let program = trial.get_program().display();
    let errors = String::from_utf8_lossy(&output.stderr);
    let why = format!("a trial with {program} failed: {errors}");
    Err(Missing::Capability(why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_program_fails_a_strict_run() {
        let missing = need_programs(&["sh", "no-such-program"]).unwrap_err();
        let line = "\nskipped: a::b: no-such-program is not installed\n";
        assert_eq!(notice("a::b", &missing, false).as_deref(), Ok(line));
        assert!(notice("a::b", &missing, true).is_err());
    }

    #[test]
    fn failed_trial_is_reported_in_one_line_in_every_run() {
        let script = "echo one >&2; echo two >&2; exit 1";
        let missing = need_success(Command::new("sh").args(["-c", script])).unwrap_err();
        let line = "\nskipped: a::b: a trial with sh failed: one two\n";
        assert_eq!(notice("a::b", &missing, true).as_deref(), Ok(line));
        assert_eq!(need_success(&mut Command::new("true")), Ok(()));
    }
}
