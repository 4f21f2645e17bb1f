//! Tests `kvd run` as a service: its log output, signals, resource limits and exit codes.

use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, pipe};
use std::process::{Command, Stdio};
use std::time::Duration;

use kvd_tests::{Cluster, PATIENCE, binaries, eventually, pseudoterminal};

fn full() -> File {
    let full = OpenOptions::new().write(true).open("/dev/full");
    full.expect("Linux has a file that is always full")
}

/// The log output of n1 goes to a pipe that is not read, that of n2 to a full disk, and that of n3
/// to a closed terminal. They log much, lose a leader and continue.
#[test]
#[ignore = "slow"]
fn logs_that_cannot_be_written_hold_up_nobody() {
    let mut cluster = Cluster::builder().not_started().build();
    let (_unread, stalled) = pipe().expect("a pipe");
    let (terminal, window) = pseudoterminal();
    let everything = ["--log", "trace"];
    cluster.nodes[0].start_logging_to(stalled, &everything);
    cluster.nodes[1].start_logging_to(full(), &everything);
    cluster.nodes[2].start_logging_to(terminal, &everything);
    cluster.leader();
    drop(window);
    cluster.nodes[2].hang_up();
    for number in 0..200 {
        cluster.kvctl(&["set", &format!("k{number}"), "v"]).ok();
    }
    for _ in 0..2 {
        let leader = cluster.kill_leader();
        eventually("another leader", || {
            cluster.kvctl(&["set", "k", "v"]).code == 0
        });
        cluster.nodes[leader].start_logging_to(full(), &everything);
        cluster.wait_converged();
    }
    for node in &mut cluster.nodes {
        node.assert_alive();
        node.stop();
    }
}

/// The first signal transfers leadership, the second one ends the process at once.
#[test]
fn second_signal_ends_a_node_that_cannot_hand_over() {
    let mut cluster = Cluster::steady();
    let leader = cluster.leader();
    for node in (0..3).filter(|node| *node != leader) {
        cluster.nodes[node].pause();
    }
    cluster.nodes[leader].terminate();
    eventually("the node to know that it is to stop", || {
        cluster.nodes[leader].get("/readyz").is_none()
    });
    cluster.nodes[leader].terminate();
    let status = cluster.nodes[leader].wait_exit(Duration::from_secs(20));
    assert_eq!(status.code(), Some(128 + 15), "{status}");
}

/// SIGHUP reloads the certificate directory; invalid files change nothing.
#[test]
fn hang_up_loads_certificates_anew() {
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    let read = || cluster.kvctl(&["get", "key"]).code;
    cluster.kvctl(&["set", "key", "value"]).ok();
    let file = |name: &str| node.dir.join("tls").join(name);
    std::fs::write(file("deny"), "admin\n").expect("the test owns the directory");
    node.hang_up();
    eventually("the administrator to be denied", || read() == 6);
    std::fs::remove_file(file("deny")).expect("it was written");
    let good = std::fs::read(file("node.pem")).expect("join wrote it");
    std::fs::write(file("node.pem"), "?").expect("the test owns the directory");
    node.hang_up();
    node.wait_logged("the certificates in use stay");
    assert_eq!(read(), 6);
    std::fs::write(file("node.pem"), good).expect("the test owns the directory");
    node.hang_up();
    eventually("the administrator to be served", || read() == 0);
}

/// A removed node shuts down cleanly, with an exit code after which systemd does not restart it.
#[test]
#[ignore = "slow"]
fn removed_node_ends_with_a_code_of_its_own() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let leaver = (leader + 1) % 3;
    let name = cluster.nodes[leaver].name.clone();
    cluster.kvctl(&["member", "remove", &name]).ok();
    let status = cluster.nodes[leaver].wait_exit(PATIENCE);
    assert_eq!(status.code(), Some(67), "{status}");
    let last = cluster.nodes[leaver].last_log_line();
    assert!(last.contains("removed from the cluster"), "{last}");
}

/// Log lines use the names of the nodes, and a node without a leader does not repeat its messages.
#[test]
fn log_names_nodes_and_is_quiet_without_a_leader() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let alone = (leader + 1) % 3;
    for node in (0..3).filter(|node| *node != alone) {
        cluster.nodes[node].kill();
    }
    eventually("the loss of the leader", || {
        let view = cluster.view(alone);
        view.is_some_and(|view| view.leader.is_none())
    });
    let before = cluster.nodes[alone].log().lines().count();
    std::thread::sleep(Duration::from_secs(5));
    let log = cluster.nodes[alone].log();
    let lines = log.lines().count() - before;
    assert!(lines <= 10, "{lines} lines in 5 s: {log}");
    let is_number = |word: &str| word.len() >= 17 && word.parse::<u64>().is_ok();
    for line in log.lines() {
        let mut words = line.split(|letter: char| !letter.is_ascii_digit());
        assert!(!words.any(is_number), "an id instead of a name: {line}");
    }
}

/// Log lines have a time unless stderr is the journal, which adds its own. An inherited variable
/// alone does not mean that it is.
#[test]
fn log_has_times_unless_the_journal_reads_it() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let file = cluster.nodes[0].config_file();
    let mut command = Command::new(&binaries().kvd);
    command.args(["run", "--config"]).arg(&file);
    let mut child = command
        .env("JOURNAL_STREAM", "1:2")
        .stderr(Stdio::piped())
        .spawn()
        .expect("kvd starts");
    let log = BufReader::new(child.stderr.take().expect("piped"));
    let serving = log
        .lines()
        .map_while(Result::ok)
        .find(|line| line.contains("serving"));
    child.kill().expect("a child can be signalled");
    child.wait().expect("a child can be signalled");
    let serving = serving.expect("it says that it serves");
    assert!(serving.starts_with("20"), "no time: {serving}");
}

/// A limit of the file size causes a storage error, and does not end the process with a signal.
#[test]
fn file_that_may_not_grow_ends_the_node_with_its_code() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let (kvd, node) = (&binaries().kvd, &cluster.nodes[0]);
    // The limit is in blocks of 512 or 1024 bytes, so it is smaller than a log segment.
    let line = format!(
        "ulimit -f 4096; exec {} run --config {}",
        kvd.display(),
        node.config_file().display()
    );
    let ran = Command::new("sh").args(["-c", &line]).output();
    let ran = ran.expect("a shell");
    let message = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert_eq!(ran.status.code(), Some(74), "{}: {message}", ran.status);
}

/// A closed output or a full disk causes an error message, not a panic.
#[test]
fn closed_and_full_outputs_are_no_panics() {
    let run = |words: &[&str], out: Stdio| {
        let command = Command::new(&binaries().kvd)
            .args(words)
            .stdout(out)
            .output();
        let ran = command.expect("kvd starts");
        let message = String::from_utf8_lossy(&ran.stderr).into_owned();
        assert!(!message.contains("panicked"), "{words:?}: {message}");
        (ran.status.code(), message)
    };
    for words in [&["config", "default"][..], &["version"]] {
        let (reader, writer) = pipe().expect("a pipe");
        drop(reader);
        assert_eq!(run(words, writer.into()), (Some(141), String::new()));
        let (code, message) = run(words, full().into());
        assert_eq!(code, Some(74), "{message}");
        assert!(message.contains("No space left"), "{message}");
    }
}
