//! `kvd help`, and commands that belong to `kvctl`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use kvd_tests::{Ran, binaries, run_command, scratch_root};

fn run(program: &Path, words: &[&str]) -> Ran {
    let mut command = Command::new(program);
    command.args(words).env_remove("COLUMNS");
    run_command(command, b"")
}

fn kvd(words: &[&str]) -> Ran {
    run(&binaries().kvd, words)
}

#[test]
fn the_help_fits_a_screen_and_begins_with_the_demo() {
    let help = kvd(&["-h"]).ok();
    assert!(help.lines().count() <= 40, "{help}");
    assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    assert!(help.contains("\nTry it:\n  demo "), "{help}");
    assert!(help.contains("\n  kvctl init prod "), "{help}");
    assert_eq!(kvd(&["help"]).ok(), help);
}

#[test]
fn help_takes_the_words_of_a_command() {
    let help = kvd(&["help", "wal", "dump"]).ok();
    assert_eq!(help, kvd(&["wal", "dump", "--help"]).ok());
    assert!(help.contains("Examples:\n  kvd wal dump "), "{help}");
    let error = kvd(&["help", "wal", "fly"]).expect_code(2).stderr;
    assert!(error.contains("kvd wal has no command \"fly\""), "{error}");
}

#[test]
fn global_options_stand_once_and_work_everywhere() {
    assert!(kvd(&["--help"]).ok().contains("--log-format"));
    assert!(
        !kvd(&["wal", "dump", "--help"])
            .ok()
            .contains("--log-format")
    );
    for place in 0..=3 {
        let mut words = vec!["wal", "dump", "no-such-directory"];
        words.insert(place, "--log-format=json");
        let log = kvd(&words).expect_code(76).stderr;
        assert!(log.starts_with('{'), "{words:?}: {log}");
    }
}

/// The commands of a program, from the names of its manual pages.
fn commands_of(program: &Path) -> BTreeSet<String> {
    let dir = tempfile::tempdir_in(scratch_root()).expect("a directory");
    run(program, &["man", &dir.path().display().to_string()]).ok();
    let pages = std::fs::read_dir(dir.path()).expect("it was written");
    let names = pages.map(|page| page.expect("a page").file_name().display().to_string());
    let command = |name: String| Some(name.split(['-', '.']).nth(1)?.to_owned());
    let commands = names.filter_map(command);
    commands.filter(|it| it.parse::<u8>().is_err()).collect()
}

#[test]
fn every_command_of_kvctl_points_there() {
    let mut foreign = &commands_of(&binaries().kvctl) - &commands_of(&binaries().kvd);
    assert!(foreign.contains("status"), "{foreign:?}");
    foreign.extend(["put", "set"].map(str::to_owned));
    for word in foreign {
        let error = kvd(&[&word, "color"]).expect_code(2).stderr;
        assert!(error.contains(&format!("help: kvctl {word} ")), "{error}");
    }
    let error = kvd(&["help", "get"]).expect_code(2).stderr;
    assert!(error.contains("help: kvctl get "), "{error}");
    let error = kvd(&["jion"]).expect_code(2).stderr;
    assert!(error.contains("'join'"), "{error}");
}
