//! Packages the crates for a registry, and runs the first program of each README against them.

use std::fs;
use std::path::Path;
use std::process::Command;

use kvd_tests::{Cluster, build_tool, run_build, run_command, scratch_root};
use test_tier::long;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Each library, with a part of what its program prints at the first and at the second run.
const LIBRARIES: [(&str, [&str; 2]); 11] = [
    ("raft-core", ["n3 applies b\"hello", "n3 applies b\"hello"]),
    ("raft-log", ["stored run 1", "found run 1\nstored run 2"]),
    ("raft-net", ["node 1 says hello", "node 1 says hello"]),
    ("kvd-api", ["Ok(Op(Put", "Ok(Op(Put"]),
    ("kvd-store", ["belongs to user 7", "belongs to user 7"]),
    ("kvd-timeline", ["n1", "n1"]),
    ("kvd-etcd-proto", ["color 5", "color 5"]),
    ("kvd-etcd", ["etcd 3.7", "etcd 3.7"]),
    ("kvd-client", ["000001: 2 apples", "000002: 2 apples"]),
    ("kvd", ["bob gets ticket 2", "bob gets ticket 4"]),
    (
        "kvd-sim",
        ["invariant: overbooked", "invariant: overbooked"],
    ),
];

/// The short form builds only the first two programs. The others are compiled as documentation tests.
#[test]
fn first_programs_run_twice_with_the_unpacked_packages() {
    let builds = scratch_root().join("builds");
    let mut cargo = build_tool(env!("CARGO"));
    cargo
        .args(["package", "--workspace", "--allow-dirty"])
        // The harness is not published, and depends on a package without a version.
        .arg("--exclude=kvd-tests")
        .arg("--target-dir")
        .arg(&builds);
    run_build(cargo.args((!long()).then_some("--no-verify")));

    // Outside the checkout, whose workspace would claim the projects.
    let dir = tempfile::tempdir().expect("a directory for a test");
    for name in libraries().chain(["kvctl"]) {
        unpack(name, &builds, dir.path());
    }
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl(&["context", "export", "test"]).ok();
    cluster
        .kvctl(&["context", "import", "test.kvctl", "--name", "demo"])
        .ok();
    for (name, outputs) in &LIBRARIES[..if long() { LIBRARIES.len() } else { 2 }] {
        build_first_program(name, dir.path(), &builds);
        let home = tempfile::tempdir_in(cluster.home()).expect("a directory for a test");
        for expected in outputs {
            let mut program = Command::new(builds.join(format!("debug/first-{name}")));
            program
                .current_dir(&home)
                .env("KVCTL_CONFIG", cluster.home().join("kvctl-config"));
            let printed = run_command(program, b"").ok();
            assert!(printed.contains(expected), "{name}: {printed}");
        }
    }
}

/// All libraries, also those without a first program.
fn libraries() -> impl Iterator<Item = &'static str> {
    LIBRARIES.map(|(name, _)| name).into_iter().chain([
        "kvd-account",
        "kvd-core",
        "kvd-etcd-files",
        "kvd-read",
    ])
}

fn unpack(name: &str, builds: &Path, dir: &Path) {
    let archive = builds.join(format!("package/{name}-{VERSION}.crate"));
    run_build(
        Command::new("tar")
            .arg("-xmf")
            .arg(archive)
            .current_dir(dir),
    );
    for (file, text) in [
        ("LICENSE-MIT", "MIT License"),
        ("LICENSE-APACHE", "Apache License"),
        ("README.md", name),
        ("Cargo.toml", "keywords"),
    ] {
        let found = fs::read_to_string(dir.join(format!("{name}-{VERSION}/{file}")));
        assert!(
            found.is_ok_and(|found| found.contains(text)),
            "{file} of {name}"
        );
    }
}

/// Creates a project from the README in the package. Some names belong to others on the registry, so
/// the project patches them.
fn build_first_program(name: &str, dir: &Path, builds: &Path) {
    let package = dir.join(format!("{name}-{VERSION}"));
    let readme = fs::read_to_string(package.join("README.md")).expect("it was unpacked");
    let block = |language: &str| {
        let mut blocks = readme
            .split("```")
            .filter_map(|it| it.strip_prefix(language));
        blocks
            .next()
            .and_then(|it| it.split_once('\n'))
            .expect("a block of code")
            .1
    };
    let dependencies = block("toml").replace(
        "git = \"file:///src/kvd\"",
        &format!("version = '={VERSION}'"),
    );
    let patches: String = libraries()
        .map(|it| format!("{it}.path = '../{it}-{VERSION}'\n"))
        .collect();
    let manifest = format!(
        "[package]\nname = 'first-{name}'\nedition = '2024'\n{dependencies}[patch.crates-io]\n{patches}"
    );
    let project = dir.join(name);
    fs::create_dir_all(project.join("src")).expect("the test owns the directory");
    for (file, text) in [
        ("Cargo.toml", &*manifest),
        ("src/main.rs", block("rust")),
        ("Cargo.lock", include_str!("../../../Cargo.lock")),
    ] {
        fs::write(project.join(file), text).expect("the test owns the directory");
    }
    run_build(
        build_tool(env!("CARGO"))
            .args(["build", "--target-dir"])
            .arg(builds)
            .current_dir(project),
    );
}
