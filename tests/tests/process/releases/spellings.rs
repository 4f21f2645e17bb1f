//! Runs the merged commands under their older and their present spelling.

use std::process::Command;

use kvd_tests::{Cluster, Terminal, binaries, free_port, run_command};

/// An older spelling, and the present one. `FILE` gets a new name in each run.
const MERGED: [(&str, &str); 14] = [
    ("set a 1", "put a 1"),
    ("snapshot save FILE", "backup save FILE"),
    ("snapshot inspect backup", "backup inspect backup"),
    ("ping n1 --count 1", "check ping n1 --count 1"),
    ("latency --duration 1ms", "check latency --duration 1ms"),
    ("scrub n1", "check scrub n1"),
    ("log discard n1 --dry-run", "node discard-log n1 --dry-run"),
    ("debug bundle FILE", "debug FILE"),
    (
        "cluster init x n1=127.0.0.1:9 --dir FILE --no-context",
        "init x n1=127.0.0.1:9 --dir FILE --no-context",
    ),
    (
        "token create n8=127.0.0.1:8 --dry-run",
        "member add n8=127.0.0.1:8 --token --dry-run",
    ),
    (
        "token create n8=127.0.0.1:8 --replace n1 --dry-run",
        "member replace n1 n8=127.0.0.1:8 --token --dry-run",
    ),
    ("token create --bundle n9.kvd", "member token n9.kvd"),
    ("token list", "member list --tokens"),
    ("token revoke n9 --dry-run", "member remove n9 --dry-run"),
];

/// The names of the fields that a command prints.
fn fields(cluster: &Cluster, line: &str) -> Vec<String> {
    let text = cluster.kvctl_line(&format!("-o fields {line}")).ok();
    let names = text.lines().filter_map(|line| line.split('\t').next());
    names.map(str::to_owned).collect()
}

#[test]
fn both_spellings_print_the_same_fields() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set a 0").ok();
    cluster.kvctl_line("backup save backup").ok();
    // Without --bundle, this writes n9.kvd.
    cluster.kvctl_line("member add n9=127.0.0.1:9").ok();
    for (at, (older, present)) in MERGED.into_iter().enumerate() {
        let before = fields(&cluster, &older.replace("FILE", &format!("older-{at}")));
        let after = fields(&cluster, &present.replace("FILE", &format!("present-{at}")));
        assert!(before.len() > 1, "{older}: {before:?}");
        assert_eq!(before, after, "{older}");
    }
}

#[test]
fn both_spellings_list_and_follow() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set a 1").ok();
    let older = cluster.kvctl_line("events").ok();
    let first = older.lines().next().expect("an event");
    let last_field = first.rsplit('\t').next().expect("a field");
    let present = cluster.kvctl_line("timeline --list").ok();
    let has_event = |line: &str| line.ends_with(&format!("\t{last_field}"));
    assert!(present.lines().any(has_event), "{older}\n{present}");
    for (line, shown) in [
        ("events --follow", "n1"),
        ("timeline --follow", "n1"),
        ("status --watch", "leader"),
        ("top", "leader"),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let mut terminal = Terminal::start(&cluster.kvctl_command(&words), 120, 40);
        terminal.wait_for(&[shown]);
        terminal.press("\x03");
        assert_eq!(terminal.end().0, 0, "{line}");
    }
}

#[test]
fn member_add_prints_a_token_and_keeps_it_off_the_command_line() {
    let cluster = Cluster::builder().nodes(1).build();
    let two = cluster.kvctl_line("member add n2=127.0.0.1:8 n3=127.0.0.1:9 --token");
    assert!(two.expect_code(2).stderr.contains("one node at a time"));
    let line = format!("member add n2=127.0.0.1:{} --token --ttl 2h", free_port());
    let added = cluster.kvctl_line(&line);
    assert!(added.stderr.contains("kvd join --token - "), "{added:?}");
    assert!(!cluster.home().join("n2.kvd").exists());
    let join = cluster.kvd_command(&["join", "--token", "-", "--dir", "n2"]);
    run_command(join, added.ok().as_bytes()).ok();
    let listed = cluster.kvctl_line("member list --tokens").ok();
    assert!(
        listed.starts_with("n2\t") && listed.contains("waiting\t2"),
        "{listed}"
    );
}

/// `--help` ends each line once all its words are accepted. The system tier runs the examples.
#[test]
fn kvd_accepts_every_line_of_the_release() {
    let files = [
        include_str!("../../../testdata/released/b645346-kvd.txt"),
        include_str!("../../../testdata/released/349aa18-kvd.txt"),
        include_str!("../../../testdata/released/a511d44a-kvd.txt"),
        include_str!("../../../testdata/released/b200f09f-kvd.txt"),
    ];
    let lines = files.into_iter().flat_map(str::lines);
    for line in lines.filter(|line| !line.starts_with('#')) {
        let mut kvd = Command::new(&binaries().kvd);
        kvd.args(line.split(' ').skip(1)).arg("--help");
        let help = run_command(kvd, b"").ok();
        assert!(help.contains("Usage: kvd"), "{line}: {help}");
    }
}
