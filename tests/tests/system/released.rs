//! Builds the released programs, for tests of upgrades and of mixed clusters.

use std::path::Path;
use std::sync::OnceLock;

use kvd_tests::{Binaries, build_tool, target_dir};
use test_tier::{Missing, long, need_programs, skip};

/// The first release. It can neither back up, nor renew certificates, nor recover.
const FIRST: &str = "ed58980";
/// The commits of all releases, the newest first.
const COMMITS: [&str; 2] = ["b645346", FIRST];

/// Exit code of the build script if this checkout lacks the commit.
const NO_HISTORY: i32 = 3;

/// The programs of a release.
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    pub(crate) programs: Binaries,
}

impl Release {
    pub(crate) fn is_first(&self) -> bool {
        self.commit == FIRST
    }
}

/// Runs a test with the newest release, and in the long form with every release. Skips it if they
/// cannot be built.
pub(crate) fn with_each_release(mut test: impl FnMut(&Release)) {
    match releases() {
        Ok(releases) => {
            for release in releases {
                println!("with release {}", release.commit);
                test(release);
            }
        }
        Err(missing) => skip(missing),
    }
}

/// The newest release, and in the long form the older ones after it.
pub(crate) fn releases() -> Result<&'static [Release], &'static Missing> {
    static BUILT: OnceLock<Result<Vec<Release>, Missing>> = OnceLock::new();
    let commits = if long() { &COMMITS[..] } else { &COMMITS[..1] };
    let built = BUILT.get_or_init(|| commits.iter().map(|commit| build(commit)).collect());
    built.as_deref()
}

fn build(commit: &'static str) -> Result<Release, Missing> {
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
    Ok(Release { commit, programs })
}
