//! Tests who takes part in a lock or an election, and that there is only one holder.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};

use kvd_tests::{Background, Cluster, PATIENCE, eventually, reaching, wait_for};
use rustix::process::{Pid, Signal, kill_process};

/// A running `kvctl elect e VALUE`. Dropping it kills the process.
struct Candidate {
    child: Child,
    lines: Receiver<String>,
    key: String,
}

impl Candidate {
    /// Starts it, and waits until it has its key.
    fn start(cluster: &Cluster, value: &str, ttl: &str) -> Candidate {
        let mut command = cluster.kvctl_command(&["elect", "e", value, "--ttl", ttl]);
        command.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("kvctl starts");
        let output = BufReader::new(child.stdout.take().expect("piped"));
        let (tell, lines) = channel();
        std::thread::spawn(move || {
            output
                .lines()
                .map_while(Result::ok)
                .try_for_each(|it| tell.send(it))
        });
        let mut candidate = Candidate {
            child,
            lines,
            key: String::new(),
        };
        candidate.key = wait_for("its key", PATIENCE, || key_of(cluster, value));
        candidate
    }

    fn wait_leading(&self) {
        let line = self.lines.recv_timeout(PATIENCE).expect("it leads");
        assert!(line.starts_with("leads e"), "{line}");
    }

    fn wait_exit(&mut self) -> Option<i32> {
        wait_for("its end", PATIENCE, || {
            self.child.try_wait().expect("our child")
        })
        .code()
    }
}

impl Drop for Candidate {
    fn drop(&mut self) {
        // This fails if it has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn key_of(cluster: &Cluster, value: &str) -> Option<String> {
    let all = cluster.kvctl_line("get e/ --prefix --meta -o json");
    let all: serde_json::Value = serde_json::from_slice(&all.stdout).ok()?;
    let own = all["items"]
        .as_array()?
        .iter()
        .find(|it| it["value"] == value)?;
    own["key"].as_str().map(str::to_owned)
}

#[test]
fn data_below_the_name_takes_no_part() {
    let cluster = Cluster::builder().nodes(1).build();
    let lease = cluster.kvctl_line("lease grant --ttl 1h").ok();
    let lease: u64 = lease.trim().parse().expect("an id");
    cluster
        .kvctl_line(&format!("set e/config x --lease {lease}"))
        .ok();
    // Named after a lease that exists, and after those that the lock will get.
    let pairs: String = (lease..lease + 8)
        .map(|id| format!("e/{id:x}\tx\n"))
        .collect();
    cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
    cluster.kvctl_line("elect e --show").expect_code(1);
    cluster.kvctl_line("lock e --timeout 30s -- true").ok();
    assert_eq!(
        cluster.kvctl_line("get e/ --prefix --count").ok().trim(),
        "9"
    );
}

#[test]
fn leader_whose_key_is_deleted_or_loses_its_lease_leads_no_more() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut first = Candidate::start(&cluster, "first", "1h");
    first.wait_leading();
    let mut second = Candidate::start(&cluster, "second", "1h");
    cluster.kvctl(&["del", &first.key]).ok();
    assert_eq!(first.wait_exit(), Some(5));
    second.wait_leading();
    let third = Candidate::start(&cluster, "third", "1h");
    cluster.kvctl(&["set", &second.key, "data"]).ok();
    assert_eq!(second.wait_exit(), Some(5));
    third.wait_leading();
}

#[test]
fn candidate_whose_key_is_deleted_queues_again() {
    let cluster = Cluster::builder().nodes(1).build();
    let [first, second, third] = ["a", "b", "c"].map(|it| Candidate::start(&cluster, it, "1h"));
    cluster.kvctl(&["del", &second.key]).ok();
    eventually("a new key", || key_of(&cluster, "b").is_some());
    cluster.kvctl(&["del", &first.key]).ok();
    third.wait_leading();
    assert_eq!(second.lines.try_recv().ok(), None);
    cluster.kvctl(&["del", &third.key]).ok();
    second.wait_leading();
}

#[test]
#[ignore = "slow"]
fn candidates_outlast_an_outage() {
    let mut cluster = Cluster::builder().nodes(1).build();
    let mut first = Candidate::start(&cluster, "first", "4s");
    first.wait_leading();
    let second = Candidate::start(&cluster, "second", "4s");
    cluster.nodes[0].kill();
    assert_eq!(first.wait_exit(), Some(5));
    cluster.nodes[0].start();
    second.wait_leading();
}

#[test]
fn waiting_for_a_lock_that_is_older_than_the_history_costs_few_requests() {
    let cluster = Cluster::builder().nodes(1).build();
    let first = Candidate::start(&cluster, "first", "1h");
    first.wait_leading();
    for line in ["set a 1", "set a 2", "set a 3", "compact"] {
        cluster.kvctl_line(line).ok();
    }
    let reads = || {
        let metrics = cluster.nodes[0].get("/metrics").expect("it runs").text();
        let counts = metrics
            .lines()
            .filter(|it| it.starts_with("kvd_request") && it.contains("_count"));
        counts
            .filter_map(|it| it.rsplit(' ').next()?.parse::<u64>().ok())
            .sum::<u64>()
    };
    let before = reads();
    reaching(|| cluster.kvctl_line("lock e --timeout 2s -- true")).expect_code(4);
    let made = reads() - before;
    assert!((1..50).contains(&made), "{made} requests");
}

fn send(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("it runs");
}

#[test]
fn participants_leave_at_once_when_they_are_told_to() {
    let cluster = Cluster::builder().nodes(1).build();
    for signal in [Signal::TERM, Signal::INT] {
        let mut leader = Candidate::start(&cluster, "leader", "1h");
        leader.wait_leading();
        let mut waiter = Candidate::start(&cluster, "waiter", "1h");
        cluster
            .kvctl_line("lock e --no-wait -- true")
            .expect_code(4);
        for candidate in [&mut waiter, &mut leader] {
            send(&candidate.child, signal);
            assert_eq!(candidate.wait_exit(), Some(0));
        }
        assert_eq!(
            cluster.kvctl_line("get e/ --prefix --count").ok().trim(),
            "0"
        );
    }
    cluster
        .kvctl_line("lock e --no-wait -- no-such-program")
        .expect_code(127);
}

/// Runs a script under a lock. Returns `kvctl`, and a check whether the process still runs whose id
/// the script prints.
fn hold(cluster: &Cluster, script: &str) -> (Child, impl Fn() -> bool + use<>) {
    let mut command =
        cluster.kvctl_command(&["lock", "job", "--ttl", "6s", "--", "sh", "-c", script]);
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().expect("kvctl starts");
    let mut line = String::new();
    BufReader::new(child.stdout.take().expect("piped"))
        .read_line(&mut line)
        .expect("text");
    let stat = format!("/proc/{}/stat", line.trim().parse::<u32>().expect("an id"));
    (child, move || {
        std::fs::read_to_string(&stat).is_ok_and(|it| !it.contains(") Z "))
    })
}

#[test]
#[ignore = "slow"]
fn children_of_the_command_end_before_the_lock_does() {
    let cluster = Cluster::builder().nodes(1).build();
    let orphan = "trap '' TERM; (sleep 90 & echo $!)";
    let (mut kvctl, runs) = hold(&cluster, orphan);
    assert_eq!(kvctl.wait().expect("it ends").code(), Some(0));
    assert!(!runs(), "after the end of the command");

    let script = format!("{orphan}; sleep 90");
    let (mut kvctl, runs) = hold(&cluster, &script);
    send(&kvctl, Signal::TERM);
    assert_eq!(kvctl.wait().expect("it ends").code(), Some(137));
    assert!(!runs(), "after TERM");

    let (mut kvctl, runs) = hold(&cluster, &script);
    cluster.nodes[0].pause();
    assert_eq!(kvctl.wait().expect("it ends").code(), Some(5));
    assert!(!runs(), "after the loss of the cluster");
}

#[test]
fn command_dies_with_kvctl() {
    let cluster = Cluster::builder().nodes(1).build();
    let (mut kvctl, runs) = hold(&cluster, "echo $$; exec sleep 90");
    assert!(runs());
    kvctl.kill().expect("it runs");
    kvctl.wait().expect("it ends");
    eventually("the end of the command", || !runs());
}

#[test]
fn children_that_kvctl_has_inherited_are_left_alone() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut shell = std::process::Command::new("sh");
    let script = r#"(while [ ! -e done ]; do sleep 0.05; done; sleep 1; echo alive) & exec "$@" lock job -- touch done"#;
    shell
        .args(["-c", script, "sh"])
        .arg(&cluster.programs.kvctl);
    shell
        .args(cluster.endpoint_flags(0))
        .current_dir(cluster.home());
    assert_eq!(kvd_tests::run_command(shell, b"").ok(), "alive\n");
}

/// `timeout` makes a process group of its own.
#[test]
fn last_work_of_a_command_may_finish_and_other_groups_are_stopped() {
    let cluster = Cluster::builder().nodes(1).build();
    let late = [
        "lock",
        "job",
        "--ttl",
        "1h",
        "--",
        "sh",
        "-c",
        "(sleep 1; echo late) &",
    ];
    assert_eq!(cluster.kvctl(&late).ok(), "late\n");
    let (mut kvctl, runs) = hold(&cluster, "timeout 90 sh -c 'echo $$; exec sleep 90'; true");
    send(&kvctl, Signal::TERM);
    kvctl.wait().expect("it ends");
    assert!(!runs());
}

#[test]
fn wrong_address_ends_the_wait_and_is_named() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.nodes[0].kill();
    let address = cluster.nodes[0].address.to_string();
    for line in ["lock job -- true", "elect e --timeout 1s"] {
        let ran = cluster.kvctl_line(line).expect_code(3);
        assert!(ran.stderr.contains(&address), "{ran:?}");
    }
}

#[test]
fn signal_ends_the_wait_for_the_last_work_of_a_command() {
    let cluster = Cluster::builder().nodes(1).build();
    let words = [
        "lock",
        "job",
        "--ttl",
        "1h",
        "--",
        "sh",
        "-c",
        "sleep 90 & echo $$",
    ];
    let mut kvctl = Background::start(cluster.kvctl_command(&words));
    let command = format!("/proc/{}", kvctl.line());
    eventually("the end of the command", || !Path::new(&command).exists());
    kvctl.send(Signal::TERM);
    assert_eq!(kvctl.end(), Some(0));
}

#[test]
fn export_leaves_out_the_keys_of_locks_and_nothing_else() {
    let cluster = Cluster::builder().nodes(1).build();
    let leader = Candidate::start(&cluster, "leader", "1h");
    let alike = leader.key.replacen("e/", "data/", 1);
    cluster.kvctl(&["set", &alike, "x"]).ok();
    let ran = cluster.kvctl_line("export").expect_code(0);
    assert_eq!(ran.text(), format!("{alike}\tx\n"));
    assert_eq!(ran.stderr, "note: keys of locks that were left out: 1\n");

    let lease = cluster.kvctl_line("lease grant --ttl 1h").ok();
    cluster
        .kvctl(&["set", "here", "y", "--lease", lease.trim()])
        .ok();
    let ran = cluster.kvctl_line("export here").expect_code(0);
    assert_eq!(ran.text(), "here\ty\n");
    assert!(ran.stderr.contains("permanent"), "{ran:?}");
}

#[test]
fn delete_with_a_fence_needs_the_lock() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut leader = Background::start(cluster.kvctl_command(&["elect", "e", "--ttl", "1h"]));
    let line = leader.line();
    let fence = line.rsplit(' ').next().expect("a number");
    cluster.kvctl_with(&["txn"], b"put a 1\nput b 2").ok();
    assert_eq!(cluster.kvctl(&["del", "a", "--fence", fence]).ok(), "1\n");
    leader.send(Signal::TERM);
    assert_eq!(leader.end(), Some(0));
    cluster
        .kvctl(&["del", "b", "--fence", fence])
        .expect_code(1);
    assert_eq!(cluster.kvctl_line("get b").ok(), "2");
}

/// The leader proposes the lease before it notices that it is alone.
#[test]
fn single_try_without_a_quorum_does_not_say_that_the_command_has_run() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let leader = cluster.leader();
    cluster.nodes[1 - leader].kill();
    let words = ["lock", "job", "--no-wait", "--timeout=2s", "--", "true"];
    let flags = cluster.endpoint_flags(leader);
    let words: Vec<&str> = flags.iter().map(String::as_str).chain(words).collect();
    reaching(|| cluster.kvctl(&words)).expect_code(4);
}
