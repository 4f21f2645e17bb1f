//! Tests full disks, of one node and of a majority.

mod backups;
mod disks;
mod keys;

use std::time::Duration;

use kvd_tests::{Binaries, Cluster, Ran, binaries, eventually, http_request, retry};

use self::disks::{Disks, with_own_mounts};
use kvd_tests::small_log::{overwrite, small_segments};

/// The time that a client gives its first attempt. A node that cannot answer takes all of it.
const ATTEMPT: Duration = Duration::from_secs(1);
/// Maximum number of writes of [`VALUE_BYTES`] that fit into the segments that were prepared before
/// the disk was full.
const WRITES_MAX: usize = 200;
const VALUE_BYTES: usize = 8 << 10;

/// A running cluster whose nodes have small disks. The cluster is dropped before the disks.
struct Small {
    cluster: Cluster,
    disks: Disks,
}

impl Small {
    fn start() -> Small {
        Small::start_with(binaries())
    }

    fn start_with(programs: &Binaries) -> Small {
        let mut cluster = small_segments().programs(programs).not_started().build();
        let disks = Disks::give_to(&cluster);
        cluster.start_all();
        cluster.leader();
        Small { cluster, disks }
    }

    fn write(&self, number: usize) -> Ran {
        let value = "x".repeat(VALUE_BYTES);
        let key = format!("key{:02}", number % 20);
        self.cluster
            .kvctl(&["set", &key, &value, "--timeout", "60s"])
    }

    /// Checks that every node returns the last value.
    fn assert_read(&self, key: &str, value: &str) {
        for node in 0..3 {
            let read = self.cluster.kvctl_at(node, &["get", key]);
            assert_eq!(read.ok().trim_end(), value, "through n{}", node + 1);
        }
    }

    fn assert_recovers(&self) {
        self.cluster.wait_converged();
        eventually("all nodes to be well again", || {
            self.cluster.kvctl(&["health", "--require-all"]).code == 0
        });
    }
}

#[test]
fn idle_node_notices_that_its_disk_is_full() {
    with_own_mounts(|| {
        let mut small = Small::start();
        let full = (small.cluster.leader() + 1) % 3;
        small.assert_recovers();
        small.disks.fill(full);
        let reason = format!("n{}: no space left", full + 1);
        eventually(&reason, || {
            small.cluster.kvctl(&["health"]).text().contains(&reason)
        });
        small.disks.free(full);
        small.assert_recovers();
    });
}

/// Only the leader's disk is full: it hands over, and no write fails.
#[test]
fn leader_with_a_full_disk_hands_over() {
    with_own_mounts(|| {
        let mut small = Small::start();
        let full = small.cluster.leader();
        small.disks.fill(full);
        let mut written = 0;
        while small.cluster.agreed_leader().is_none_or(|it| it == full) {
            small.write(written).expect_code(0);
            written += 1;
            assert!(written < WRITES_MAX, "it leads on");
        }
        let name = format!("n{}", full + 1);
        eventually("a hand-over instead of an election timeout", || {
            let told = small.cluster.kvctl_line("why leader -o json").json();
            let mut changes = told["explanations"].as_array().into_iter().flatten();
            changes.any(|change| change["causes"] == serde_json::json!(["full_disk"]))
        });
        let health = small.cluster.kvctl(&["health"]).ok();
        assert!(health.contains("degraded: 2 of 3 voters"), "{health}");
        assert!(
            health.contains(&format!("{name}: no space left")),
            "{health}"
        );
        small
            .cluster
            .kvctl(&["health", "--require-all"])
            .expect_code(1);
        let status = small.cluster.kvctl(&["status", "-o", "auto"]).ok();
        assert!(status.contains("full"), "{status}");
        for verb in ["node stop", "node drain", "member remove"] {
            let line = format!("{verb} n{} --dry-run", (full + 1) % 3 + 1);
            eventually(&format!("{line} to be refused"), || {
                let ran = small.cluster.kvctl_line(&line);
                ran.code == 7 && ran.stderr.contains(&format!("{name}: no space left"))
            });
        }

        // More than a leader sends to a follower that acknowledges no entries.
        overwrite(
            &small.cluster,
            20,
            (0..700).map(|number| format!("{number:08000}")),
        );
        assert_ne!(small.cluster.leader(), full, "it leads again");
        small.cluster.kvctl(&["set", "last", "one"]).ok();
        small.assert_read("last", "one");
        // The full node does not get this change, so it must send its watcher to another node.
        let watch = ["watch", "last", "--rev", "1", "--count", "1"];
        let change = small.cluster.kvctl_at(full, &watch).ok();
        assert!(change.trim_end().ends_with("one"), "{change}");

        small.disks.free(full);
        small.assert_recovers();
    });
}

/// No majority has free space: writes are definitely refused at once, and reads continue, also
/// under the next leader. Writes resume automatically when two disks have space again.
#[test]
fn writes_are_refused_at_once_when_no_majority_has_room() {
    with_own_mounts(|| {
        let mut small = Small::start();
        small.cluster.kvctl(&["set", "before", "it"]).ok();
        (0..3).for_each(|node| small.disks.fill(node));
        // Writes that were in flight when the disks filled up may still succeed.
        let mut number = 0;
        while small.write(number).code != 7 {
            number += 1;
            assert!(number < WRITES_MAX, "there is room for everything");
        }
        for number in 0..100 {
            let ran = small.write(number);
            // A node that stands still for a whole attempt leaves the outcome unknown.
            if ran.code != 5 || ran.took < ATTEMPT {
                ran.expect_code(7);
            }
        }
        retry("a refusal that does not wait for the timeout", || {
            let ran = small.write(0);
            ran.code == 7 && ran.took < ATTEMPT
        });
        let leader = small.cluster.leader();
        let endpoint = small.cluster.nodes[leader].http;
        let answer = http_request(endpoint, "POST", "/set/key", &[], b"value");
        assert_eq!(answer.expect("it runs").code, 507);
        for node in ["n1", "n2", "n3"] {
            let full = format!("{node}: no space left");
            eventually(&full, || {
                let health = small.cluster.kvctl(&["health"]);
                health.expect_code(1).text().contains(&full)
            });
        }
        small.assert_read("before", "it");
        for node in &small.cluster.nodes {
            // The node tries it every second.
            let log = node.log();
            let count = log.matches("snapshot not written").count();
            assert!(count <= 1, "logged {count} times: {log}");
        }

        small.cluster.nodes[leader].kill();
        let read = small.cluster.kvctl(&["get", "before", "--timeout", "60s"]);
        assert_eq!(read.ok().trim_end(), "it");
        small.cluster.nodes[leader].start();

        small.disks.free(0);
        small.disks.free(1);
        eventually("writes to resume", || small.write(0).code == 0);
        small.disks.free(2);
        small.assert_recovers();
    });
}
