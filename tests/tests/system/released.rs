//! Builds the released programs, for tests of upgrades and of mixed clusters.

use std::path::Path;

use kvd_tests::{Binaries, build_tool, target_dir};
use test_tier::{Missing, need_long, need_programs, skip};

/// Exit code of the build script if this checkout lacks the commit.
const NO_HISTORY: i32 = 3;

/// The programs of a release.
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    pub(crate) version: &'static str,
    pub(crate) programs: Binaries,
}

/// Runs a test with 0.1.4, the latest release. Skips it if that cannot be built.
pub(crate) fn with_0_1_4(test: impl FnOnce(&Release)) {
    run(build("da28e6c2", "0.1.4"), test);
}

/// Runs a test with 0.1.3, whose nodes are refused. A build takes minutes, so only the long tier has it.
pub(crate) fn with_0_1_3(test: impl FnOnce(&Release)) {
    run(need_long().and_then(|()| build("b200f09f", "0.1.3")), test);
}

fn run(release: Result<Release, Missing>, test: impl FnOnce(&Release)) {
    match release {
        Ok(release) => test(&release),
        Err(missing) => skip(&missing),
    }
}

/// The script builds each release only once.
fn build(commit: &'static str, version: &'static str) -> Result<Release, Missing> {
    need_programs(&["bash", "flock", "git", "tar"])?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.ci/released-programs");
    let output = build_tool(script)
        .arg(commit)
        .env("CARGO_TARGET_DIR", target_dir())
        .output()
        .expect("the script can be started");
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.code() == Some(NO_HISTORY) {
        return Err(Missing::Capability(message));
    }
    assert!(output.status.success(), "cannot build {commit}:\n{message}");
    let dir = String::from_utf8_lossy(&output.stdout);
    let programs = Binaries::of_dir(Path::new(dir.trim_end()));
    Ok(Release {
        commit,
        version,
        programs,
    })
}
