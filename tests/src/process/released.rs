//! Builds the released programs, for tests of upgrades and of mixed clusters.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::binaries::{Binaries, build_tool, target_dir};

/// Exit code of the build script if this checkout lacks the commits that it needs.
const CANNOT: i32 = 3;

/// The released `kvd` and `kvctl`, built by `.ci/released-programs`. If this checkout cannot build
/// them, as in a shallow clone, returns `None` and prints to stderr why the test is skipped.
///
/// # Panics
/// The build fails; its errors are shown.
pub fn released(test: &str) -> Option<&'static Binaries> {
    static BUILT: OnceLock<Result<Binaries, String>> = OnceLock::new();
    match BUILT.get_or_init(build) {
        Ok(programs) => Some(programs),
        Err(why) => {
            // Written directly, because the test harness captures `eprintln!`.
            let _ = writeln!(std::io::stderr(), "{test}: skipped: {why}");
            None
        }
    }
}

/// Builds the programs; the error says in one line why this is impossible.
fn build() -> Result<Binaries, String> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.ci/released-programs");
    let output = build_tool(script)
        .env("CARGO_TARGET_DIR", target_dir())
        .output()
        .expect("the script can be started");
    let message = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(CANNOT) {
        return Err(message.lines().next_back().unwrap_or_default().to_owned());
    }
    assert!(
        output.status.success(),
        "cannot build the released programs:\n{message}"
    );
    let home = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim_end());
    Ok(Binaries {
        kvd: home.join("kvd"),
        kvctl: home.join("kvctl"),
    })
}
