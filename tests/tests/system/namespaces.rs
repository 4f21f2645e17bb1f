//! Runs a test in network and mount namespaces of its own.
//!
//! For this, the test runs its own program again under `unshare`. No packet leaves the namespaces.
//! They disappear with the processes of the test, even if these are killed, and so do its mounts
//! and loop devices.

use std::process::Command;

use kvd_tests::binaries;
use test_tier::{Missing, need_programs, need_root, need_success, run_again, skip};

/// Environment variable that marks the run inside the namespaces.
const INSIDE: &str = "KVD_TEST_INSIDE";

/// Whether this process runs inside the namespaces.
pub(crate) fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Runs the current test in its own namespaces, or skips it if something that it `needs` is
/// missing.
pub(crate) fn with_namespaces(needs: impl FnOnce() -> Result<(), Missing>, test: impl FnOnce()) {
    if is_inside() {
        let mut loopback = Command::new("ip");
        loopback.args(["link", "set", "lo", "up"]);
        kvd_tests::run_command(loopback, b"").ok();
        return test();
    }
    let namespaces = need_root().and_then(|()| need_programs(&["ip", "sh", "unshare"]));
    if let Err(missing) = namespaces
        .and_then(|()| need_inside("true"))
        .and_then(|()| needs())
    {
        return skip(&missing);
    }
    // Cargo may need the network, so it must not run inside.
    let programs = binaries().kvd.with_file_name("");
    run_again(
        unshare()
            .env(INSIDE, "1")
            .env("KVD_TEST_PROGRAMS", programs),
    );
}

/// Checks that a line of the shell succeeds in new namespaces.
pub(crate) fn need_inside(line: &str) -> Result<(), Missing> {
    need_success(unshare().args(["sh", "-c", line]))
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--propagation", "private"]);
    command
}
