//! Tests a node that runs for only 20 ms of each 100, as under the limit of a container.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use kvd_tests::{Cluster, NodeProcess, eventually};

/// Starves the node while `work` runs.
fn starved<T>(node: &NodeProcess, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        // The sender is dropped when the work returns or panics.
        let (_working, end) = channel::<()>();
        scope.spawn(move || {
            while end.recv_timeout(Duration::from_millis(20)) == Err(RecvTimeoutError::Timeout) {
                node.pause();
                std::thread::sleep(Duration::from_millis(80));
                node.resume();
            }
        });
        work()
    })
}

#[test]
fn leader_ends_a_lease_on_time() {
    const TTL: Duration = Duration::from_secs(4);
    let cluster = Cluster::builder().nodes(1).build();
    let lasted = starved(&cluster.nodes[0], || {
        let sent = Instant::now();
        cluster.kvctl_line("set k v --ttl 4s --timeout 60s").ok();
        let granted = Instant::now();
        eventually("the key to go", || cluster.kvctl_line("get k").code == 1);
        assert!(sent.elapsed() >= TTL, "it ended early");
        granted.elapsed()
    });
    // A node that counts the times that it runs needs four to five times as long.
    assert!(lasted < 3 * TTL, "{lasted:?}");
}

#[test]
#[ignore = "slow"]
fn last_node_of_three_refuses_a_write_before_its_client_gives_up() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let last = (leader + 1) % 3;
    cluster.nodes[leader].kill();
    cluster.nodes[(leader + 2) % 3].kill();
    // A write that is forwarded to the dead leader has an unknown outcome, and so has one whose
    // client does not get to run.
    starved(&cluster.nodes[last], || {
        eventually("a definite refusal", || {
            let ran = cluster.kvctl_at(last, &["set", "k", "v"]);
            assert!([3, 4, 5].contains(&ran.code), "{ran:?}");
            ran.code == 4
        });
    });
}
