//! What `kvctl why` answers after incidents in real clusters.

use std::time::Duration;

use kvd_tests::{Cluster, Load, NodeProcess, dump, eventually, retry};
use serde_json::Value;

use crate::cluster::rolling::finish;
use crate::storage::slow_disk::{start_here, stop, three_nodes};

fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Asks until `is_right` holds for the answer, and prints the answers for a test that fails.
fn expect(cluster: &Cluster, what: &str, wanted: &str, is_right: impl Fn(&Value) -> bool) -> Value {
    let mut told = Value::Null;
    eventually(wanted, || {
        let answer = cluster.kvctl(&["why", what, "--output", "json"]).json();
        if answer["explanations"][0]["text"] != told["explanations"][0]["text"] {
            println!("{}", answer["explanations"][0]["text"]);
        }
        told = answer;
        is_right(&told)
    });
    told
}

fn text(explanation: &Value) -> &str {
    explanation["text"].as_str().unwrap_or_default()
}

/// Waits for a change with these words in its cause, and checks its form. A busy machine may add
/// later changes.
fn expect_change(cluster: &Cluster, words: &str) -> Value {
    let find = |told: &Value| {
        let mut changes = told["explanations"].as_array()?.iter();
        changes.find(|it| text(it).contains(words)).cloned()
    };
    let told = expect(cluster, "leader", words, |told| find(told).is_some());
    let change = find(&told).expect("it was found");
    assert!(text(&change).contains("; no leader for "), "{change}");
    let events = change["events"].as_array().expect("evidence").iter();
    let times: Vec<Option<i64>> = events.map(|event| event["at"].as_i64()).collect();
    assert!(times.len() > 1 && times.is_sorted(), "{change}");
    change
}

fn expect_cause(cluster: &Cluster, words: &str, cause: &str) -> Value {
    let change = expect_change(cluster, words);
    assert_eq!(change["causes"], serde_json::json!([cause]), "{change}");
    change
}

fn expect_slow(cluster: &Cluster, words: &str) -> String {
    let is_right = |told: &Value| text(&told["explanations"][0]).contains(words);
    text(&expect(cluster, "slow", words, is_right)["explanations"][0]).to_owned()
}

/// Waits until the nodes besides `old` have a leader.
fn wait_replaced(cluster: &Cluster, old: usize) {
    eventually("another leader", || {
        let others = (0..3).filter(|node| *node != old);
        let mut views = others.filter_map(|node| cluster.view(node));
        views.any(|view| view.role == "leader")
    });
}

#[test]
fn why_leader_tells_a_transfer_a_stop_and_a_pause_apart() {
    let mut cluster = Cluster::start();
    let old = cluster.leader();
    cluster
        .kvctl(&["leader", "transfer", &name((old + 1) % 3)])
        .ok();
    let transferred = format!("transferred from {} by command", name(old));
    expect_cause(&cluster, &transferred, "command");

    let old = cluster.leader();
    cluster.nodes[old].stop();
    expect_change(&cluster, &format!("{} handed over and stopped", name(old)));
    cluster.nodes[old].start();
    cluster.wait_converged();
    expect_cause(&cluster, &format!("{} was told to stop", name(old)), "stop");

    let old = cluster.leader();
    cluster.nodes[old].pause();
    wait_replaced(&cluster, old);
    cluster.nodes[old].resume();
    let paused = expect_change(&cluster, &format!(": {} was paused", name(old)));
    assert_eq!(paused["causes"][0], "pause");
}

#[test]
fn failed_transfer_is_not_the_cause_of_a_later_crash() {
    let mut cluster = Cluster::start();
    let mut old = 0;
    // The leader refuses a transfer to a node that it has already missed.
    retry("a transfer that fails", || {
        old = cluster.leader();
        let target = (old + 1) % 3;
        cluster.nodes[target].pause();
        // Its failure shows in the events.
        let _ = cluster.kvctl_at(
            old,
            &["leader", "transfer", &name(target), "--timeout", "1s"],
        );
        // Otherwise it would take over as soon as it runs.
        cluster.nodes[target].kill();
        cluster.nodes[target].start();
        cluster.wait_converged();
        let events = cluster
            .kvctl(&["timeline", "--list", "--node", &name(old)])
            .ok();
        events.contains("did not take over") && cluster.leader() == old
    });
    cluster.nodes[old].kill();
    wait_replaced(&cluster, old);
    let silent = format!(
        "{} fell silent (it crashed, hangs or is cut off)",
        name(old)
    );
    expect_change(&cluster, &silent);
    cluster.nodes[old].start();
    expect_cause(&cluster, &format!("{} crashed", name(old)), "crash");
}

#[test]
fn slow_disks_that_recovered_are_not_the_cause_of_a_later_crash() {
    let (mut cluster, mut nodes) = three_nodes();
    let mut old = 0;
    retry("slow disks that cost the leader nothing", || {
        old = cluster.leader();
        let slow_down = |ms| {
            nodes
                .iter()
                .for_each(|it| it.slow_disk(Duration::from_millis(ms)))
        };
        slow_down(500);
        cluster.kvctl(&["set", "a", "1", "--timeout", "60s"]).ok();
        slow_down(0);
        cluster.kvctl(&["set", "a", "2", "--timeout", "60s"]).ok();
        let events = cluster
            .kvctl(&["timeline", "--list", "--node", &name(old)])
            .ok();
        events.contains("disk has not answered") && cluster.leader() == old
    });
    let crashed = nodes.remove(old);
    crashed.crash();
    crashed.join().expect("a crash is no failure");
    wait_replaced(&cluster, old);
    cluster.nodes[old].start();
    expect_cause(&cluster, &format!("{} crashed", name(old)), "crash");
    stop(nodes);
}

#[test]
fn why_begins_with_the_lack_of_a_leader() {
    let mut cluster = Cluster::start();
    let drained = cluster.leader();
    cluster.kvctl(&["node", "drain", &name(drained)]).ok();
    expect_cause(&cluster, &format!("{} was drained", name(drained)), "drain");
    let last = cluster.leader();
    let dead: Vec<usize> = (0..3).filter(|node| *node != last).collect();
    dead.iter().for_each(|node| cluster.nodes[*node].kill());
    let silent = format!(": {} and {} do not answer", name(dead[0]), name(dead[1]));
    expect(&cluster, "leader", &silent, |told| {
        text(&told["present"]).starts_with("no leader since")
    });
    for what in ["leader", "slow"] {
        let told = cluster.kvctl(&["why", what]).expect_code(0).text();
        let first = told.lines().next().unwrap_or_default();
        assert!(
            first.starts_with("no leader since") && first.contains(&silent),
            "{told}"
        );
    }
}

#[test]
fn directories_that_do_not_belong_together_are_refused() {
    let [mut own, mut other] = [(); 2].map(|()| Cluster::builder().nodes(1).build());
    let [dir, foreign] = [&mut own, &mut other].map(|cluster| {
        let leader = cluster.leader();
        cluster.kvctl(&["set", "a", "1"]).ok();
        cluster.nodes[leader].data_dir().display().to_string()
    });
    own.kvctl(&["why", "leader", "--data-dir", &dir])
        .expect_code(0);
    for (dirs, words) in [
        (&[&foreign][..], "belongs to another cluster"),
        (&[&dir, &foreign], "belong to different clusters"),
        (&[&dir, &dir], "both belong to n1"),
    ] {
        let mut line = vec!["why", "leader", "--context", "test"];
        line.extend(dirs.iter().flat_map(|dir| ["--data-dir", dir.as_str()]));
        let refused = own.kvctl(&line).expect_code(2);
        assert!(refused.stderr.contains(words), "{}", refused.stderr);
    }
}

#[test]
fn why_leader_names_a_recovery() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "a", "1"]).ok();
    cluster.wait_converged();
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    cluster.nodes.truncate(1);
    let dir = cluster.nodes[0].data_dir().display().to_string();
    cluster
        .kvd(&["recover", "apply", &dir, "--confirm", "test"])
        .ok();
    cluster.nodes[0].start();
    cluster.leader();
    expect(&cluster, "leader", "a recovery", |told| {
        told["explanations"][0]["causes"][0] == "recovery"
    });
}

#[test]
fn why_slow_names_a_failover() {
    let mut cluster = Cluster::start();
    let load = Load::writing(&cluster, 2, "slow");
    load.wait_for_more(10);
    let old = cluster.kill_leader();
    wait_replaced(&cluster, old);
    load.wait_for_more(10);
    load.finish().check(&dump(&cluster));
    let told = expect_slow(&cluster, "see why leader");
    assert!(told.contains("no leader for "), "{told}");
}

#[test]
fn why_names_the_hand_over_for_a_disk_that_hangs() {
    let (mut cluster, nodes) = three_nodes();
    let old = cluster.leader();
    let load = Load::writing(&cluster, 4, "slow");
    nodes[old].slow_disk(Duration::from_millis(1500));
    let too_slow = format!("the disk of {} was too slow", name(old));
    expect_cause(&cluster, &too_slow, "slow_disk");
    expect_slow(&cluster, "see why leader");
    nodes[old].slow_disk(Duration::ZERO);
    finish(&cluster, load);
    stop(nodes);
}

/// With one node stopped, a majority needs the disks of both others.
#[test]
#[ignore = "slow"]
fn why_names_a_slow_disk() {
    let cluster = Cluster::builder().set("raft", "election_timeout", "2s");
    let mut cluster = cluster.not_started().build();
    let nodes = start_here(&cluster);
    let stopped = (cluster.leader() + 1) % 3;
    let load = Load::writing(&cluster, 4, "slow");
    let mut running = Vec::new();
    for (place, node) in nodes.into_iter().enumerate() {
        if place == stopped {
            stop(vec![node])
        } else {
            running.push((place, node))
        }
    }
    // Several syncs in a row must take less than the election timeout, or leadership would leave the
    // disk.
    for (leads, ms, words) in [(true, 150, ". "), (false, 250, ", and a majority")] {
        eventually(&format!("a slow disk{words}"), || {
            // A busy machine may change the leader.
            let leader = cluster.agreed_leader();
            let mut slow = None;
            for (place, node) in &running {
                let is_slow = leader.is_some_and(|it| (it == *place) == leads);
                node.slow_disk(Duration::from_millis(if is_slow { ms } else { 0 }));
                slow = slow.or(is_slow.then_some(*place));
            }
            // Only the last seconds: an earlier pause or slow sync would stay in the answer.
            let told = cluster.kvctl_line("why slow --since 5s").text();
            println!("{told}");
            slow.is_some_and(|it| {
                told.contains(&format!("the disk of {} was slow{words}", name(it)))
            })
        });
    }
    running.iter().for_each(|it| it.1.slow_disk(Duration::ZERO));
    let told = load.finish();
    told.check(&dump(&cluster));
    stop(running.into_iter().map(|(_, node)| node).collect());
}
