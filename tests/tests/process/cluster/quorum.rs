//! Tests a cluster without a quorum, and the clean stop of a leader.

use std::time::{Duration, Instant};

use kvd_tests::{Cluster, Load, PATIENCE, Ran, dump, eventually, reaching, retry};

const STOP_MAX: Duration = Duration::from_secs(5);

#[track_caller]
fn assert_three_parts(ran: &Ran) {
    let lines: Vec<&str> = ran.stderr.lines().collect();
    assert!(
        lines
            .first()
            .is_some_and(|line| line.starts_with("error: ")),
        "{}",
        ran.stderr
    );
    assert!(
        lines.iter().any(|line| line.starts_with("  ")),
        "nothing is said of what is known: {}",
        ran.stderr
    );
    assert!(
        lines.iter().any(|line| line.starts_with("help: ")),
        "no advice: {}",
        ran.stderr
    );
}

/// Two of three nodes are paused. A write fails within its timeout with exit code 4 or 5, a
/// linearizable read with 4, and a local read succeeds. The HTTP endpoint reports that the node is
/// alive, but not ready. After the nodes continue, no write is lost.
#[test]
#[ignore = "slow"]
fn without_a_quorum_the_answers_are_honest() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "color", "red"]).ok();
    cluster.wait_converged();
    // First the leader is among the paused nodes, then it is the one that is left.
    for leader_stays in [false, true] {
        let leader = cluster.leader();
        let left = if leader_stays {
            leader
        } else {
            (leader + 1) % 3
        };
        let paused: Vec<usize> = (0..3).filter(|node| *node != left).collect();
        for node in &paused {
            cluster.nodes[*node].pause();
        }
        ask_without_quorum(&cluster, left);
        for node in &paused {
            cluster.nodes[*node].resume();
        }
        cluster.leader();
        eventually("the cluster to be ready", || {
            cluster.nodes[left]
                .get("/readyz")
                .is_some_and(|it| it.code == 200)
        });
        assert_eq!(cluster.kvctl(&["get", "color"]).ok().trim_end(), "red");
        cluster.kvctl(&["set", "after", "yes"]).ok();
    }
    cluster.wait_converged();
}

fn ask_without_quorum(cluster: &Cluster, left: usize) {
    // The default timeout is 5 s. A busy machine may hold up a command, but not every one.
    for (line, codes) in [("set lost perhaps", &[4, 5][..]), ("get color", &[4])] {
        retry("a command that ends at its timeout", || {
            let ran = reaching(|| cluster.kvctl_line(&format!("{line} --timeout 2s")));
            assert!(codes.contains(&ran.code), "{ran:?}");
            assert_three_parts(&ran);
            ran.took < Duration::from_secs(4)
        });
    }
    let local = cluster.kvctl(&["get", "color", "--consistency", "local", "--timeout", "5s"]);
    assert_eq!(local.ok().trim_end(), "red");
    let node = &cluster.nodes[left];
    assert_eq!(node.get("/livez").expect("it runs").code, 200);
    eventually("the node to be not ready", || {
        node.get("/readyz").is_some_and(|answer| answer.code == 503)
    });
    let refused = node.get("/get/color").expect("it runs");
    assert!([503, 504].contains(&refused.code), "{refused:?}");
    assert_eq!(
        node.get("/get/color?consistency=local")
            .expect("it runs")
            .text(),
        "red"
    );
    reaching(|| cluster.kvctl(&["health", "--timeout", "2s"])).expect_code(1);
}

/// A leader that gets SIGTERM transfers leadership and exits with 0 within five seconds. No
/// acknowledged write is lost.
#[test]
fn a_leader_that_is_stopped_hands_over() {
    let mut cluster = Cluster::start();
    let load = Load::writing(&cluster, 8, "handover");
    // A busy machine may hold up a stop, but not every one.
    let mut fastest = Duration::MAX;
    for _ in 0..3 {
        load.wait_for_more(100);
        let leader = cluster.leader();
        cluster.nodes[leader].terminate();
        let start = Instant::now();
        let status = cluster.nodes[leader].wait_exit(PATIENCE);
        assert_eq!(
            status.code(),
            Some(0),
            "{}",
            cluster.nodes[leader].log_tail()
        );
        let took = start.elapsed();
        if took >= STOP_MAX {
            test_tier::report_repetition("a stop in time");
        }
        fastest = fastest.min(took);
        let next = cluster.leader();
        assert_ne!(next, leader);
        load.wait_for_more(100);
        cluster.nodes[leader].start();
        cluster.nodes[leader].wait_listening();
    }
    assert!(fastest < STOP_MAX, "it took {fastest:?}");
    let outcomes = load.finish();
    outcomes.check(&dump(&cluster));
    assert_eq!(
        outcomes.unknown.len(),
        0,
        "a handover leaves no outcome open: {:?}",
        outcomes.unknown
    );
    cluster.wait_converged();
}
