//! Runs a test in namespaces of its own, or skips it with a message if that is impossible.

use std::io::Write as _;
use std::process::Command;

/// What is missing: root privileges, or one of these programs.
pub(crate) fn missing(tools: &[&str]) -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("not root".to_owned());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = |tool: &&str| std::env::split_paths(&path).any(|dir| dir.join(tool).is_file());
    let tool = tools.iter().find(|tool| !is_there(tool))?;
    Some(format!("there is no {tool}"))
}

/// Prints that a test is skipped.
pub(crate) fn skip(test: &str, why: &str) {
    // Written directly, because the test harness captures `eprintln!`.
    let _ = writeln!(std::io::stderr(), "{test}: skipped: {why}");
}

/// Runs a test of this program under `unshare`, with the environment variable `marker` set.
pub(crate) fn run_again(mut unshare: Command, test: &str, marker: &str) {
    let program = std::env::current_exe().expect("a test knows its program");
    unshare
        .arg(program)
        .args(["--exact", test, "--nocapture"])
        .env(marker, "1");
    let status = unshare.status().expect("unshare is there");
    assert!(status.success(), "see above");
}
