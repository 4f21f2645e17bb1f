//! Runs every command of `kvctl` in every format. The manual pages tell which commands exist.

mod any_node;
mod failures;
mod forms;
mod promises;
mod schema;
mod variants;

use std::collections::BTreeSet;

use kvd_tests::{Cluster, Ran, run_command};
use serde_json::Value;

use self::forms::Forms;
use self::schema::Validator;

/// Each command with arguments that it can be run with again and again. `-N` gets a new number each
/// time, and `SECRETS` the directory of `kvctl init`.
const LINES: &[&str] = &[
    "set key value",
    "get key",
    "get key --meta",
    "get k --prefix --count",
    "del key --dry-run",
    "ls",
    "ls --tree",
    "edit key",
    "cas fixed 1 1",
    "incr number",
    "import pairs.tsv",
    "import pairs.tsv --dry-run",
    "apply tree.env --prefix tree-N/",
    "apply tree.env --prefix other/ --dry-run",
    "export",
    "backup save backup-N",
    "backup inspect backup",
    "backup forget-schedule",
    "status",
    "status --node n1",
    "top --count 2 --interval 100ms",
    "health",
    "check ping --count 1",
    "check latency --duration 1ms",
    "timeline",
    "timeline --list",
    "why leader",
    "why slow",
    "leader",
    "leader show",
    "leader transfer n1",
    "member list",
    "member add n9=127.0.0.1:9 --id 00000000000000ff --dry-run",
    "member remove n2 --dry-run",
    "member replace n2 n9=127.0.0.1:9 --id 00000000000000ff --dry-run",
    "member update n2=127.0.0.1:9 --dry-run",
    "node discard-log --dry-run",
    "node discard-log",
    "check scrub",
    "init other-N n1=127.0.0.1:9 --no-context",
    "cert renew",
    "cert issue robot-N",
    "whoami",
    "role add team-N",
    "role grant team k --prefix",
    "role revoke team k --prefix",
    "role list",
    "role show team",
    "role remove team --dry-run",
    "user add ann-N",
    "user grant ann team",
    "user revoke ann team",
    "user password ann --remove",
    "user list",
    "user show ann",
    "user remove ann --dry-run",
    "auth enable --dry-run",
    "auth disable",
    "auth status",
    "auth admins",
    "auth http close",
    "auth http open",
    "cert list",
    "cert inspect SECRETS/ca.pem SECRETS/admin.pem",
    "cert revoke robot --force --dry-run",
    "cert revoke robot --force --yes",
    "cert allow robot --dry-run",
    "cert allow robot --yes",
    "debug debug-N",
    "context list",
    "context show",
    "context use test",
    "context remove test --dry-run",
    "context add lab-N -e 127.0.0.1:9 --ca SECRETS/ca.pem --cert SECRETS/admin.pem --key SECRETS/admin.key",
    "context export test context-N",
    "context import shared --name import-N",
    "man man-N",
    "version",
    "check net",
    "check disk",
    "check data",
    "check perf --duration 100ms",
    "bench --clients 2 --keys 10 --duration 100ms",
    "check linearizable --duration 100ms",
    "watch key --initial --count 1",
    "history key",
    "history key --prefix",
    "undo --prefix key --to 1 --dry-run",
    "undo REVISION",
    "get key --rev REVISION",
    "set key value --lease LEASE",
    "lease grant --ttl 60s",
    "lease keep-alive LEASE --once",
    "lease list",
    "lease show LEASE",
    "lease revoke LEASE",
    "elect boss --show",
    "txn steps",
    "txn steps --explain",
    "txn line --each",
    "compact --max-age 1h",
    "compact --dry-run",
    "compact",
    "lease revoke LEASE --dry-run",
    "lease revoke --without-keys --dry-run",
    "lease revoke --without-keys",
    "lock job -- true",
    "register service here -- true",
    "shell",
    "node reload",
    "node log-level info --for 1m",
    "node stop n2 --dry-run",
    "node drain n2",
    "node drain n2 --undo",
    "member promote n2",
    "cert renew --authority",
    "cert retire --dry-run --force",
    "member add --token n9=127.0.0.1:9 --dry-run",
    "member token SECRETS/n1.kvd",
    "member list --tokens",
    "completions bash",
    "schema",
];

/// Commands without JSON of their own.
const NO_SCHEMA: [&str; 5] = ["completions", "lock", "register", "schema", "shell"];

/// Whether the schema is written, and new fields are added to the files that list them.
fn is_updating() -> bool {
    std::env::var_os("UPDATE").is_some_and(|value| value == "1")
}

fn begins_with(line: &str, command: &str) -> bool {
    format!("{line} ")
        .replace('-', " ")
        .starts_with(&format!("{command} "))
}

/// The commands with a manual page and none below them.
fn commands(cluster: &Cluster) -> BTreeSet<String> {
    cluster.kvctl(&["man", "pages"]).ok();
    let pages = std::fs::read_dir(cluster.home().join("pages")).expect("the pages");
    let names = pages.map(|page| {
        let name = page.expect("a page").file_name();
        let name = name.into_string().expect("a name");
        name.trim_end_matches(".1").replace('-', " ")
    });
    let names: BTreeSet<String> = names.collect();
    let has_more = |name: &String| names.iter().any(|it| it.starts_with(&format!("{name} ")));
    let last = names.iter().filter(|name| !has_more(name));
    last.map(|name| name.trim_start_matches("kvctl ").to_owned())
        .collect()
}

/// Replaces the placeholders of a line, and makes what it needs.
fn complete(cluster: &Cluster, line: &str, number: usize) -> String {
    let secrets = cluster.secrets().display().to_string();
    let line = line.replace("-N", &format!("-{number}"));
    let mut line = line.replace("SECRETS", &secrets);
    if line.contains("LEASE") {
        let lease = cluster.kvctl(&["lease", "grant"]).ok();
        line = line.replace("LEASE", lease.trim());
    }
    if line.starts_with("role revoke") || line.starts_with("user revoke") {
        cluster.kvctl_line(&line.replace("revoke", "grant")).ok();
    }
    if line.contains("REVISION") {
        let written = cluster.kvctl(&["-ojson", "set", "key", "value"]).ok();
        let written: Value = serde_json::from_str(&written).expect("an object");
        line = line.replace("REVISION", &written["revision"].to_string());
    }
    line
}

fn run(cluster: &Cluster, line: &str, format: &str, number: usize) -> Ran {
    let line = complete(cluster, line, number);
    let mut command = cluster.kvctl_command(&["-o", format]);
    command.args(line.split(' ')).env("EDITOR", "true");
    run_command(command, if line == "shell" { b"version" } else { b"" })
}

/// An object with the version of the format.
fn check_object(text: &str, line: &str) {
    let value: Value =
        serde_json::from_str(text).unwrap_or_else(|why| panic!("{line}: {why}: {text}"));
    assert_eq!(value["v"], 1, "{line}: {text}");
}

fn check_output(line: &str, format: &str, text: &str) {
    match format {
        // These print a script, or what their own command prints.
        _ if line.starts_with("completions") => assert!(text.contains("complete -o"), "{text}"),
        _ if line == "schema" => assert!(text.contains("\"$defs\""), "{text}"),
        _ if line.starts_with("lock") || line.starts_with("register") => assert_eq!(text, ""),
        "json" if line.starts_with("top") || line.starts_with("watch") => {
            text.lines().for_each(|it| check_object(it, line))
        }
        "json" => check_object(text, line),
        // What `export` prints can be imported.
        "jsonl" if line == "export" => assert!(text.starts_with("{\"key\":"), "{text}"),
        "jsonl" => text.lines().for_each(|it| check_object(it, line)),
        "fields" => {
            for field in text.lines() {
                assert_eq!(field.matches('\t').count(), 1, "{line}: {field:?}");
            }
        }
        _ => {
            let is_odd = |letter: char| letter.is_control() && letter != '\t' && letter != '\n';
            assert!(!text.contains(is_odd), "{line}: {text:?}");
        }
    }
}

/// Checks that each command has a line, and makes the keys and files that the lines use.
fn prepare(cluster: &Cluster) {
    let known = |command: &String| LINES.iter().any(|line| begins_with(line, command));
    let commands = commands(cluster);
    assert!(commands.len() > 35, "{commands:?}");
    let missing: Vec<&String> = commands.iter().filter(|it| !known(it)).collect();
    assert!(missing.is_empty(), "lines for {missing:?} are missing here");

    std::fs::write(cluster.home().join("tree.env"), "a=1\n").expect("a file");
    std::fs::write(cluster.home().join("pairs.tsv"), "a\t1\nb/c\t2\n").expect("a file");
    std::fs::write(cluster.home().join("line"), "put a 1\n").expect("a file");
    std::fs::write(cluster.home().join("steps"), "put a 1\nget a\n").expect("a file");
    cluster.kvctl(&["set", "fixed", "1"]).ok();
    for line in [
        "user add ann",
        "role add team",
        "role grant team a --range b",
    ] {
        cluster.kvctl_line(line).ok();
    }
    let lease = cluster.kvctl_line("lease grant --ttl 1h").ok();
    let lease: u64 = lease.trim().parse().expect("an id");
    cluster
        .kvctl_line(&format!("set boss/{lease:x} n7 --lease {lease}"))
        .ok();
    cluster.kvctl(&["backup", "save", "backup"]).ok();
    cluster.kvctl(&["context", "export", "test", "shared"]).ok();
}

/// Runs every line in these formats. `take` gets the line, the format and the output.
fn run_all(cluster: &Cluster, formats: &[&str], mut take: impl FnMut(&str, &str, &str)) {
    prepare(cluster);
    let mut number = 0;
    for line in LINES {
        if *line == "member list --tokens" {
            cluster.kvctl_line("member add --token n9=127.0.0.1:9").ok();
        }
        for &format in formats {
            number += 1;
            let ran = run(cluster, line, format, number);
            // A busy machine can fail a check.
            let ran = if line.starts_with("check") && ran.code == 1 {
                ran
            } else {
                ran.expect_code(0)
            };
            check_output(line, format, &ran.text());
            take(line, format, &ran.text());
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_command_has_every_format_for_people() {
    run_all(
        &Cluster::start(),
        &["auto", "table", "plain", "raw"],
        |_, _, _| {},
    );
}

#[test]
#[ignore = "slow"]
fn every_command_has_every_format_for_programs() {
    let cluster = Cluster::start();
    let mut validator = Validator::new();
    let mut forms = Forms::default();
    let mut take = |line: &str, format: &str, text: &str| {
        if format == "fields" || NO_SCHEMA.iter().any(|it| begins_with(line, it)) {
            return;
        }
        let objects = validator.check(line, format, text);
        let command = validator.command(line);
        let all = LINES.iter().chain(variants::LINES);
        let has_forms = all
            .filter(|it| begins_with(it, &command.replace('-', " ")))
            .count()
            > 1;
        // The fields of an event depend on what happened.
        if format == "json" && has_forms && line != "timeline --follow" {
            objects.iter().for_each(|object| forms.add(line, object));
        }
    };
    run_all(&cluster, &["json", "jsonl", "fields"], &mut take);
    variants::run_all(&cluster, &mut take);
    validator.check_all_forms_were_printed();
    forms.check("forms.txt");
}
