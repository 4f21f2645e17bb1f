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
    let below = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    for verb in below.map_while(|line| line.split_whitespace().next()) {
        collect(program, &[words, &[verb]].concat(), examples);
    }
}

#[test]
fn script_has_every_example() {
    let mut examples = BTreeSet::new();
    collect(&binaries().kvctl, &[], &mut examples);
    collect(&binaries().kvd, &[], &mut examples);
    assert!(examples.len() > 80, "{examples:#?}");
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
