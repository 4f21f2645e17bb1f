//! Tests the two command trees, and that asking for help runs nothing.

use super::*;
use crate::cli::examples::EXAMPLES;

fn parsed(root: impl Fn(&[OsString]) -> Command, line: &str) -> Result<Cli, clap::Error> {
    let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
    let matches = matches(&mut root(&words), words, |warning| {
        panic!("{line}: {warning}")
    })?;
    Cli::from_arg_matches(&matches)
}

#[test]
fn small_and_whole_tree_parse_the_examples_alike() {
    for example in EXAMPLES {
        // What follows is for the shell.
        let line = example.split(['<', '>']).next().unwrap();
        let small = parsed(named_commands, line).expect(line);
        let whole = parsed(|_| help::command(), line).expect(line);
        assert_eq!(format!("{small:?}"), format!("{whole:?}"), "{line}");
    }
}

#[test]
fn help_runs_no_command_but_may_be_a_key() {
    let parse = |line: &str| parse(line.split(' ').map(OsString::from), |_| {});
    let error = parse("kvctl help del -- a").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::DisplayHelp);
    let cli = parse("kvctl get help").unwrap();
    assert!(matches!(cli.verb, Verb::Get(args) if args.key == "help"));
}
