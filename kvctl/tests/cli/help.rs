//! Tests the help: its size, its topics, and what it leaves out.

use super::*;

/// The output on a terminal of 80 columns.
fn printed(line: &str) -> String {
    let dir = tempdir();
    let words: Vec<&str> = line.split(' ').collect();
    let assert = kvctl(dir.path(), &words).env("COLUMNS", "80").assert();
    String::from_utf8(assert.success().get_output().stdout.clone()).unwrap()
}

#[test]
fn short_help_fits_a_screen_and_begins_with_the_everyday_commands() {
    let help = printed("-h");
    assert!(help.lines().count() <= 40, "{help}");
    assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    let commands = help.lines().filter_map(|line| line.strip_prefix("  "));
    let first: Vec<&str> = commands
        .take(4)
        .filter_map(|it| it.split("  ").next())
        .collect();
    assert_eq!(first, ["set, put", "get", "del", "ls"]);
    assert!(
        help.contains("\nKeys:\n") && help.contains("\nAdministration:\n"),
        "{help}"
    );
}

#[test]
fn help_is_a_command() {
    for (line, same) in [
        ("help", "-h"),
        ("help help", "-h"),
        ("help put", "set --help"),
        ("-o json help member add", "member add --help"),
        ("member help", "member --help"),
        ("member help add", "member add --help"),
    ] {
        assert_eq!(printed(line), printed(same), "{line}");
    }
    let message = stderr(tempdir().path(), &["help", "frobnicate"], 2);
    assert!(message.contains("'frobnicate'"), "{message}");
}

#[test]
fn global_options_and_exit_codes_stand_once() {
    let set = printed("set --help");
    assert!(
        !set.contains("--endpoints") && set.contains("kvctl help options"),
        "{set}"
    );
    assert!(set.contains("Examples:\n  kvctl set color red\n"), "{set}");
    let options = printed("help options");
    assert!(
        options.contains("--endpoints") && options.contains("KVCTL_TIMEOUT"),
        "{options}"
    );
    let codes = printed("help exit-codes");
    assert!(codes.contains("5    outcome unknown"), "{codes}");
    let all = printed("--help");
    assert!(all.contains(&options) && all.contains(&codes), "{all}");
}

#[test]
fn help_leaves_out_the_rare_formats() {
    let all = printed("--help");
    assert!(!all.contains("jsonl"), "{all}");
}

#[test]
fn likely_guesses_are_refused_with_advice_and_write_nothing() {
    for (line, advice) in [
        ("snapshot save b", "'backup'"),
        ("cluster init prod n1=127.0.0.1:9", "'init'"),
        ("ping", "'check'"),
        ("latency", "'check'"),
        ("scrub n1", "'check'"),
        ("events --follow", "'timeline'"),
        ("log discard", "'node'"),
        ("token create n4=127.0.0.1:9", "'member'"),
        ("token list", "'member'"),
        ("token revoke n4", "'member'"),
        ("debug bundle", "no subcommands"),
        ("debug bundle b", "unexpected argument 'b'"),
        ("debug help", "no subcommands"),
        ("status --watch", "unexpected argument '--watch'"),
        ("status -w", "unexpected argument '-w'"),
    ] {
        let dir = tempdir();
        let words: Vec<&str> = line.split(' ').collect();
        let message = stderr(dir.path(), &words, 2);
        assert!(message.contains(advice), "{line}: {message}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "{line}");
    }
}

#[test]
fn help_of_txn_shows_the_form() {
    for line in ["txn -h", "txn --help"] {
        let help = printed(line);
        assert!(help.contains("\n  if value KEY = VALUE"), "{help}");
        assert!(help.contains("\n  else\n  get stock/1\n"), "{help}");
    }
}

#[test]
fn commands_of_kvd_point_there() {
    for word in ["demo", "run", "join"] {
        let message = stderr(tempdir().path(), &[word], 2);
        let is_referred = message.contains(&format!("kvd help {word}"));
        assert!(is_referred && !message.contains("'del'"), "{message}");
    }
}

#[test]
fn restore_points_to_kvd() {
    for words in [&["restore", "x"][..], &["backup", "restore"]] {
        let message = stderr(tempdir().path(), words, 2);
        assert!(
            message.contains("kvd restore") && !message.contains("history"),
            "{message}"
        );
    }
}

#[test]
fn options_that_exclude_each_other_are_refused() {
    for line in [
        "set a b --ttl 5s --lease 7",
        "timeline --list --svg a.svg",
        "timeline --follow --svg a.svg",
        "timeline --follow --data-dir n1",
        "member add n4=127.0.0.1:9 --token --bundle n4.kvd",
        "member add n4=127.0.0.1:9 --ttl 1h --bundle n4.kvd",
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let message = stderr(tempdir().path(), &words, 2);
        assert!(message.contains("cannot be used with"), "{line}: {message}");
    }
}
