//! Builds the programs under test, once per test process.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serde_json::Value;

/// Paths of the programs.
#[derive(Clone, Debug)]
pub struct Binaries {
    /// The daemon.
    pub kvd: PathBuf,
    /// The client.
    pub kvctl: PathBuf,
}

impl Binaries {
    /// The programs in this directory, which may be another release.
    #[must_use]
    pub fn of_dir(dir: &Path) -> Binaries {
        Binaries {
            kvd: dir.join("kvd"),
            kvctl: dir.join("kvctl"),
        }
    }
}

/// The paths of `kvd` and `kvctl`, in the profile of the running program. They are built only if
/// they are not current. `KVD_TEST_PROGRAMS` names a directory with other programs.
///
/// # Panics
/// The build fails; its errors are shown.
pub fn binaries() -> &'static Binaries {
    static BUILT: OnceLock<Binaries> = OnceLock::new();
    BUILT.get_or_init(build)
}

/// The build directory of the running program, whichever option or variable chose it.
///
/// # Panics
/// The system does not tell the path of the program.
#[must_use]
pub fn target_dir() -> PathBuf {
    let own = std::env::current_exe().expect("the system knows what it runs");
    // target/PROFILE/{deps,examples}/PROGRAM
    let profile = own.ancestors().nth(2).unwrap_or(Path::new("/"));
    profile.parent().unwrap_or(profile).to_owned()
}

fn build() -> Binaries {
    if let Some(dir) = std::env::var_os("KVD_TEST_PROGRAMS").filter(|dir| !dir.is_empty()) {
        return Binaries::of_dir(dir.as_ref());
    }
    let messages = run_build(&mut build_command());
    Binaries {
        kvd: executable(&messages, "kvd"),
        kvctl: executable(&messages, "kvctl"),
    }
}

fn build_command() -> Command {
    let mut command = build_tool(env!("CARGO"));
    command
        .args(["build", "--bin=kvd", "--bin=kvctl", "--message-format=json"])
        .arg("--target-dir")
        .arg(target_dir());
    if cfg!(debug_assertions) {
        // With any test target, cargo gives the libraries the features that they have in
        // `cargo test --workspace`. So it finds the programs of that command current.
        command.args(["--workspace", "--test=quick"]);
    } else {
        command.arg("--release");
    }
    command
}

/// A command for cargo or for a script that runs it, in the root of the workspace.
pub fn build_tool(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    // The variables that cargo set for this program must not reach the inner cargo. Build scripts
    // would see other values than in an ordinary build, and dependencies would be compiled again
    // each time.
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if is_set_by_cargo(&name) {
            command.env_remove(name);
        }
    }
    command
}

/// Runs a build without a time limit, and returns its standard output.
///
/// # Panics
/// The build fails; its errors are shown.
pub fn run_build(command: &mut Command) -> String {
    let output = command.output().expect("the tool is installed");
    let errors = String::from_utf8_lossy(&output.stderr);
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{command:?}:\n{printed}{errors}");
    printed
}

/// Whether cargo sets this variable for a program that it runs.
fn is_set_by_cargo(name: &str) -> bool {
    name.starts_with("CARGO_PKG_")
        || name.starts_with("CARGO_BIN_")
        || name.starts_with("CARGO_MANIFEST_")
        || [
            "CARGO_CRATE_NAME",
            "CARGO_PRIMARY_PACKAGE",
            "CARGO_TARGET_TMPDIR",
            "OUT_DIR",
            // Set by `tests/runner`. Some build scripts look at it.
            "RUSTC_BOOTSTRAP",
        ]
        .contains(&name)
}

fn executable(messages: &str, program: &str) -> PathBuf {
    let path = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .find_map(|message| {
            let is_ours =
                message["reason"] == "compiler-artifact" && message["target"]["name"] == program;
            let path = message["executable"].as_str()?;
            is_ours.then(|| PathBuf::from(path))
        });
    path.unwrap_or_else(|| panic!("cargo did not build {program}"))
}
