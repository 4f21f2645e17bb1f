//! The three states of a cluster in `status`, `health`, `top`, `GET /status` and the metrics.

mod links;

use std::process::Command;
use std::time::Duration;

use kvd_tests::{
    Background, Cluster, PATIENCE, Ran, binaries, eventually, retry, retry_for, run_command,
    wait_for,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::monitoring::metrics::value;
use crate::storage::slow_disk::{stop, three_nodes};

fn on_server(cluster: &Cluster, node: usize, words: &[&str]) -> Ran {
    run_command(cluster.kvctl_on_server(node, words), b"")
}

/// The object `health`, as kvctl and these nodes report it.
fn reports(cluster: &Cluster, nodes: &[usize]) -> Vec<Value> {
    let printed = |ran: Ran| serde_json::from_slice(&ran.stdout).unwrap_or(Value::Null);
    let mut answers = vec![
        printed(cluster.kvctl_line("status -o json")),
        printed(cluster.kvctl_line("top --count 1 -o json")),
    ];
    for &node in nodes {
        let get = |path| cluster.nodes[node].get(path).map(|it| it.json());
        answers.extend(["/status", "/cluster"].map(|path| get(path).unwrap_or_default()));
        let status = ["status", "-o", "json"];
        answers.push(printed(cluster.kvctl_at(node, &status)));
        answers.push(printed(on_server(cluster, node, &status)));
    }
    answers.iter().map(|it| it["health"].clone()).collect()
}

/// Waits until kvctl and these nodes agree on the state, and returns their reports.
fn wait_for_state(cluster: &Cluster, nodes: &[usize], state: &str, survives: u8) -> Vec<Value> {
    let in_metrics = |node: &usize| {
        let text = cluster.nodes[*node].get("/metrics").map(|it| it.text());
        let read = |metric: &str| value(text.as_ref()?, metric);
        read(&format!("kvd_cluster_state{{state=\"{state}\"}}")) == Some(1.0)
            && read("kvd_cluster_spare_voters") == Some(survives.into())
    };
    eventually(&format!("kvctl health to say {state}"), || {
        let ran = cluster.kvctl_line("health");
        println!("{}", ran.text());
        ran.text().starts_with(state) && ran.code == i32::from(state == "unavailable")
    });
    wait_for(&format!("all to say {state}"), PATIENCE, || {
        let reports = reports(cluster, nodes);
        println!("{}", json!(reports));
        let agrees = |it: &Value| it["state"] == state && it["survives"] == survives;
        (reports.iter().all(agrees) && nodes.iter().all(in_metrics)).then_some(reports)
    })
}

#[test]
fn dead_leader_degrades_the_cluster_and_a_second_dead_node_stops_it() {
    let mut cluster = Cluster::start();
    cluster.kvctl_line("set color red --timeout 60s").ok();
    let first = cluster.leader();
    let (second, last) = ((first + 1) % 3, (first + 2) % 3);
    cluster.nodes[first].kill();
    let dead = format!("{}: ", cluster.nodes[first].name);
    for report in wait_for_state(&cluster, &[second, last], "degraded", 0) {
        let summary = report["summary"].as_str().expect("a sentence");
        assert!(summary.ends_with("the next failure stops the cluster"));
        assert!(report["reasons"].to_string().contains(&dead), "{report}");
    }
    eventually("the field healthy to stay true", || {
        cluster.kvctl_line("status -o json").json()["cluster"]["healthy"] == true
    });
    cluster.kvctl_line("health --require-all").expect_code(1);

    cluster.nodes[second].kill();
    wait_for_state(&cluster, &[last], "unavailable", 0);
    cluster.nodes[first].start();
    cluster.nodes[second].start();
    wait_for_state(&cluster, &[first, second, last], "healthy", 1);
}

#[test]
fn last_voter_counts_itself_as_well() {
    let mut cluster = Cluster::start();
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let told = wait_for("n1 to be alone", PATIENCE, || {
        let told = cluster.nodes[0].get("/cluster")?.json();
        let text = told["warnings"].to_string();
        (text.contains("no leader") && text.contains("n2, n3: no connection")).then_some(told)
    });
    assert_eq!(told["cluster"]["voters_healthy"], 1, "{told}");
}

/// The new leader has never learned how far its predecessor was.
#[test]
#[ignore = "slow"]
fn dead_leader_is_not_said_to_be_behind() {
    let mut cluster = Cluster::start();
    cluster.kvctl_line("set color red --timeout 60s").ok();
    cluster.kill_leader();
    let leader = cluster.leader();
    let uptime = || cluster.nodes[leader].get("/status")?.json()["uptime_s"].as_u64();
    // A leader reports a member that has stood still for ten seconds.
    let reported_at = uptime().expect("it runs") + 13;
    wait_for("time to pass", 3 * PATIENCE, || {
        std::thread::sleep(Duration::from_millis(500));
        uptime().filter(|now| *now >= reported_at)
    });
    let warnings = cluster.kvctl_line("status -o json").json()["warnings"].to_string();
    assert!(!warnings.contains("at entry 0"), "{warnings}");
    assert!(warnings.contains("connection refused"), "{warnings}");
}

#[test]
fn health_over_the_admin_socket_needs_no_context() {
    let cluster = Cluster::start();
    for node in 0..3 {
        let words = ["health", "--require-all", "--wait", "30s"];
        let text = on_server(&cluster, node, &words).ok();
        assert!(text.contains(": 3 of 3 voters, leader n"), "{text}");
    }
}

#[test]
fn slow_disk_of_a_follower_shows_while_it_is_slow_or_hangs() {
    let (mut cluster, nodes) = three_nodes();
    let slow = (cluster.leader() + 1) % 3;
    let name = &cluster.nodes[slow].name;
    let write = || cluster.kvctl_line("set color red --timeout 60s").ok();
    let has_storage = |word: &str| {
        let table = cluster.kvctl_line("status -o plain").ok();
        let mut rows = table.lines().map(|row| row.split('\t').collect::<Vec<_>>());
        rows.any(|row| row[0] == name && row[8] == word)
    };
    for delay in [Duration::from_millis(150), Duration::from_secs(3600)] {
        nodes[slow].slow_disk(delay);
        eventually("the slow disk to show", || {
            write();
            let told = cluster.nodes[(slow + 1) % 3].get("/status");
            let health = told.expect("it runs").json()["health"].clone();
            let reason = format!("{name}: its disk");
            let is_named = health["reasons"].to_string().contains(&reason);
            has_storage("slow") && health["state"] == "degraded" && is_named
        });
        nodes[slow].slow_disk(Duration::ZERO);
        eventually("the warning to end", || {
            write();
            has_storage("ok") && cluster.kvctl_line("health").text().starts_with("healthy")
        });
    }
    stop(nodes);
}

#[test]
fn check_net_fails_if_the_nodes_are_far_from_each_other() {
    let home = tempfile::tempdir_in(kvd_tests::scratch_root()).expect("a directory for a test");
    let command = |program, words: &str| {
        let mut command = Command::new(program);
        command.args(words.split(' ')).current_dir(home.path());
        command.env("TMPDIR", home.path()).env("HOME", home.path());
        command.env("KVCTL_CONFIG", home.path().join("contexts"));
        command
    };
    let programs = binaries();
    let mut demo = Background::start(command(&programs.kvd, "demo --no-shell --latency 60ms"));
    let kvctl = |words| run_command(command(&programs.kvctl, words), b"");
    eventually("the demo to serve", || {
        kvctl("--context demo health --require-all").code == 0
    });
    let text = kvctl("--context demo check net").expect_code(1).text();
    for link in ["n1<->n2", "n1<->n3", "n2<->n3"] {
        assert!(text.contains(&format!("FAIL\t{link}\t")), "{text}");
    }
    demo.send(Signal::TERM);
    demo.end();
}

#[test]
fn check_net_passes_for_links_that_are_fast() {
    let cluster = Cluster::start();
    // A busy machine can fail a check.
    retry("all links to pass", || {
        let text = cluster.kvctl_line("check net").text();
        let passes = |line: &&str| line.starts_with("PASS") && line.contains("<->");
        text.lines().filter(passes).count() == 3
    });
}

#[test]
fn check_net_over_the_admin_socket_needs_no_context() {
    let cluster = Cluster::start();
    // A busy machine can fail a check.
    let ran = retry_for("the check to pass", || {
        Some(on_server(&cluster, 0, &["check", "net"])).filter(|ran| ran.code == 0)
    });
    let text = ran.text();
    let subjects: Vec<_> = text
        .lines()
        .filter_map(|line| line.split('\t').nth(1))
        .collect();
    assert_eq!(
        subjects,
        ["n1", "n2", "n3", "n1<->n2", "n1<->n3", "n2<->n3"]
    );
    assert_eq!(ran.stderr, "");
}
