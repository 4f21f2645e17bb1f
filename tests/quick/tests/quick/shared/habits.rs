//! Tests that `kvctl` follows the usual conventions of command-line tools.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use super::cluster;
use kvd_tests::pseudoterminal;

/// `del` accepts options after the keys, and prints from which cluster it deletes.
#[test]
fn del_removes_keys_in_the_named_cluster_only() {
    let cluster = cluster();
    cluster.kvctl(&["set", "habit-victim", "v"]).ok();
    cluster
        .kvctl(&["del", "habit-victim", "--context", "nowhere"])
        .expect_code(2);
    assert_eq!(cluster.kvctl(&["get", "habit-victim"]).ok(), "v");
    let ran = cluster.kvctl(&["del", "habit-victim", "--context", "test"]);
    assert!(ran.stderr.contains("cluster test"), "{}", ran.stderr);
    assert_eq!(ran.ok(), "1\n");
}

/// `del --prefix` deletes all keys with the prefix at once; `--dry-run` prints their number and the
/// cluster.
#[test]
fn del_with_a_prefix_removes_what_the_dry_run_counted() {
    let cluster = cluster();
    for key in [
        "habit-del/1",
        "habit-del/2",
        "habit-del/sub/3",
        "habit-delta",
    ] {
        cluster.kvctl(&["set", key, "v"]).ok();
    }
    let del = ["del", "--prefix", "habit-del/", "habit-del/sub/"];
    let dry = cluster.kvctl(&[&del[..], &["--dry-run"]].concat());
    assert!(
        dry.stderr.contains("cluster test: would remove 3 keys"),
        "{}",
        dry.stderr
    );
    assert_eq!(dry.ok(), "3\n");
    assert_eq!(
        cluster
            .kvctl(&["get", "habit-del", "--prefix", "--count"])
            .ok(),
        "4\n"
    );
    let removed = cluster
        .kvctl(&[&del[..], &["--yes", "-o", "json"]].concat())
        .json();
    assert_eq!(
        (&removed["deleted"], &removed["cluster"]),
        (&3.into(), &"test".into())
    );
    assert_eq!(cluster.kvctl(&["ls", "habit-del"]).ok(), "habit-delta\n");
    // An unset variable would otherwise delete every key.
    cluster.kvctl(&["del", "--prefix", ""]).expect_code(2);
}

#[test]
fn del_with_a_prefix_asks_on_a_terminal_and_names_the_cluster() {
    let cluster = cluster();
    cluster.kvctl(&["set", "habit-ask/1", "v"]).ok();
    for (typed, code) in [("n", 1), ("y", 0)] {
        let (terminal, mut window) = pseudoterminal();
        writeln!(window, "{typed}").expect("the terminal takes it");
        let mut command = cluster.kvctl_command(&["del", "--prefix", "habit-ask/"]);
        let ended = command.stdin(terminal).output().expect("kvctl runs");
        let message = String::from_utf8_lossy(&ended.stderr);
        assert!(
            message.contains("Remove 1 key from cluster test? [y/N]"),
            "{message}"
        );
        assert_eq!(ended.status.code(), Some(code), "{message}");
        cluster.kvctl(&["get", "habit-ask/1"]).expect_code(1 - code);
    }
}

/// `kvctl export | head -1` prints no error, but its exit code shows that the export is incomplete.
#[test]
fn an_export_whose_reader_leaves_ends_without_a_message_with_141() {
    let cluster = cluster();
    let value = "x".repeat(500_000);
    for key in ["habit-large/a", "habit-large/b", "habit-large/c"] {
        cluster
            .kvctl_with(&["set", key, "-"], value.as_bytes())
            .ok();
    }
    let mut export = cluster
        .kvctl_command(&["export", "habit-large/"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("kvctl starts");
    let mut reader = BufReader::new(export.stdout.take().expect("piped"));
    reader.read_line(&mut String::new()).expect("a line");
    drop(reader);
    let ended = export.wait_with_output().expect("kvctl ends");
    assert_eq!(String::from_utf8_lossy(&ended.stderr), "");
    assert_eq!(ended.status.code(), Some(141));
}

/// The same for every command that prints something.
#[test]
fn commands_whose_output_is_closed_end_without_a_message_with_141() {
    let cluster = cluster();
    cluster.kvctl(&["set", "habit-closed", "v"]).ok();
    for words in [
        &["export"][..],
        &["export", "-o", "json"],
        &["ls"],
        &["ls", "-o", "json"],
        &["get", "habit-closed"],
        &["get", "", "--prefix"],
        &["get", "habit-", "--range", "habit-z", "--meta"],
        &["status"],
        &["health"],
        &["leader"],
        &["member", "list"],
        &["context", "list"],
        &["context", "show"],
        &["check", "scrub"],
        &["completions", "bash"],
        &["version"],
    ] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = cluster.kvctl_command(words);
        command.stdout(writer).stdin(Stdio::null());
        let ended = command.output().expect("kvctl starts");
        assert_eq!(String::from_utf8_lossy(&ended.stderr), "", "{words:?}");
        assert_eq!(ended.status.code(), Some(141), "{words:?}");
    }
}

/// A closed standard error does not change the result of a command.
#[test]
fn a_command_whose_messages_cannot_be_written_does_its_work() {
    let cluster = cluster();
    cluster.kvctl(&["set", "habit-silent", "v"]).ok();
    let run = |words: &[&str]| {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = cluster.kvctl_command(words);
        let ended = command.stderr(writer).stdin(Stdio::null()).status();
        ended.expect("kvctl starts").code()
    };
    assert_eq!(run(&["-v", "del", "habit-silent"]), Some(0));
    assert_eq!(run(&["get", "habit-silent"]), Some(1));
}

/// The text field is exact even for tools that read JSON numbers as floating point.
#[test]
fn a_counter_in_json_is_also_there_as_text() {
    let cluster = cluster();
    cluster
        .kvctl(&["set", "habit-count", "9007199254740992"])
        .ok();
    let json = cluster.kvctl(&["incr", "habit-count", "-o", "json"]).json();
    assert_eq!(json["value"], 9_007_199_254_740_993_u64);
    assert_eq!(json["text"], "9007199254740993");
}

#[test]
fn quiet_writes_print_results_only() {
    let cluster = cluster();
    assert_eq!(cluster.kvctl(&["-q", "set", "habit-quiet", "1"]).ok(), "");
    assert_eq!(
        cluster.kvctl(&["-q", "cas", "habit-quiet", "1", "2"]).ok(),
        ""
    );
    assert_eq!(
        cluster
            .kvctl(&["-q", "set", "habit-quiet", "3", "--prev"])
            .ok(),
        "previous\t2\n"
    );
    assert_eq!(cluster.kvctl(&["-q", "incr", "habit-quiet"]).ok(), "4\n");
    let json = cluster.kvctl(&["-q", "set", "habit-quiet", "1", "-o", "json"]);
    assert_eq!(json.json()["ok"], true);
    let ran = cluster.kvctl(&["-q", "del", "habit-quiet"]);
    assert_eq!((ran.stderr.as_str(), ran.text().as_str()), ("", "1\n"));
}

/// A key must not be able to clear the screen or to change how others are shown. The printed form
/// can still be read back.
#[test]
fn control_characters_in_keys_are_printed_as_escapes() {
    let cluster = cluster();
    let key = "habit-esc/\u{1b}[2J\u{9b}2J\r";
    cluster.kvctl(&["set", key, "v"]).ok();
    for words in [
        &["ls", "habit-esc/"][..],
        &["ls", "habit-esc/", "-o", "plain"],
        &["ls", "habit-esc/", "-o", "json"],
        &["get", "habit-esc/", "--prefix"],
        &["export", "habit-esc/"],
        &["export", "habit-esc/", "--format", "jsonl"],
    ] {
        let text = cluster.kvctl(words).ok();
        let raw = text
            .chars()
            .find(|c| c.is_control() && !"\t\n".contains(*c));
        assert_eq!(raw, None, "{words:?}: {text:?}");
    }
    let exported = cluster.kvctl(&["export", "habit-esc/"]).ok();
    cluster.kvctl(&["del", key]).ok();
    cluster
        .kvctl_with(&["import", "-"], exported.as_bytes())
        .ok();
    assert_eq!(cluster.kvctl(&["get", key]).ok(), "v");
}

/// The value is larger than any request. No node would read it, so `kvctl` refuses it without
/// sending it.
#[test]
fn a_value_above_the_largest_request_is_refused_at_once() {
    let cluster = cluster();
    for bytes in [(4 << 20) - 10, 5 << 20] {
        // The test gives up long before this timeout.
        let words = ["set", "habit-huge", "-", "--timeout", "1h"];
        let ran = cluster.kvctl_with(&words, &vec![b'x'; bytes]);
        ran.expect_code(7);
    }
    cluster.kvctl(&["get", "habit-huge"]).expect_code(1);
}
