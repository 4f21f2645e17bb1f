//! Checks that every example in the help texts of `kvctl` and `kvd` is in the script that the system
//! tier runs.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use kvd_tests::{binaries, commands_of_examples, run_command};

/// Collects the examples of a command and of all below it.
fn collect(program: &Path, words: &[&str], examples: &mut BTreeSet<String>) {
    let mut command = Command::new(program);
    command.args(words).arg("--help").env("COLUMNS", "1000");
    let help = run_command(command, b"").ok();
    for line in help.lines() {
        let last = line
            .rsplit(": ")
            .next()
            .filter(|_| !line.starts_with("Usage:"));
        let example = last.and_then(|last| last.trim().split("  ").next());
        let example = example.filter(|it| it.starts_with("kvctl ") || it.starts_with("kvd "));
        examples.extend(example.map(str::to_owned));
    }
    for verb in commands_in(&help, words.is_empty()) {
        collect(program, &[words, &[verb]].concat(), examples);
    }
}

/// The commands that a help text lists: under `Commands:`, or in the groups before the options.
fn commands_in(help: &str, has_groups: bool) -> Vec<&str> {
    let is_options = |part: &str| part.starts_with("Global options") || part.starts_with("Options");
    let lists = help.split("\n\n").take_while(|part| !is_options(part));
    let lists = lists.filter(|part| has_groups || part.starts_with("Commands:"));
    let lines = lists.flat_map(|part| part.lines().skip(1));
    let names = lines.filter_map(|line| line.strip_prefix("  ")?.split([' ', ',']).next());
    // The second line of a description gives an empty name.
    names.filter(|name| !["", "help"].contains(name)).collect()
}

#[test]
fn script_has_every_example() {
    let mut examples = BTreeSet::new();
    collect(&binaries().kvctl, &[], &mut examples);
    collect(&binaries().kvd, &[], &mut examples);
    assert!(examples.len() > 100, "{examples:#?}");
    for typed in commands_of_examples() {
        for command in typed.line.split("; ") {
            examples.remove(command.trim_start_matches("goes_on "));
        }
    }
    assert!(
        examples.is_empty(),
        "not in testdata/examples.txt: {examples:#?}"
    );
}
