//! Tests the questions about the past: `history --prefix`, `--at`, and `export --backup`.

use std::collections::BTreeSet;
use std::fs;

use kvd_tests::{Cluster, eventually, run_command};
use serde_json::{Value, json};

/// Runs a command in a later millisecond than all earlier writes, and returns the time of its revision.
fn write(cluster: &Cluster, line: &str) -> String {
    let newest = || {
        let list = cluster
            .kvctl(&["history", "", "--prefix", "-o", "json"])
            .json();
        let times = list["revisions"].as_array().expect("a list").iter();
        let mut times = times.map(|it| it["time"].as_str().expect("a time").to_owned());
        (times.next_back(), times.next_back())
    };
    // The time of the log advances in ticks.
    eventually("a later time", || {
        cluster.kvctl_line("incr tick").ok();
        let (last, before) = newest();
        last > before
    });
    cluster.kvctl_line(line).ok();
    let time = newest().0.expect("a revision");
    eventually("a later time", || {
        cluster.kvctl_line("incr tick").ok();
        newest().0.as_ref() > Some(&time)
    });
    time
}

fn deeds(cluster: &Cluster, options: &str) -> Vec<String> {
    let lines = cluster
        .kvctl_line(&format!("history p/ --prefix {options}"))
        .ok();
    let deed = |line: &str| line.rsplit('\t').next().expect("a column").to_owned();
    lines.lines().map(deed).collect()
}

#[test]
fn time_stands_for_a_revision_in_every_command() {
    let cluster = Cluster::builder().nodes(1).build();
    fs::write(cluster.home().join("tree.env"), "a=2\nb=2\nc=2\n").unwrap();
    let first = write(&cluster, "set p/a 1");
    let second = write(&cluster, "apply tree.env --prefix p/");
    let third = write(&cluster, "del p/ --prefix");
    let all = [
        "created p/a",
        "created 2 keys, changed 1 key",
        "deleted 3 keys",
    ];
    assert_eq!(deeds(&cluster, "--since 1h"), all);
    assert_eq!(deeds(&cluster, &format!("--since {second}")), all[1..]);
    assert_eq!(deeds(&cluster, &format!("--until {second}")), all[..2]);
    assert_eq!(deeds(&cluster, "--author admin"), all);
    assert!(deeds(&cluster, "--author nobody").is_empty());
    assert_eq!(
        deeds(&cluster, &format!("--each --since {third}")),
        ["p/a", "p/b", "p/c"]
    );

    let at = |line: &str, time: &str| cluster.kvctl_line(&format!("{line} --at {time}")).ok();
    assert_eq!(at("get p/a", &first), "1");
    assert_eq!(at("get p/ --prefix --count", &second), "3\n");
    assert_eq!(at("ls p/", &second), "p/a\np/b\np/c\n");
    assert_eq!(at("export p/", &first), "p/a\t1\n");
    assert_eq!(at("history p/a", &first).lines().count(), 1);
    assert_eq!(at("export p/", &third) + &at("ls", "1h"), "");
    cluster.kvctl_line("ls --at 2999-01-01").expect_code(2);
    cluster
        .kvctl_line("history p/a --since 5 --until 2")
        .expect_code(2);
    for option in ["--since", "--until"] {
        cluster
            .kvctl_line(&format!("history p/ --prefix {option} 1799582554"))
            .expect_code(7);
    }
    cluster
        .kvctl(&["history", "p/a", "--author", ""])
        .expect_code(2);

    let in_zone = |zone: &str| {
        let mut command = cluster.kvctl_command(&["get", "p/a", "--at", &first]);
        command.env("TZ", zone);
        run_command(command, b"")
    };
    let note = in_zone("IST-5:30").stderr;
    assert!(note.contains("+05:30 is revision "), "{note}");
    in_zone("Europe/Nowhere").expect_code(2);
}

#[test]
fn question_beyond_the_history_says_so() {
    let cluster = Cluster::builder().nodes(1).build();
    let refusal = cluster.kvctl_line("undo 5").expect_code(7).stderr;
    assert!(refusal.contains("revisions 0 to 0"), "{refusal}");
    let first = write(&cluster, "set p/a 1");
    let list =
        |options: &str| cluster.kvctl_line(&format!("history p/ --prefix -o json {options}"));
    assert_eq!(list("--since 1h").json()["complete"], true);
    write(&cluster, "set p/a 2");
    cluster.kvctl_line("compact").ok();
    for options in ["--since 1h", "--since 1", "--author admin"] {
        let ran = list(options);
        assert!(
            ran.stderr.contains("earlier changes may be missing"),
            "{}",
            ran.stderr
        );
        assert_eq!(ran.json()["complete"], false);
    }
    for line in ["get p/a --at", "export --at", "undo --prefix p/ --to"] {
        let ran = cluster.kvctl_line(&format!("{line} {first} -o json"));
        ran.expect_error(7, "no_such_revision");
    }
    let revision = &cluster.kvctl_line("set p/a 3 -o json").json()["revision"];
    let history = &cluster.kvctl_line("status -o json").json()["history"];
    assert_eq!(&history["revision"], revision);
    assert_eq!(history["oldest"], json!(revision.as_u64().unwrap() - 1));
    assert!(history["since"].as_str() > Some(&first) && history["since"] != Value::Null);
}

#[test]
fn long_list_has_each_revision_once() {
    let cluster = Cluster::builder().nodes(1).build();
    let lines: String = (0..2_500).map(|key| format!("p/{key}\t1\n")).collect();
    cluster
        .kvctl_with(&["import", "-", "--batch", "1"], lines.as_bytes())
        .ok();
    for options in ["-o plain", "-o jsonl", "--each"] {
        let list = cluster
            .kvctl_line(&format!("history p/ --prefix {options}"))
            .ok();
        assert_eq!(
            (
                list.lines().count(),
                list.lines().collect::<BTreeSet<_>>().len()
            ),
            (2_500, 2_500)
        );
    }
}

#[test]
fn backup_of_each_format_is_exported_without_a_cluster() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_with(&["set", "p/a"], b"\xff\0\n").ok();
    for line in [
        "set p/b 1 --ttl 1h",
        "set q 1",
        "lock p/job --at-least 1h -- true",
    ] {
        cluster.kvctl_line(line).ok();
    }
    let expected = cluster.kvctl_line("export p/").ok();
    assert_eq!(expected.lines().count(), 2);
    for format in ["kvd", "etcd"] {
        cluster
            .kvctl_line(&format!("backup save {format}.saved --format {format}"))
            .ok();
    }
    cluster.nodes[0].stop();
    for file in ["kvd.saved", "etcd.saved"] {
        let export = || cluster.kvctl_line(&format!("export --backup {file} p/"));
        assert_eq!(export().ok(), expected);
        let mut bytes = fs::read(cluster.home().join(file)).unwrap();
        bytes.pop();
        fs::write(cluster.home().join(file), bytes).unwrap();
        assert_eq!(export().expect_code(1).text(), "");
    }
    cluster.kvctl_line("export --backup absent").expect_code(2);
}
