//! Builds the released programs, for tests of upgrades and of mixed clusters. Each build takes
//! minutes, so only the long tier has the releases before the newest.

use std::path::Path;

use kvd_tests::{Binaries, build_tool, target_dir};
use test_tier::{Missing, long, need_long, need_programs, skip};

/// The first release. It can neither back up, nor renew certificates, nor recover.
const FIRST: &str = "ed58980";
/// The commits and versions of all releases, the newest first.
const RELEASES: [(&str, &str); 6] = [
    ("da28e6c2", "0.1.4"),
    ("b200f09f", "0.1.3"),
    ("a511d44a", "0.1.2"),
    ("349aa18", "0.1.1"),
    ("b645346", "0.1.0"),
    (FIRST, "0.1.0"),
];

/// Exit code of the build script if this checkout lacks the commit.
const NO_HISTORY: i32 = 3;

/// The programs of a release.
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    pub(crate) version: &'static str,
    pub(crate) programs: Binaries,
}

impl Release {
    pub(crate) fn is_first(&self) -> bool {
        self.commit == FIRST
    }
}

/// Runs a test with the newest release, and in the long form with every release. Skips it if they
/// cannot be built.
pub(crate) fn with_each_release(test: impl FnMut(&Release)) {
    with_each(|_| true, test);
}

/// As [`with_each_release`], among those that lack commands of version 6, rights, the etcd API and
/// P-256 keys.
pub(crate) fn with_each_0_1_0(test: impl FnMut(&Release)) {
    with_each(|version| version == "0.1.0", test);
}

/// As [`with_each_release`], among those that have all this.
pub(crate) fn with_each_since_0_1_1(test: impl FnMut(&Release)) {
    with_each(|version| version != "0.1.0", test);
}

/// Runs a test with 0.1.1, the last release that makes Ed25519 CAs and whose revocations do not
/// cover keys.
pub(crate) fn with_0_1_1(test: impl FnMut(&Release)) {
    with_each(|version| version == "0.1.1", test);
}

/// Runs a test with 0.1.2, the last release whose `identity` keeps every removed member.
pub(crate) fn with_0_1_2(test: impl FnMut(&Release)) {
    with_each(|version| version == "0.1.2", test);
}

/// Runs a test with 0.1.3, the last release that takes `https` in a peer URL beside a plain listener.
pub(crate) fn with_0_1_3(test: impl FnMut(&Release)) {
    with_each(|version| version == "0.1.3", test);
}

/// Runs a test with 0.1.4, the last release in which plain HTTP is open on servers by default, and
/// roles count only with auth.
pub(crate) fn with_0_1_4(test: impl FnMut(&Release)) {
    with_each(|version| version == "0.1.4", test);
}

/// As [`with_each_release`], among those whose nodes start from a shared secret.
pub(crate) fn with_each_since_0_1_2(test: impl FnMut(&Release)) {
    with_each(|version| !["0.1.0", "0.1.1"].contains(&version), test);
}

/// As [`with_each_release`], among those that take etcd's flags.
pub(crate) fn with_each_since_0_1_3(test: impl FnMut(&Release)) {
    with_each(
        |version| !["0.1.0", "0.1.1", "0.1.2"].contains(&version),
        test,
    );
}

/// The newest release, and in the long form the first one.
pub(crate) fn one_release() -> Result<Release, Missing> {
    build(RELEASES[if long() { RELEASES.len() - 1 } else { 0 }])
}

fn with_each(fits: fn(&str) -> bool, mut test: impl FnMut(&Release)) {
    let fitting = RELEASES.into_iter().filter(|(_, version)| fits(version));
    for release in fitting.take(if long() { RELEASES.len() } else { 1 }) {
        println!("with release {}", release.0);
        match build(release) {
            Ok(release) => test(&release),
            Err(missing) => return skip(&missing),
        }
    }
}

/// The script builds each release only once.
fn build((commit, version): (&'static str, &'static str)) -> Result<Release, Missing> {
    if commit != RELEASES[0].0 {
        need_long()?;
    }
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
