//! Tests some of the common scenarios for Raft implementations with real processes, which are lost
//! by `kill -9` or SIGSTOP. `docs/dev/cases.md` lists the scenarios with their tests.

use std::time::Duration;

use kvd_tests::{
    Cluster, HttpAnswer, Load, NodeView, PATIENCE, dump, eventually, http_request, wait_for,
};

/// Status codes of the HTTP endpoint for a write that did not succeed: definitely refused, or of
/// unknown outcome.
const NOT_DONE: [u16; 2] = [503, 504];

fn set(cluster: &Cluster, node: usize, key: &str, value: &str) -> HttpAnswer {
    let path = format!("/set/{key}");
    let to = cluster.nodes[node].http;
    http_request(to, "POST", &path, &[], value.as_bytes()).expect("the endpoint answers")
}

/// Sets a key, which must succeed at the first attempt.
fn set_ok(cluster: &Cluster, node: usize, key: &str) {
    let answer = set(cluster, node, key, "value");
    assert_eq!(answer.code, 200, "{key}: {}", answer.text());
}

/// The value in the node's own state.
fn held(cluster: &Cluster, node: usize, key: &str) -> Option<String> {
    let answer = cluster.nodes[node].get(&format!("/get/{key}?consistency=local"))?;
    (answer.code == 200).then(|| answer.text())
}

/// Waits until all these nodes have a key.
fn wait_held(cluster: &Cluster, nodes: &[usize], key: &str) {
    eventually(&format!("{key} on all of {nodes:?}"), || {
        let held = |node: &usize| held(cluster, *node, key).as_deref() == Some("value");
        nodes.iter().all(held)
    });
}

fn view(cluster: &Cluster, node: usize) -> NodeView {
    wait_for("the status of a node", PATIENCE, || cluster.view(node))
}

/// Waits until one of these nodes is leader and the others follow it in the same term. Paused nodes
/// must not be among them, because they do not answer.
fn agree(cluster: &Cluster, nodes: &[usize]) -> (usize, u64) {
    wait_for("one leader whom all follow", PATIENCE, || {
        let views: Vec<NodeView> = nodes.iter().filter_map(|it| cluster.view(*it)).collect();
        let leader = views.iter().find(|view| view.role == "leader")?;
        let is_one = views.iter().all(|view| {
            let follows = view.role == "follower" || view.name == leader.name;
            follows && view.leader.as_ref() == Some(&leader.name) && view.term == leader.term
        });
        let place = cluster.nodes.iter().position(|it| it.name == leader.name)?;
        (is_one && views.len() == nodes.len()).then_some((place, leader.term))
    })
}

fn without(nodes: &[usize], lost: usize) -> Vec<usize> {
    nodes.iter().copied().filter(|it| *it != lost).collect()
}

/// Scenarios 2, 4 and 14: the leader is killed or paused right after it has answered. Another node
/// becomes leader in a later term and has the key; the old leader comes back and follows in that
/// term.
#[test]
fn leader_that_is_killed_or_stopped_is_replaced_and_follows_when_it_returns() {
    let mut cluster = Cluster::steady();
    let all = [0, 1, 2];
    for kills in [true, false] {
        let (old, before) = agree(&cluster, &all);
        let key = format!("answered-{kills}");
        set_ok(&cluster, old, &key);
        if kills {
            cluster.nodes[old].kill();
        } else {
            cluster.nodes[old].pause();
        }
        let rest = without(&all, old);
        let led = agree(&cluster, &rest);
        assert!(led.1 > before, "term {} after term {before}", led.1);
        // The read is linearizable: the leader's own state may lack the key until it has committed
        // an entry of its term.
        assert_eq!(
            cluster.kvctl_at(led.0, &["get", &key]).ok().trim_end(),
            "value"
        );
        set_ok(&cluster, rest[0], &format!("meanwhile-{kills}"));
        if kills {
            cluster.nodes[old].start();
        } else {
            cluster.nodes[old].resume();
        }
        assert_eq!(
            agree(&cluster, &all),
            led,
            "the old node disturbed the others"
        );
        wait_held(&cluster, &[old], &format!("meanwhile-{kills}"));
    }
    cluster.wait_converged();
}

/// Scenarios 7, 15 and 18: a follower is paused while a key is set, and gets it soon after. The
/// leader is paused for 10 ms, several times. There is no election.
#[test]
fn follower_that_was_stopped_and_leader_gone_for_ten_milliseconds_change_no_term() {
    let mut cluster = Cluster::steady();
    let all = [0, 1, 2];
    let led = agree(&cluster, &all);
    let follower = without(&all, led.0)[0];
    for round in 0..5 {
        let key = format!("missed-{round}");
        cluster.nodes[follower].pause();
        set_ok(&cluster, led.0, &key);
        cluster.nodes[follower].resume();
        wait_held(&cluster, &all, &key);

        cluster.nodes[led.0].pause();
        // This sleep is the duration of the pause; it does not wait for a condition.
        std::thread::sleep(Duration::from_millis(10));
        cluster.nodes[led.0].resume();
        set_ok(&cluster, follower, &format!("after-{round}"));
    }
    cluster.wait_converged();
    assert_eq!(agree(&cluster, &all), led);
    for node in all {
        assert_eq!(view(&cluster, node).term, led.1);
        cluster.nodes[node].assert_alive();
    }
}

/// Scenario 17: the leader gets a command while the followers are down, and is then killed. The
/// others continue without it. When the old leader is back, the command is not visible on any node.
#[test]
#[ignore = "slow"]
fn command_given_to_a_leader_whose_followers_are_dead_never_takes_effect() {
    let mut cluster = Cluster::steady();
    let all = [0, 1, 2];
    let (old, before) = agree(&cluster, &all);
    let followers = without(&all, old);
    for node in &followers {
        cluster.nodes[*node].kill();
    }
    let answer = set(&cluster, old, "lost", "value");
    assert!(NOT_DONE.contains(&answer.code), "{answer:?}");
    assert_eq!(held(&cluster, old, "lost"), None);
    cluster.nodes[old].kill();
    for node in &followers {
        cluster.nodes[*node].start();
    }
    let led = agree(&cluster, &followers);
    assert!(led.1 > before, "term {} after term {before}", led.1);
    set_ok(&cluster, led.0, "kept");
    cluster.nodes[old].start();
    assert_eq!(
        agree(&cluster, &all),
        led,
        "the old node disturbed the others"
    );
    wait_held(&cluster, &all, "kept");
    cluster.wait_converged();
    for node in all {
        let exported = String::from_utf8(cluster.local_export(node)).expect("text");
        assert_eq!(exported, "kept\tvalue\n", "n{}", node + 1);
    }
}

/// Waits until all these nodes know that there is no leader.
fn wait_leaderless(cluster: &Cluster, nodes: &[usize]) {
    eventually("nobody to lead", || {
        let views = nodes.iter().map(|node| view(cluster, *node));
        views
            .into_iter()
            .all(|view| view.role != "leader" && view.leader.is_none())
    });
}

/// Checks that the two remaining nodes of five have no leader and accept no writes.
fn assert_stuck(cluster: &Cluster, left: &[usize]) {
    wait_leaderless(cluster, left);
    for node in left {
        let answer = set(cluster, *node, "refused", "value");
        assert_eq!(answer.code, 503, "{}", answer.text());
        assert_ne!(view(cluster, *node).role, "leader");
        let ready = cluster.nodes[*node].get("/readyz").expect("it runs");
        assert_eq!(ready.code, 503);
    }
}

/// Scenarios 6 and 19: five nodes lose two leaders and continue, lose a third and wait, and
/// continue when one is back. Then two followers and the leader are killed, and all come back. No
/// acknowledged write is lost, and no refused one took effect.
#[test]
#[ignore = "slow"]
fn five_nodes_lose_three_leaders_and_then_two_followers_and_the_leader() {
    let mut cluster = Cluster::builder().nodes(5).build();
    let all = [0, 1, 2, 3, 4];
    let (mut rest, mut keys) = (all.to_vec(), Vec::new());
    let mut last = 0;
    for round in 0..3 {
        let (leader, term) = agree(&cluster, &rest);
        assert!(term > last, "term {term} after term {last}");
        last = term;
        keys.push(format!("round-{round}"));
        set_ok(&cluster, leader, &keys[round]);
        cluster.nodes[leader].kill();
        rest = without(&rest, leader);
    }
    assert_stuck(&cluster, &rest);
    cluster.start_all();
    let (leader, _) = agree(&cluster, &all);
    // It applies what its log holds as soon as it has committed an entry of its own term.
    for key in &keys {
        wait_held(&cluster, &[leader], key);
    }

    let followers = without(&all, leader);
    let (lost, left) = followers.split_at(2);
    for node in lost {
        cluster.nodes[*node].kill();
    }
    keys.push("without-two".to_owned());
    set_ok(&cluster, left[0], "without-two");
    cluster.nodes[leader].kill();
    assert_stuck(&cluster, left);
    cluster.start_all();
    agree(&cluster, &all);
    for key in &keys {
        wait_held(&cluster, &all, key);
    }
    cluster.wait_converged();
    assert!(
        all.iter()
            .all(|node| held(&cluster, *node, "refused").is_none())
    );
}

/// Scenario 23: all nodes get SIGTERM at once under load. Each exits with 0 and without a panic.
/// When they are back, no acknowledged write is lost, and waiting writes are answered.
#[test]
#[ignore = "slow"]
fn all_nodes_that_are_told_to_stop_at_once_end_with_zero_and_lose_nothing() {
    let mut cluster = Cluster::start();
    let load = Load::writing(&cluster, 8, "stop");
    for _ in 0..2 {
        load.wait_for_more(200);
        for node in &cluster.nodes {
            node.terminate();
        }
        for node in &mut cluster.nodes {
            let status = node.wait_exit(PATIENCE);
            assert_eq!(status.code(), Some(0), "{}", node.log_tail());
            assert!(!node.log().contains("panicked"), "{}", node.log_tail());
        }
        cluster.start_all();
    }
    load.wait_for_more(100);
    load.finish().check(&dump(&cluster));
    cluster.wait_converged();
}
