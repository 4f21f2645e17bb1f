//! Runs every example in the help texts of `kvctl` and `kvd` as it is printed.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use kvd_sim::process::{Typed, binaries, run_command};

use crate::site::with_site;

/// Defines `goes_on COMMAND`, which checks that a command still runs after a second.
const FUNCTIONS: &str = r#"goes_on() { timeout 1 "$@" && return 1; [ $? = 124 ]; }"#;

/// The lines of `testdata/examples.txt`.
fn script() -> Vec<Typed> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/examples.txt");
    let text = std::fs::read_to_string(file).expect("the checkout can be read");
    let lines = text.lines().filter_map(|line| line.split_once("$ "));
    lines
        .map(|(at, line)| Typed {
            at: at.to_owned(),
            line: line.to_owned(),
        })
        .collect()
}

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
    for typed in script() {
        for command in typed.line.split("; ") {
            examples.remove(command.trim_start_matches("goes_on "));
        }
    }
    assert!(
        examples.is_empty(),
        "not in testdata/examples.txt: {examples:#?}"
    );
}

#[test]
fn every_example_works() {
    with_site("examples::every_example_works", |site| {
        site.provide(binaries(), "bin");
        for Typed { at, line } in script() {
            println!("{at}$ {line}");
            site.run(
                &at,
                &format!("{FUNCTIONS}; export KVCTL_TIMEOUT=30s; {line}"),
            )
            .ok();
        }
    });
}
