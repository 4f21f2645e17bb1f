//! Checks the parts of the long tier, and what `.ci/long` records.

use std::fs;
use std::process::Command;

use kvd_mutate::Part;
use kvd_tests::{Ran, build_tool, run_build, run_command, scratch_root};
use tempfile::TempDir;
use test_tier::{need_programs, skip};

use crate::mutants::mutants;
use crate::root;

fn list() -> String {
    run_build(build_tool(root().join(".ci/long")).arg("list"))
}

#[test]
fn every_mutant_is_in_one_part() {
    if let Err(missing) = need_programs(&["git"]) {
        return skip(&missing);
    }
    let (list, all) = (list(), mutants());
    let mut found = Vec::new();
    for (_, part) in list.lines().filter_map(|it| it.split_once("--part ")) {
        let selected = part.parse::<Part>().unwrap().select(all.clone());
        assert!(!selected.is_empty(), "{part} is empty");
        found.extend(selected.into_iter().map(|mutant| mutant.name));
    }
    found.sort();
    assert_eq!(found, all.into_iter().map(|it| it.name).collect::<Vec<_>>());
}

/// The package `top` depends on `base`, and that on a library. `other` lies in the folder of `top`.
const LOCK: &str = r#"version = 4

[[package]]
name = "base"
dependencies = [
 "library 1.0.0",
]

[[package]]
name = "library"
checksum = "first"

[[package]]
name = "other"
version = "0.1.0"

[[package]]
name = "top"
dependencies = [
 "base",
]
"#;

/// A repository with the real script, and with parts that end at once.
struct Repository(TempDir);

impl Repository {
    fn with_parts(parts: &str) -> Option<Repository> {
        need_programs(&["git", "flock", "pkill", "setsid"])
            .inspect_err(skip)
            .ok()?;
        let made = Repository(TempDir::new_in(scratch_root()).expect("a directory for a test"));
        let parts = format!("uses top; {parts}");
        for (file, text) in [("parts", parts.as_str()), ("Cargo.lock", LOCK)] {
            fs::write(made.0.path().join(file), text).expect("the test owns the directory");
        }
        // The real `pgrep` would find the cargo that runs this test.
        made.run(
            r#"git init -q; mkdir .ci bin; mv parts .ci/long-parts; cp "$ROOT/.ci/long" .ci
            for dir in base top top/other; do mkdir -p $dir/src; echo "name = \"${dir#*/}\"" >$dir/Cargo.toml; done
            touch .ci/long-results.md top/src/code; echo /target >.gitignore; ln -s /bin/false bin/pgrep
            git config user.name test; git config user.email test@localhost
            git add .; git commit -qm first"#,
        )
        .ok();
        Some(made)
    }

    fn run(&self, script: &str) -> Ran {
        let mut shell = Command::new("sh");
        let path = std::env::var("PATH").expect("a path");
        shell.args(["-ec", script]).current_dir(&self.0).env_clear();
        shell.env("PATH", format!("bin:{path}")).env("ROOT", root());
        run_command(shell, b"")
    }

    fn objections(&self) -> String {
        self.run(".ci/long check").expect_code(1).text()
    }
}

#[test]
fn next_takes_each_part_in_turn_and_only_a_proof_passes() {
    let parts = "part a true; part b false; part c echo skipped: x; part d echo cargo test";
    let Some(repository) = Repository::with_parts(parts) else {
        return;
    };
    for code in [0, 1, 1, 1, 0] {
        repository.run(".ci/long next").expect_code(code);
    }
    assert_eq!(
        repository.objections(),
        "b: failed\nc: skipped\nd: no tests\n"
    );
}

#[test]
fn result_holds_for_the_committed_product() {
    let Some(repository) = Repository::with_parts("part a test ! -s top/src/code") else {
        return;
    };
    assert_eq!(repository.objections(), "a: never run\n");
    repository
        .run(".ci/long a; git commit -qam result; .ci/long check")
        .ok();
    repository
        .run("echo bug >top/src/code; .ci/long a; git commit -qam bug")
        .ok();
    assert!(repository.objections().contains("has changed"));
    repository.run(".ci/long a").expect_code(1);
}

#[test]
fn part_runs_beside_no_build() {
    let Some(repository) = Repository::with_parts("part a true") else {
        return;
    };
    repository
        .run("mkdir target; flock target/ci.lock .ci/long a")
        .expect_code(1);
    repository
        .run("ln -sf /bin/echo bin/pgrep; .ci/long a")
        .expect_code(1);
    assert_eq!(repository.objections(), "a: never run\n");
}

#[test]
fn result_outlasts_an_amend_but_no_new_file_or_command() {
    let Some(repository) = Repository::with_parts("uses deploy/; part a true") else {
        return;
    };
    for change in [
        "mkdir deploy; touch deploy/unit",
        "echo ' more' >>.ci/long-parts",
    ] {
        repository
            .run(".ci/long next; git commit -qa --amend -m other")
            .ok();
        repository
            .run("rm -rf target; git clone -q --no-local . target; target/.ci/long check")
            .ok();
        repository
            .run(&format!("{change}; git add .; git commit -qm change"))
            .ok();
        assert!(repository.objections().contains("has changed"), "{change}");
    }
}

#[test]
fn run_from_a_hook_of_git_leaves_the_branch_alone() {
    let Some(repository) = Repository::with_parts("part a true") else {
        return;
    };
    let before = repository.run("git branch").ok();
    repository.run("GIT_DIR=$PWD/.git .ci/long a").ok();
    assert_eq!(repository.run("git branch").ok(), before);
}

#[test]
fn second_run_of_a_commit_gets_clean_files() {
    let parts = "part a 'test ! -s top/src/code && echo left >top/src/code'";
    let Some(repository) = Repository::with_parts(parts) else {
        return;
    };
    repository.run(".ci/long a; .ci/long a").ok();
}

#[test]
fn result_holds_while_the_used_packages_are_unchanged() {
    let parts = "part top true; uses base; part base true; uses other; part other true";
    let Some(repository) = Repository::with_parts(parts) else {
        return;
    };
    for setting in [
        "grep.column true",
        "grep.lineNumber true",
        "grep.patternType fixed",
        "color.ui always",
    ] {
        repository.run(&format!("git config {setting}")).ok();
    }
    for (change, outdated) in [
        ("touch Cargo.toml", "top base other"),
        ("touch top/other/src/lib.rs", "other"),
        ("touch top/build.rs", "top"),
        ("touch base/src/lib.rs", "top base"),
        ("sed -i s/first/second/ Cargo.lock", "top base"),
        ("sed -i s/0.1.0/0.2.0/ Cargo.lock", "other"),
        ("touch top/README.md top/src/tests.rs", ""),
    ] {
        repository
            .run(&format!("{change}; git add .; git commit -qm change"))
            .ok();
        let found = repository.run(".ci/long check | cut -d: -f1 | xargs").ok();
        assert_eq!(found.trim_end(), outdated, "{change}");
        repository
            .run(&format!(
                "for part in {outdated}; do .ci/long next; done; .ci/long check"
            ))
            .ok();
    }
}

#[test]
fn release_needs_no_mutants() {
    let Some(repository) = Repository::with_parts("part mutants-a false; part b true") else {
        return;
    };
    repository.run(".ci/long next; .ci/long check").ok();
    repository.run(".ci/long next").expect_code(1);
    repository.run(".ci/long check").ok();
}

#[test]
fn part_that_uses_an_unknown_package_is_refused() {
    let Some(repository) = Repository::with_parts("uses renamed; part a true") else {
        return;
    };
    for command in [".ci/long a", ".ci/long check"] {
        let ran = repository.run(command).expect_code(1);
        assert!(ran.stderr.contains("no package renamed"), "{ran:?}");
    }
}
