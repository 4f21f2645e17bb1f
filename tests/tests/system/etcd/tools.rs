//! Installs the programs and libraries that were written for etcd.

use std::path::PathBuf;

use kvd_tests::{build_tool, run_build, target_dir};
use test_tier::{Missing, need_programs};

const INSTALLER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/etcd-clients");
const GO_BUILDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/go-programs");

/// Installs a client into its [`directory`], if the programs exist that this `needs`.
pub(super) fn install(name: &str, needs: &[&str]) -> Result<(), Missing> {
    need_programs(needs)?;
    run_build(build_tool(INSTALLER).arg(name).arg(tools()));
    Ok(())
}

pub(super) fn install_with_pip(name: &str) -> Result<(), Missing> {
    install(name, &["python3", "pip3"])
}

/// Builds a program of `tests/go` unless it is current, and returns its path.
pub(crate) fn build_with_go(name: &str) -> Result<PathBuf, Missing> {
    need_programs(&["go"])?;
    run_build(build_tool(GO_BUILDER).arg(directory("bin")).arg(name));
    Ok(directory("bin").join(name))
}

pub(super) fn directory(name: &str) -> PathBuf {
    tools().join(name)
}

fn tools() -> PathBuf {
    target_dir().join("tools")
}
