//! On a terminal an error says what happened, what is known, and what to do next.

use std::net::{TcpListener, UdpSocket};

use kvd_tests::{Cluster, Terminal};

use super::joined;

fn on_terminal(cluster: &Cluster, words: &[&str]) -> (u32, String) {
    Terminal::start(&cluster.kvd_command(words), 400, 60).end()
}

/// Checks the exit code, a part of the line `error:`, and a part of the last line, `help:`.
#[track_caller]
fn expect(cluster: &Cluster, words: &[&str], code: u32, what: &str, help: &str) {
    let (found, screen) = on_terminal(cluster, words);
    assert_eq!(found, code, "{screen}");
    let mut lines = screen.lines().rev().filter(|line| !line.is_empty());
    let last = lines.next().unwrap_or_default();
    assert!(
        last.starts_with("help: ") && last.contains(help),
        "{screen}"
    );
    let first = lines.find(|it| !it.starts_with("  ")).unwrap_or_default();
    assert!(
        first.starts_with("error: ") && first.contains(what),
        "{screen}"
    );
    for noise in ["os error", " file=", "exit "] {
        assert!(!screen.contains(noise), "{screen}");
    }
}

#[test]
fn a_terminal_gets_three_parts_and_a_log_one_line() {
    let (cluster, _) = joined();
    let join = ["join", "nope.kvd", "--dir", "new"];
    let (_, screen) = on_terminal(&cluster, &join);
    let parts = "error: cannot read the bundle nope.kvd\n  no such file or directory\nhelp: ";
    assert!(screen.starts_with(parts), "{screen}");
    let line = "exit 78: nope.kvd: No such file or directory (os error 2) file=nope.kvd";
    assert_eq!(cluster.kvd(&join).expect_code(78).stderr.trim_end(), line);
    let (_, json) = on_terminal(&cluster, &[&join[..], &["--log-format", "json"]].concat());
    assert!(json.starts_with('{') && json.contains(line), "{json}");
}

#[test]
fn a_wrong_file_is_answered_with_the_right_one() {
    let (cluster, dir) = joined();
    let secret = |name| cluster.secrets().join(name).display().to_string();
    let (bundle, public) = (secret("n1.kvd"), secret("ca.pem"));
    let join = |file, dir| ["join", file, "--dir", dir];
    let start = format!("kvd run {dir}");
    let (other, _) = joined();
    let foreign = other.secrets().join("n1.kvd").display().to_string();
    expect(&cluster, &join(&foreign, &dir), 76, "only once", &start);
    expect(
        &cluster,
        &join(&public, "new"),
        78,
        "not a bundle",
        "kvctl init",
    );
    expect(
        &cluster,
        &join(&bundle, &public),
        74,
        "cannot use",
        "--dir takes",
    );
    let restore = |file| {
        [
            "restore",
            file,
            "--dir",
            "new",
            "--member",
            "n1=127.0.0.1:1",
        ]
    };
    expect(
        &cluster,
        &restore("nope"),
        2,
        "the backup nope",
        "kvctl backup save",
    );
    expect(&cluster, &restore(&bundle), 65, "not a backup", "kvd join");
    expect(
        &cluster,
        &["wal", "verify", "nope"],
        76,
        "holds no log",
        "node.data",
    );
    expect(
        &cluster,
        &["recover", "plan", "nope"],
        2,
        "cannot use nope",
        "node.data",
    );
    expect(
        &cluster,
        &["run", "nope"],
        78,
        "the configuration nope",
        "kvd join",
    );
}

#[test]
fn a_bad_setting_is_shown_in_its_line() {
    let (cluster, dir) = joined();
    let flag = ["config", "check", &dir, "--raft-heartbeat", "5"];
    expect(&cluster, &flag, 78, "has 1 problem", "kvd config default");
    cluster.nodes[0].configure(&[("raft", "elction_timeout", "1s".into())]);
    expect(
        &cluster,
        &["run", &dir],
        78,
        "has 1 problem",
        "kvd config default",
    );
    let (_, screen) = on_terminal(&cluster, &["run", &dir]);
    assert!(
        screen.contains("did you mean `election_timeout`?"),
        "{screen}"
    );
}

#[test]
fn what_another_program_holds_is_named_with_its_setting() {
    let (mut cluster, dir) = joined();
    let run = ["run", "--config", &dir];
    let (udp, http) = (cluster.nodes[0].address, cluster.nodes[0].http);
    let held = UdpSocket::bind(udp).expect("the port is free");
    expect(
        &cluster,
        &run,
        71,
        &udp.port().to_string(),
        "change node.listen",
    );
    drop(held);
    let held = TcpListener::bind(http).expect("the port is free");
    expect(&cluster, &run, 71, &http.to_string(), "change http.listen");
    drop(held);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_listening();
    expect(&cluster, &run, 75, "in use", "kvctl status");
}

#[test]
fn help_may_follow_a_group_of_commands() {
    let (cluster, _) = joined();
    let help = cluster.kvd(&["help", "wal"]).ok();
    assert_eq!(cluster.kvd(&["wal", "help"]).ok(), help);
}
