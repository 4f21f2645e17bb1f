//! Adds a command of the next version to a copy of the last commit, one edit after the other. That
//! compiles the crates again, so it is a long form.

use std::fs;

use kvd_mutate::Mutant;
use kvd_tests::{build_tool, run_build, scratch_root};
use test_tier::{need_long, need_success, skip};

const PATCH: &str = include_str!("../../testdata/next-command.patch");

/// What the compiler asks for after each of the first edits.
const MISSING: [&str; 5] = [
    "`&command::Command::Next` not covered",
    "no associated item named `NEXT`",
    "`command::Command::Next` not covered",
    "named `Next` found for enum `Instruction`",
    "::Instruction::Next` not covered",
];

#[test]
fn compiler_names_each_place_of_a_new_command_and_older_members_are_spared() {
    let has_commit = || need_success(build_tool("git").args(["rev-parse", "HEAD"]));
    if let Err(missing) = need_long().and_then(|()| has_commit()) {
        return skip(&missing);
    }
    let copy = tempfile::tempdir().expect("a directory for a test");
    run_build(build_tool("git").args(["clone", "."]).arg(copy.path()));
    let cargo = |arguments: &str| {
        let mut cargo = build_tool(env!("CARGO"));
        cargo.env("CARGO_TARGET_DIR", scratch_root().join("next-command"));
        cargo.args(arguments.split(' ')).current_dir(&copy);
        cargo
    };
    let patch = Mutant::parse("next-command", PATCH).unwrap();
    for (step, edit) in patch.edits.iter().enumerate() {
        let file = copy.path().join(&edit.file);
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, edit.apply(&text).unwrap()).unwrap();
        if let Some(missing) = MISSING.get(step) {
            let output = cargo("check -p kvd-store").output().unwrap();
            let errors = String::from_utf8_lossy(&output.stderr);
            assert!(errors.contains(missing), "after edit {step}: {errors}");
        }
    }
    let printed = run_build(&mut cargo(&patch.suites[0]));
    for passed in [
        "next_command_is_refused_until_every_member_knows_it ... ok",
        "snapshot_has_the_version_of_its_parts_and_not_that_of_the_program ... ok",
    ] {
        assert!(printed.contains(passed), "{printed}");
    }
}
