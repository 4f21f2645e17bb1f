//! Tests which words are options and which are values. The cluster does not run, so exit code 3
//! means that the command line was valid.

use super::*;

/// Runs each command line, which must end with this exit code. Returns their error messages.
fn all_end_with(code: i32, lines: &[&[&str]]) -> Vec<String> {
    let dir = tempdir();
    dead_cluster(dir.path());
    let run = |words: &&[&str]| stderr(dir.path(), &[&["--timeout=300ms"], *words].concat(), code);
    lines.iter().map(run).collect()
}

#[test]
fn an_option_may_stand_behind_any_number_of_values() {
    let message = all_end_with(
        2,
        &[
            &["del", "a", "--context", "nowhere"],
            &["del", "a", "b", "--context=nowhere"],
            &["set", "a", "b", "--context", "nowhere"],
            &["cas", "a", "b", "--context", "nowhere", "c"],
            &["--context", "nowhere", "get", "a"],
        ],
    );
    for message in message {
        assert!(message.contains("there is no context nowhere"), "{message}");
    }
    let dir = tempdir();
    let help = kvctl(dir.path(), &["del", "a", "--help"])
        .assert()
        .success();
    let help = String::from_utf8(help.get_output().stdout.clone()).unwrap();
    assert!(help.contains("Usage: kvctl del"), "{help}");
}

#[test]
fn an_unknown_option_is_refused_and_not_read_as_a_value() {
    let message = all_end_with(
        2,
        &[
            &["set", "a", "--if-absnt"],
            &["set", "a", "--if-absnt=yes"],
            &["set", "--keep", "a"],
            &["del", "a", "-x"],
            &["del", "a", "--contxt", "demo"],
            &["cas", "a", "-b", "c"],
            &["get", "--prefx"],
            &["ls", "--limt=5"],
            &["export", "-f"],
            &["incr", "a", "-b"],
        ],
    );
    assert!(message[0].contains("'--if-absent'"), "{}", message[0]);
    for message in message {
        assert!(message.contains("unexpected argument '-"), "{message}");
    }
    // The value of an option is missing, as with a variable that is not set.
    let message = all_end_with(
        2,
        &[
            &["set", "a", "b", "--if-value", "--prev"],
            &["get", "a", "--default", "--context=prod"],
        ],
    );
    for message in message {
        assert!(message.contains("a value is required for"), "{message}");
    }
}

#[test]
fn numbers_and_texts_stay_values_and_so_does_everything_behind_two_dashes() {
    all_end_with(
        3,
        &[
            &["set", "a", "-1"],
            &["set", "a", "-.5e3"],
            &["set", "a", "-----BEGIN CERTIFICATE-----\nabc\n"],
            &["set", "a", "---"],
            &["set", "a", "- one\n- two"],
            &["set", "a", "--max-size=1 --verbose"],
            &["set", "a", "-x is not an option"],
            &["set", "-5", "b", "--prev"],
            &["set", "a", "--", "--if-absnt"],
            &["set", "a", "b", "--if-value", "-1"],
            &["set", "a", "b", "--if-value=--prev"],
            &["del", "a", "-7", "--", "-x", "--context"],
            &["cas", "a", "-1", "-2"],
            &["incr", "a", "-5"],
            &["get", "a", "--default", "-"],
            &["get", "a", "--default", ""],
            &["get", "+", "--range", "-b", "-o", "json"],
            &["get", "a", "-ojson"],
        ],
    );
}

#[test]
fn names_of_commands_in_other_tools_get_a_suggestion() {
    let dir = tempdir();
    for (words, name) in [
        (["write", "a", "b"], "'set'"),
        (["rm", "a", "b"], "'del'"),
        (["keys", "a", "b"], "'ls'"),
        (["member", "rm", "n1"], "'remove'"),
    ] {
        let message = stderr(dir.path(), &words, 2);
        assert!(message.contains(name), "{message}");
    }
}

#[test]
fn a_time_without_a_unit_is_seconds() {
    all_end_with(
        3,
        &[
            &["get", "a", "--timeout", "1"],
            &["get", "a", "--timeout", "0.5"],
            &["get", "a", "--timeout", "1s"],
        ],
    );
    all_end_with(
        2,
        &[
            &["get", "a", "--timeout", "0"],
            &["get", "a", "--timeout", "-1"],
        ],
    );
    let dir = tempdir();
    dead_cluster(dir.path());
    kvctl(dir.path(), &["get", "a"])
        .env("KVCTL_TIMEOUT", "1")
        .assert()
        .code(3);
}
