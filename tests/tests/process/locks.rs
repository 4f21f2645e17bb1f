//! Tests who takes part in a lock or an election, and that there is only one holder.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};

use kvd_tests::{Cluster, PATIENCE, eventually, wait_for};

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
    cluster
        .kvctl_line("lock e --timeout 2s -- true")
        .expect_code(4);
    let made = reads() - before;
    assert!((1..50).contains(&made), "{made} requests");
}
