//! The lines that `kvd` logs: JSON, priorities, filters and losses.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;

use kvd_tests::{Cluster, eventually};
use serde_json::Value;

#[test]
fn json_log_is_json_through_a_lost_link_and_a_failed_start() {
    let mut cluster = Cluster::builder().nodes(2).not_started().build();
    let json = ["--log-format", "json"];
    for node in &mut cluster.nodes {
        node.start_with(&json);
    }
    cluster.leader();
    cluster.nodes[1].stop();
    let node = &mut cluster.nodes[0];
    node.wait_logged("link down");
    node.kill();
    node.configure(&[("limits", "txn_ops", 0.into())]);
    assert_eq!(node.start_refused(&json).0, 78);
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}"));
    let log = node.log();
    let lines: Vec<Value> = log.lines().map(parse).collect();
    let mut lost = lines
        .iter()
        .filter(|it| it["fields"]["message"] == "link down");
    assert_eq!(
        lost.next_back().expect("it was logged")["fields"]["peer"],
        "n2"
    );
    assert_eq!(lines[lines.len() - 1]["level"], "ERROR");
}

#[test]
fn mistyped_level_is_named_and_does_not_turn_the_log_off() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let node = &mut cluster.nodes[0];
    node.start_with(&["--log", "debg"]);
    node.wait_logged("serving");
    assert!(
        node.log().contains("\"debg\" is not one of"),
        "{}",
        node.log()
    );
    assert_eq!(cluster.kvd(&["--log", "raft_net", "version"]).stderr, "");
}

#[test]
fn journal_gets_a_priority_with_each_line() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let file = cluster.home().join("journal");
    let journal = File::create(&file).expect("a file");
    let found = journal.metadata().expect("it is open");
    let node = &mut cluster.nodes[0];
    node.set_variable(
        "JOURNAL_STREAM",
        format!("{}:{}", found.dev(), found.ino()).into(),
    );
    let read = || fs::read_to_string(&file).expect("a text");
    let has = |begin, word| {
        read()
            .lines()
            .any(|it| it.starts_with(begin) && it.contains(word))
    };
    node.start_logging_to(journal.try_clone().expect("a descriptor"), &[]);
    eventually("the node to serve", || read().contains("serving"));
    assert!(has("<6>", "serving"), "{}", read());
    node.stop();
    node.start_logging_to(journal, &["--limits-txn-ops", "0"]);
    eventually("the last line", || has("<3>", "exit 78"));
    let has_priority = |line: &str| line.starts_with('<') && line[2..].starts_with('>');
    assert!(read().lines().all(has_priority), "{}", read());
}

/// A full socket that does not block refuses writes as a full disk does.
#[test]
fn lines_that_could_not_be_written_are_counted() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let (mut reader, mut log) = UnixStream::pair().expect("sockets");
    log.set_nonblocking(true).expect("a socket");
    let filled: usize = std::iter::from_fn(|| log.write(&[b'\n'; 512]).ok()).sum();
    cluster.nodes[0].start_logging_to(OwnedFd::from(log), &[]);
    cluster.leader();
    reader
        .read_exact(&mut vec![0; filled])
        .expect("it was written");
    cluster.nodes[0].stop();
    let mut text = String::new();
    reader
        .read_to_string(&mut text)
        .expect("the node has ended");
    let count = text
        .split_once(" log lines lost: ")
        .map(|it| it.0.parse::<u32>());
    assert!(matches!(count, Some(Ok(2..))), "{text}");
}
