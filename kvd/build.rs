//! Sets `KVD_VERSION` for the compiler: the version of the package, with `+` and the commit if that
//! is known. `kvctl` has a link to this file.

use std::path::Path;
use std::process::Command;

/// Number of hexadecimal digits of a commit that are shown.
const DIGITS: usize = 7;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = packaged_commit().or_else(checked_out_commit);
    let suffix = commit.as_deref().and_then(|commit| commit.get(..DIGITS));
    let suffix = suffix.map_or_else(String::new, |digits| format!("+{digits}"));
    let version = env!("CARGO_PKG_VERSION");
    println!("cargo::rustc-env=KVD_VERSION={version}{suffix}");
}

/// The commit that `cargo package` has noted.
fn packaged_commit() -> Option<String> {
    let text = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, after) = text.split_once("\"sha1\"")?;
    after.split('"').nth(1).map(str::to_owned)
}

/// The commit of the checkout. Uncommitted changes do not show.
fn checked_out_commit() -> Option<String> {
    // Sources that were copied into another repository must not get the commit of that one.
    let is_workspace =
        git(&["rev-parse", "--show-cdup"])? == "../" && !Path::new("Cargo.toml.orig").exists();
    if !is_workspace {
        return None;
    }
    // The log of HEAD grows with each commit and checkout. Without it, any branch may be the one.
    let log = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    let watched: &[&str] = if Path::new(&log).exists() {
        &["HEAD", "logs/HEAD"]
    } else {
        &["HEAD", "refs/heads"]
    };
    for name in watched {
        println!(
            "cargo::rerun-if-changed={}",
            git(&["rev-parse", "--git-path", name])?
        );
    }
    git(&["rev-parse", "HEAD"])
}

/// The output of git; `None` without git, or outside of a repository.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
