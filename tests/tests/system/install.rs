//! Follows the README on machines that have no checkout.

use kvd_tests::{
    Binaries, binaries, build_tool, commands_of_chapter, long, run_build, scratch_root,
};

use crate::namespaces::is_inside;
use crate::site::{Site, with_site};

/// Builds the cluster `prod` on n1 to n3, in which `color` is `red`.
pub(crate) fn follow_readme(site: &Site, programs: &Binaries) {
    site.provide(programs, "bin");
    let commands = commands_of_chapter("../README.md", "A cluster on three machines");
    let printed: Vec<String> = commands.iter().map(|typed| site.type_in(typed)).collect();
    assert_eq!(printed.last().map(String::as_str), Some("red"));
}

/// Installs the last commit from a clone, which is removed afterwards.
fn install_from_git() -> Binaries {
    let root = scratch_root().join("installed");
    if !is_inside() {
        let clone = tempfile::tempdir().expect("a directory for a test");
        run_build(
            build_tool("git")
                .args(["clone", "--bare", "."])
                .arg(clone.path()),
        );
        let address = format!("file://{}", clone.path().display());
        let mut cargo = build_tool(env!("CARGO"));
        cargo.args([
            "install", "--locked", "--git", &address, "kvd", "kvctl", "--force",
        ]);
        cargo.args(cfg!(debug_assertions).then_some("--debug"));
        cargo
            .arg("--root")
            .arg(&root)
            .arg("--target-dir")
            .arg(scratch_root().join("builds"));
        run_build(cargo.current_dir(clone.path()));
    }
    Binaries::of_dir(&root.join("bin"))
}

/// The short form takes the programs under test instead of building them again.
#[test]
fn readme_leads_from_cargo_install_to_three_machines() {
    let programs = if long() {
        install_from_git()
    } else {
        binaries().clone()
    };
    with_site(|site| {
        follow_readme(site, &programs);
        // An upgrade replaces running programs, and sets the owners of directories as a boot does.
        site.run("n1", "kvd install; systemctl restart kvd").ok();
        site.run(
            "admin",
            "kvctl health --wait 60s --require-all; kvctl cert renew",
        )
        .ok();
    });
}
