//! Tests adding, replacing and removing members under load, with `kvctl member`.

use kvd_tests::{Cluster, Load, NodeProcess, NodeView, eventually, wait_for};
use serde_json::Value;

fn members(cluster: &Cluster) -> Value {
    cluster.kvctl(&["member", "list", "-o", "json"]).json()
}

fn state_of(cluster: &Cluster, name: &str) -> Option<String> {
    let table = members(cluster);
    let members = table["members"].as_array().expect("a list").clone();
    let member = members.into_iter().find(|member| member["name"] == name)?;
    member["state"].as_str().map(str::to_owned)
}

fn wait_voter(cluster: &Cluster, name: &str) {
    let what = format!("{name} to vote");
    eventually(&what, || {
        state_of(cluster, name).as_deref() == Some("voter")
    });
}

/// Waits until a removed node reports that it was removed, at its HTTP endpoint and in its log
/// output.
fn wait_told(node: &NodeProcess) {
    let what = format!("{} to know that it was removed", node.name);
    let view = wait_for(&what, kvd_tests::PATIENCE, || {
        let answer = node.get("/status")?;
        let view = NodeView::parse(&answer.json());
        (view.role == "removed").then_some(view)
    });
    assert_eq!(view.name, node.name);
    node.wait_logged("was removed from the cluster");
}

/// Scenario 22, and more: a fourth node joins three nodes under load and becomes a voter; then the
/// leader is removed. No write is lost, and after a restart the nodes still know the members.
#[test]
#[ignore = "slow"]
fn a_fourth_node_joins_and_the_leader_leaves_under_load() {
    let mut cluster = Cluster::start();
    let load = Load::writing(&cluster, 4, "load/");
    load.wait_for_more(100);
    cluster.add_node("n4", &["add"]);
    wait_voter(&cluster, "n4");
    let quorum = members(&cluster)["quorum"].clone();
    assert_eq!(
        (quorum["voters"].as_u64(), quorum["quorum"].as_u64()),
        (Some(4), Some(3))
    );
    load.wait_for_more(100);

    let leader = cluster.leader();
    let name = cluster.nodes[leader].name.clone();
    let removed = cluster
        .kvctl(&["member", "remove", &name, "-o", "json"])
        .json();
    assert_eq!(removed["before"]["quorum"], 3);
    assert_eq!(removed["after"]["voters"], 3);
    let mut former = cluster.nodes.remove(leader);
    load.wait_for_more(100);
    wait_told(&former);
    former.assert_alive();
    load.finish().check(&kvd_tests::dump(&cluster));
    cluster.wait_converged();
    assert_eq!(state_of(&cluster, &name), None);

    // The nodes must have stored the members: n4 and the removed node have never received a
    // snapshot with the member table.
    for node in &mut cluster.nodes {
        node.kill();
    }
    former.kill();
    former.start();
    cluster.start_all();
    cluster.leader();
    wait_told(&former);
    cluster.kvctl(&["set", "after", "restart"]).ok();
    cluster.wait_converged();
    former.assert_alive();
}

/// Case 30: one of three nodes is lost, and a new node replaces it under load. If the lost node
/// comes back, it is told that it was removed, and does not disturb the others.
#[test]
fn a_dead_member_is_replaced_under_load() {
    let mut cluster = Cluster::steady();
    let load = Load::writing(&cluster, 4, "load/");
    load.wait_for_more(50);
    let dead = (cluster.leader() + 1) % 3;
    let old = cluster.nodes[dead].name.clone();
    cluster.nodes[dead].kill();
    load.wait_for_more(50);
    let mut corpse = cluster.nodes.remove(dead);
    cluster.add_node("n4", &["replace", &old]);
    wait_voter(&cluster, "n4");
    assert_eq!(state_of(&cluster, &old), None);
    load.wait_for_more(50);
    let leader = cluster.leader();
    let term = cluster.view(leader).expect("it runs").term;

    corpse.start();
    wait_told(&corpse);
    load.wait_for_more(50);
    let leader = cluster.leader();
    assert_eq!(
        cluster.view(leader).expect("it runs").term,
        term,
        "the old node disturbed the others"
    );
    corpse.assert_alive();
    load.finish().check(&kvd_tests::dump(&cluster));
    cluster.wait_converged();
    let again = cluster.kvctl(&[
        "member",
        "add",
        &format!("{old}=127.0.0.1:1"),
        "--id",
        &id_of(&corpse),
    ]);
    let again = again.expect_code(7);
    assert!(
        again.stderr.contains("can never come back"),
        "{}",
        again.stderr
    );
}

/// The id that a node reports.
fn id_of(node: &NodeProcess) -> String {
    let answer = node.get("/status").expect("it runs");
    answer.json()["id"].as_str().expect("an id").to_owned()
}

/// Impossible changes are refused with a reason and an exit code, and change nothing.
#[test]
fn changes_that_cannot_be_are_refused() {
    let mut cluster = Cluster::steady();
    let leader = cluster.leader();
    let (down, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let other = cluster.nodes[other].name.clone();
    let bundle = cluster.secrets().join("n4.kvd");
    let bundle = bundle.display().to_string();
    let before = members(&cluster);

    let cases: [(&[&str], i32, &str); 5] = [
        (&["member", "remove", "n9"], 7, "no member is called n9"),
        (
            &["member", "remove", &other, "--confirm", "n9"],
            2,
            "--confirm does not name",
        ),
        (&["member", "promote", "n9"], 7, "no member is called n9"),
        (
            &["member", "add", "n4=0.0.0.0:1", "--bundle", &bundle],
            7,
            "none that others can reach",
        ),
        (
            &[
                "member",
                "add",
                "n4=127.0.0.1:1",
                "n5=127.0.0.1:2",
                "--bundle",
                &bundle,
            ],
            2,
            "bundle",
        ),
    ];
    for (words, code, why) in cases {
        let ran = cluster.kvctl(words).expect_code(code);
        assert!(ran.stderr.contains(why), "{}", ran.stderr);
    }
    assert!(!std::path::Path::new(&bundle).exists());
    let dry = cluster
        .kvctl(&["member", "remove", &other, "--dry-run", "-o", "json"])
        .json();
    assert_eq!(
        (dry["dry_run"].as_bool(), dry["after"]["voters"].as_u64()),
        (Some(true), Some(2))
    );

    cluster.nodes[down].kill();
    eventually("the leader to notice", || {
        let table = cluster
            .kvctl_at(leader, &["member", "list", "-o", "json"])
            .json();
        table["quorum"]["reachable"] == 2
    });
    let ran = cluster.kvctl(&["member", "remove", &other]).expect_code(7);
    assert!(
        ran.stderr
            .contains("would lose the quorum: 1 of the 2 voters"),
        "{}",
        ran.stderr
    );
    cluster.nodes[down].start();
    eventually("all to be as before", || {
        let table = members(&cluster);
        table["members"].as_array().map(Vec::len) == before["members"].as_array().map(Vec::len)
            && table["quorum"] == before["quorum"]
    });
}

/// The configurations that this node has proposed as leader, according to its log output.
fn proposed(node: &NodeProcess) -> Vec<String> {
    let log = node.log();
    let lines = log
        .lines()
        .filter(|it| it.contains("change of members proposed"));
    lines.map(str::to_owned).collect()
}

/// Scenarios 20 and 21: two nodes join five with one command and become voters; then two are
/// removed with one command, through one joint configuration. Writes continue, and the removed
/// nodes are told.
#[test]
#[ignore = "slow"]
fn two_nodes_join_five_at_once_and_two_leave_at_once_under_load() {
    let mut cluster = Cluster::builder().nodes(5).steady().build();
    let load = Load::writing(&cluster, 4, "load/");
    load.wait_for_more(50);
    let leader = cluster.leader();
    cluster.add_nodes(&["n6", "n7"], &["add"]);
    wait_voter(&cluster, "n6");
    wait_voter(&cluster, "n7");
    assert_eq!(members(&cluster)["quorum"]["quorum"], 4);
    load.wait_for_more(50);

    let before = proposed(&cluster.nodes[leader]);
    let added = before.first().expect("the leader has added them");
    let learners = added.split("learners").nth(1).unwrap_or_default();
    assert_eq!(
        learners.matches('n').count(),
        2,
        "both with one entry: {added}"
    );
    let leavers = [(leader + 1) % 5, (leader + 2) % 5].map(|node| cluster.nodes[node].name.clone());
    let removed = cluster.kvctl(&["member", "remove", &leavers[0], &leavers[1], "-o", "json"]);
    assert_eq!(removed.json()["after"]["voters"], 5);
    eventually("both steps in the log output", || {
        proposed(&cluster.nodes[leader]).len() >= before.len() + 2
    });
    let steps = proposed(&cluster.nodes[leader]).split_off(before.len());
    let joint: Vec<bool> = steps.iter().map(|it| it.contains("outgoing")).collect();
    assert_eq!(joint, [true, false], "{steps:?}");
    load.wait_for_more(50);
    let mut former = Vec::new();
    for name in &leavers {
        let place = cluster.nodes.iter().position(|node| node.name == *name);
        former.push(cluster.nodes.remove(place.expect("it was started")));
        assert_eq!(state_of(&cluster, name), None);
    }
    for node in &mut former {
        wait_told(node);
        node.assert_alive();
    }
    load.wait_for_more(50);
    load.finish().check(&kvd_tests::dump(&cluster));
    cluster.wait_converged();
}

/// The first run may end before or after the cluster has taken the change.
#[test]
fn replace_that_is_repeated_goes_on_with_its_bundle() {
    let mut cluster = Cluster::start();
    cluster.leader();
    let replace = |address: &str| {
        cluster.kvctl_line(&format!("member replace n3 n4={address} --bundle n4.kvd"))
    };
    let file = cluster.home().join("n4.kvd");
    std::fs::write(&file, "notes").unwrap();
    let refused = replace("127.0.0.1:7004").expect_code(2).stderr;
    assert!(refused.contains("move the file away"), "{refused}");
    assert_eq!(std::fs::read(&file).unwrap(), b"notes");
    assert_eq!(state_of(&cluster, "n4"), None);

    std::fs::remove_file(&file).unwrap();
    replace("127.0.0.1:7004").ok();
    let bundle = std::fs::read(&file).unwrap();
    let repeated = replace("127.0.0.1:7004").ok();
    assert!(repeated.contains("n4.kvd"), "{repeated}");

    cluster.kvctl_line("member remove n4 --confirm n4").ok();
    let refused = replace("127.0.0.1:7004").expect_code(7).stderr;
    assert!(
        refused.contains("n4.kvd is from an earlier run"),
        "{refused}"
    );
    replace("127.0.0.1:7005").expect_code(2);
    assert_eq!(std::fs::read(&file).unwrap(), bundle);
}

/// The leader still has its link to the dead node.
#[test]
fn removal_directly_after_the_death_of_another_voter_is_refused() {
    let mut cluster = Cluster::steady();
    let leader = cluster.leader();
    let (dead, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let name = cluster.nodes[other].name.clone();
    cluster.nodes[dead].kill();
    let remove = ["member", "remove", &name, "--confirm", &name];
    cluster.kvctl_at(leader, &remove).expect_code(7);
    cluster.kvctl(&["set", "k", "v"]).ok();
}
