//! Tests what happens when two lines of one cluster meet.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use kvd_tests::older_disk::{N1, N2, N3, set, set_at, start_old_majority, wait_until_proven};
use kvd_tests::{Background, Cluster, NodeProcess, PATIENCE, dump, eventually, wait_for};

use super::page::type_section;
use super::{assert_refused, assert_shut_out, recover};

const ALARM: &str = "a recovery has split this cluster";

fn apply(cluster: &Cluster, node: usize) {
    let dir = &cluster.nodes[node].dir;
    recover(cluster, "apply", &[dir], &["--confirm", "test"]).ok();
}

fn request(node: &NodeProcess, line: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.http).expect("the node runs");
    stream
        .set_read_timeout(Some(PATIENCE))
        .expect("it is not zero");
    let head = format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).expect("the node reads");
    stream
}

/// Returns the connection once the watch has begun.
fn watch_over_http(node: &NodeProcess) -> TcpStream {
    let mut stream = request(node, "GET /watch/quiet");
    let mut status = [0; 12];
    stream.read_exact(&mut status).expect("an answer");
    assert_eq!(&status, b"HTTP/1.1 200");
    stream
}

fn read_to_end(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream
        .read_to_string(&mut text)
        .expect("the node ends the connection");
    text
}

fn assert_alarm(cluster: &Cluster, nodes: [&str; 2]) {
    let health = cluster
        .kvctl(&["health", "--timeout", "20s"])
        .expect_code(1);
    for words in [ALARM, nodes[0], nodes[1], "docs/guides/split-cluster.md"] {
        assert!(health.text().contains(words), "{}", health.text());
    }
    let status = cluster.kvctl(&["status", "-o", "json"]).json();
    assert_eq!(status["cluster"]["healthy"], false, "{status}");
    assert_eq!(status["cluster"]["state"], "unavailable", "{status}");
    let warnings = status["warnings"].to_string();
    assert!(warnings.contains(ALARM), "{status}");
    assert!(!warnings.contains("kvd recover plan"), "{status}");
}

/// Cuts n1 off from n2 and n3, or heals the cut. The nodes refuse each other's certificates, so
/// `kvctl` still reaches all of them.
fn set_cut(cluster: &Cluster, is_cut: bool) {
    for (node, others) in cluster.nodes.iter().zip(["n2\nn3\n", "n1\n", "n1\n"]) {
        let denied = if is_cut { others } else { "" };
        std::fs::write(node.dir.join("tls/deny"), denied).expect("the test owns the directory");
        if node.is_started() {
            let reloads = || node.log().matches("certificates reloaded").count();
            let before = reloads();
            node.hang_up();
            eventually("the reload", || reloads() > before);
        }
    }
}

/// n1 is recovered while n2 and n3 are silent, and both lines serve.
fn recovered_behind_a_cut() -> Cluster {
    let mut cluster = Cluster::start();
    set(&cluster, "before");
    cluster.wait_converged();
    cluster.nodes[N1].stop();
    set_cut(&cluster, true);
    cluster.nodes[N2..].iter().for_each(NodeProcess::pause);
    apply(&cluster, N1);
    cluster.nodes[N2..].iter().for_each(NodeProcess::resume);
    set_at(&cluster, N2, "majority");
    cluster.nodes[N1].start();
    set_at(&cluster, N1, "recovered");
    wait_until_proven(&cluster.nodes[N1]);
    cluster
}

fn assert_majority_has_gone_on(cluster: &Cluster) {
    let held = dump(cluster);
    let keys: Vec<&[u8]> = held.iter().map(|it| &it.key[..]).collect();
    assert_eq!(keys, [&b"k"[..], b"majority"]);
}

#[test]
#[ignore = "slow"]
fn both_lines_halt_when_the_cut_heals_and_the_page_leads_back_to_the_majority() {
    let mut cluster = recovered_behind_a_cut();
    assert_alarm(&cluster, ["(n1)", "line initial (n2, n3)"]);
    let piped = cluster.kvctl(&["status"]);
    assert!(piped.stderr.contains(ALARM), "{piped:?}");
    set_cut(&cluster, false);
    for node in &mut cluster.nodes {
        eventually("the halt", || {
            node.assert_alive();
            node.log().contains("stopped serving")
        });
        assert!(node.log().contains("line initial (n2, n3)"));
    }
    let table = cluster.kvctl_line("status -o plain").ok();
    assert_eq!(table.matches("\thalted\t").count(), 3, "{table}");
    assert_alarm(&cluster, ["(n1)", "line initial (n2, n3)"]);
    for node in [N1, N2, N3] {
        let status = cluster.nodes[node].get("/status").expect("it runs").json();
        assert_eq!(status["role"], "follower", "{status}");
        assert_eq!(status["health"]["state"], "unavailable", "{status}");
        let set = cluster.kvctl_at(node, &["set", "late", "v", "--timeout", "1s"]);
        assert_ne!(set.code, 0, "{set:?}");
        let ready = cluster.nodes[node].get("/readyz").expect("it runs");
        assert_eq!(ready.code, 503);
    }
    // A restart does not end a member of the majority.
    cluster.nodes[N3].stop();
    cluster.nodes[N3].start();
    eventually("n3 to halt again", || {
        cluster.nodes[N3].assert_alive();
        cluster.nodes[N3].log().matches(ALARM).count() > 1
    });

    let printed = type_section(&mut cluster, "A recovery behind a cut");
    assert!(printed.contains("n2 may start again"), "{printed}");
    let given_up = cluster.nodes.remove(N1);
    cluster.wait_converged();
    assert_majority_has_gone_on(&cluster);
    let plan = recover(&cluster, "plan", &[&given_up.dir.join("data.old")], &[]).ok();
    assert!(plan.contains("no recovery: another history"), "{plan}");
}

/// Only n1 halts, because it has no proof yet that it serves.
#[test]
fn nodes_that_go_on_beside_a_halted_line_report_the_split() {
    let mut cluster = Cluster::start();
    set(&cluster, "before");
    cluster.wait_converged();
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    apply(&cluster, N1);
    start_old_majority(&mut cluster);
    cluster.nodes[N1].start();
    for node in &cluster.nodes {
        eventually("the node to report the split", || {
            let status = node.get("/status").map(|it| it.json()).unwrap_or_default();
            let health = &status["health"];
            let reason = health["reasons"][0].as_str().unwrap_or_default();
            health["state"] == "unavailable" && reason.starts_with(ALARM)
        });
    }
}

/// n1 is killed directly after its write. At its next start it halts before it has a leader.
#[test]
fn earlier_line_that_boots_first_halts_for_good() {
    let mut cluster = Cluster::start();
    set(&cluster, "before");
    cluster.wait_converged();
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    apply(&cluster, N1);
    cluster.nodes[N1].start();
    set_at(&cluster, N1, "recovered");
    cluster.nodes[N1].kill();
    start_old_majority(&mut cluster);
    let watch = watch_over_http(&cluster.nodes[N2]);
    cluster.nodes[N1].start();
    let halts = |node: &NodeProcess| node.log().matches("stays halted").count();
    eventually("the halts", || {
        cluster.nodes[N2..].iter().all(|node| halts(node) == 1)
    });
    read_to_end(watch);

    cluster.nodes.iter_mut().for_each(NodeProcess::stop);
    cluster.nodes[N2].start();
    cluster.nodes[N3].start();
    eventually("the stored halts", || {
        cluster.nodes[N2..].iter().all(|node| halts(node) == 2)
    });
    let read = cluster.kvctl_at(N2, &["get", "majority", "--timeout", "3s"]);
    assert_ne!(read.code, 0, "{read:?}");
    cluster
        .kvctl_at(N2, &["get", "majority", "--consistency", "local"])
        .ok();

    // The operator keeps the recovered line.
    cluster.nodes[N2..].iter_mut().for_each(NodeProcess::stop);
    cluster.nodes[N1].start();
    set_at(&cluster, N1, "kept");
    cluster.kvctl_at(N1, &["get", "recovered"]).ok();
}

/// Clients of kvd's own protocol and of HTTP go on at the other nodes. `leave` makes n1 useless.
fn assert_clients_move_on(cluster: &mut Cluster, leave: impl FnOnce(&mut Cluster)) {
    let endpoints = cluster
        .nodes
        .iter()
        .map(|node| node.address.to_string())
        .collect::<Vec<_>>()
        .join(",");
    let start = |line: String| {
        let line = format!("{line} --endpoints {endpoints}");
        Background::start(cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>()))
    };
    let grant = |ttl| {
        cluster
            .kvctl_at(N2, &["lease", "grant", "--ttl", ttl])
            .ok()
            .trim()
            .to_owned()
    };
    let lease = grant("5s");
    cluster
        .kvctl_at(N2, &["set", "held", "v", "--lease", &lease])
        .ok();
    let _holder = start(format!("lease keep-alive {lease}"));
    let watcher = start("watch after".to_owned());
    leave(cluster);
    let renewal = read_to_end(request(
        &cluster.nodes[N1],
        &format!("POST /lease/{lease}/renew"),
    ));
    assert!(renewal.starts_with("HTTP/1.1 503"), "{renewal}");
    cluster
        .kvctl_at(N2, &["set", "clock", "v", "--ttl", "7s"])
        .ok();
    eventually("a longer lease to expire", || {
        cluster.kvctl_at(N2, &["get", "clock"]).code == 1
    });
    cluster.kvctl_at(N2, &["get", "held"]).ok();
    set_at(cluster, N2, "after");
    watcher.wait_for_line("the change", |line| line.contains("after"));
}

#[test]
#[ignore = "slow"]
fn clients_move_on_from_a_halted_node() {
    let mut cluster = Cluster::start();
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    apply(&cluster, N1);
    start_old_majority(&mut cluster);
    cluster.nodes[N1].start();
    cluster.nodes[N1].wait_logged("stopped serving");
    assert_clients_move_on(&mut cluster, |_| {});
}

#[test]
#[ignore = "slow"]
fn clients_move_on_from_a_removed_node() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["leader", "transfer", "n1"]).ok();
    assert_clients_move_on(&mut cluster, |cluster| {
        let watch = watch_over_http(&cluster.nodes[N1]);
        cluster
            .kvctl(&["member", "remove", "n1", "--confirm", "n1"])
            .ok();
        read_to_end(watch);
    });
}

/// The majority is down when the cut heals, so its nodes meet the recovered line without a leader.
#[test]
#[ignore = "slow"]
fn members_that_a_mistaken_recovery_has_ended_are_readmitted() {
    let mut cluster = recovered_behind_a_cut();
    cluster.nodes[N2].kill();
    cluster.nodes[N3].kill();
    set_cut(&cluster, false);
    for node in [N2, N3] {
        assert_shut_out(&mut cluster.nodes[node]);
    }
    let (n1, n2) = (cluster.nodes[N1].dir.clone(), cluster.nodes[N2].dir.clone());
    let early = recover(&cluster, "readmit", &[&n2], &[]);
    assert_refused(early, 2, &["still runs on n1"]);
    let (tls, away) = (n2.join("tls"), n2.join("tls.away"));
    std::fs::rename(&tls, &away).expect("the test owns the directory");
    let unasked = recover(&cluster, "readmit", &[&n2], &[]);
    assert_refused(unasked, 2, &["not known", "--abandon n1,n3"]);
    std::fs::rename(&away, &tls).expect("the test owns the directory");
    let second = recover(&cluster, "apply", &[&n2], &["--confirm", "test"]);
    assert_refused(second, 2, &["another history", "--abandon n1"]);

    cluster.nodes[N1].stop();
    let plan = recover(&cluster, "plan", &[&n2], &[]).ok();
    assert!(plan.contains("a mistake: kvd recover readmit"), "{plan}");
    let plan = recover(&cluster, "plan", &[&n2, &n1], &[]).ok();
    assert!(plan.contains("n1/data (n1)"), "{plan}");
    assert!(plan.contains("of an earlier history"), "{plan}");
    cluster.nodes[N1].start();
    cluster.nodes[N1].wait_listening();

    type_section(&mut cluster, "A recovery behind a cut");
    cluster.nodes.remove(N1);
    cluster.wait_converged();
    assert_majority_has_gone_on(&cluster);
}

#[test]
#[ignore = "slow"]
fn two_survivors_that_were_both_recovered_raise_the_alarm() {
    let mut cluster = Cluster::builder().nodes(5).build();
    set(&cluster, "before");
    cluster.wait_converged();
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.nodes.truncate(2);
    apply(&cluster, N1);
    apply(&cluster, N2);
    cluster.nodes[N1].start();
    set_at(&cluster, N1, "first");
    wait_until_proven(&cluster.nodes[N1]);
    cluster.nodes[N2].start();
    cluster.nodes[N2].wait_listening();
    assert_alarm(&cluster, ["(n1)", "(n2)"]);
    for node in &cluster.nodes {
        node.wait_logged(ALARM);
    }
    let set = cluster.kvctl_at(N2, &["set", "second", "v", "--timeout", "1s"]);
    assert_ne!(set.code, 0, "{set:?}");

    type_section(&mut cluster, "Two survivors");
    let saved = cluster.kvctl(&["backup", "inspect", "n2.kvdbackup", "-o", "json"]);
    assert_eq!(saved.json()["node"], "n2");
    cluster.kvctl(&["get", "first"]).ok();
    cluster.nodes[N1].stop();
    let dirs = [
        cluster.nodes[N1].data_dir(),
        cluster.nodes[N2].dir.join("data.old"),
    ];
    let both = recover(&cluster, "plan", &[&dirs[0], &dirs[1]], &[]);
    assert_refused(both, 2, &["each has writes that the other lacks"]);
}

/// Both lines have the same node, and neither knows the address of the other.
#[test]
fn two_recoveries_from_copies_of_one_directory_raise_the_alarm() {
    let mut cluster = Cluster::start();
    let twin = crate::storage::copies::snapshot(&cluster, N1, "twin");
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    cluster.nodes.truncate(1);
    cluster.nodes.push(twin);
    apply(&cluster, 0);
    apply(&cluster, 1);
    cluster.start_all();
    set_at(&cluster, 0, "one");
    set_at(&cluster, 1, "other");
    let both = format!("{},{}", cluster.nodes[0].address, cluster.nodes[1].address);
    let health = cluster
        .kvctl(&["health", "--endpoints", &both])
        .expect_code(1);
    assert!(health.text().contains(ALARM), "{}", health.text());
}

/// The leader hangs, and is taken for lost. When it wakes, it believes for a moment that it leads.
#[test]
#[ignore = "slow"]
fn lost_leader_that_wakes_alone_ends_and_halts_nobody() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let (survivor, lost) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.nodes[leader].pause();
    cluster.nodes[lost].kill();
    cluster.nodes[survivor].kill();
    apply(&cluster, survivor);
    cluster.nodes[survivor].start();
    set_at(&cluster, survivor, "recovered");
    wait_until_proven(&cluster.nodes[survivor]);
    cluster.nodes[leader].resume();
    assert_eq!(cluster.nodes[leader].wait_exit(PATIENCE).code(), Some(76));
    set_at(&cluster, survivor, "after");
    assert!(!cluster.nodes[survivor].log().contains(ALARM));
}

/// n1 is down while n4 and n5 take the places of n2 and n3.
#[test]
fn members_that_the_survivor_never_knew_are_refused() {
    let mut cluster = Cluster::start();
    set(&cluster, "before");
    cluster.wait_converged();
    cluster.nodes[N1].stop();
    cluster.add_nodes(&["n4", "n5"], &["add"]);
    let voters = |cluster: &Cluster| {
        let status = cluster.nodes[3].get("/status")?.json();
        Some(status["voters"].as_array()?.len())
    };
    eventually("five voters", || voters(&cluster) == Some(5));
    // n1 learns of them only from the members that it knows.
    let dir = cluster.nodes[N1].dir.clone();
    let plan = recover(&cluster, "plan", &[&dir], &[]).ok();
    for name in ["n2", "n3"] {
        wait_for("the removal", PATIENCE, || {
            let words = ["member", "remove", name, "--confirm", name];
            (cluster.kvctl_at(3, &words).code == 0).then_some(())
        });
    }
    for node in &mut cluster.nodes[1..] {
        node.kill();
    }
    apply(&cluster, N1);
    cluster.nodes[N1].start();
    set_at(&cluster, N1, "recovered");

    for node in &mut cluster.nodes[3..] {
        node.start();
    }
    for node in &mut cluster.nodes[3..] {
        let status = node.wait_exit(PATIENCE);
        assert_eq!(status.code(), Some(76), "{}", node.log_tail());
        assert_shut_out(node);
    }
    assert!(plan.contains("n5            answers"), "{plan}");
    type_section(&mut cluster, "A lost server comes back");
}
