//! Nodes without bundles find their place after an absence, at an entry of `etcdctl`, or beside a
//! second cluster.

use std::net::SocketAddr;

use kvd_tests::{SelfStarted, eventually, free_port, http_request};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::self_start::founded;

/// Five voters, of which n5 has been off while these lost their volumes, one after the other.
fn replaced_without_n5(replaced: &[usize]) -> SelfStarted {
    let mut cluster = founded();
    cluster.start(&[4, 5]);
    cluster.wait_whole();
    cluster.nodes.remove(&5);
    for &node in replaced {
        cluster.wipe(&[node]);
        cluster.start(&[node]);
        eventually("the new node to vote", || {
            let listed = cluster.run(node, "kvctl member list --timeout 2s").text();
            listed.matches("voter").count() == 5
        });
    }
    cluster
}

#[test]
#[ignore = "slow"]
fn majority_serves_although_one_of_them_has_missed_the_others() {
    let mut cluster = replaced_without_n5(&[1, 2]);
    cluster.nodes.retain(|node, _| *node < 3);
    cluster.start(&[5]);
    eventually("a write", || {
        cluster.run(5, "kvctl set shape round --timeout 2s").code == 0
    });
    assert_eq!(cluster.run(5, "kvctl get color").ok().trim(), "red");
}

#[test]
#[ignore = "slow"]
fn member_returns_although_it_knows_no_present_member() {
    let mut cluster = replaced_without_n5(&[1, 2, 3, 4]);
    cluster.start(&[5]);
    cluster.wait_whole();
}

/// Starts a node with one more listener, and returns that.
fn start_with(cluster: &mut SelfStarted, node: usize, flag: &str) -> SocketAddr {
    let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let started = cluster.spawn(node, &format!("exec kvd run {flag} {address}"));
    cluster.nodes.insert(node, started);
    address
}

fn call(port: SocketAddr, method: &str, request: &Value) -> Value {
    let (path, body) = (format!("/v3/cluster/member/{method}"), request.to_string());
    let answer = http_request(port, "POST", &path, &[], body.as_bytes()).expect("the node runs");
    assert_eq!(answer.code, 200, "{}", answer.text());
    answer.json()
}

#[test]
#[ignore = "slow"]
fn empty_node_takes_over_the_learner_that_etcdctl_has_added() {
    let mut cluster = SelfStarted::alone();
    cluster
        .settings
        .insert("KVD_ETCD_ANONYMOUS_ADMIN", "true".into());
    let first = start_with(&mut cluster, 1, "--etcd-listen");
    cluster.wait_whole();
    let urls = [format!("http://{}", cluster.address(2))];
    let added = call(first, "add", &json!({"peerURLs": urls, "isLearner": true}));

    let learner = |cluster: &mut SelfStarted| {
        let port = start_with(cluster, 2, "--etcd-listen");
        // It has published its URL, so it has caught up.
        let is_new = |it: &&Value| it["clientURLs"] == json!([format!("http://{port}")]);
        let listed = || {
            let members = call(first, "list", &json!({}))["members"].take();
            members.as_array()?.iter().find(is_new).cloned()
        };
        eventually("n2 to be listed", || listed().is_some());
        let health = http_request(port, "GET", "/health", &[], b"").unwrap();
        assert_eq!(health.code, 200, "{}", health.text());
        cluster.wipe(&[2]);
        cluster.run(1, "kvctl set color red").ok();
        let member = listed().unwrap();
        assert!(member["name"] == "n2" && member["isLearner"] == true);
        member["ID"].clone()
    };
    assert_eq!(learner(&mut cluster), added["member"]["ID"]);
    assert_ne!(learner(&mut cluster), added["member"]["ID"]);
}

#[test]
#[ignore = "slow"]
fn two_clusters_with_one_secret_both_report_it() {
    let mut cluster = SelfStarted::alone();
    cluster.start(&[1, 3]);
    let old = start_with(&mut cluster, 2, "--http-listen");
    cluster.wait_whole();
    cluster.wipe(&[1]);
    let send = |cluster: &mut SelfStarted, signal| {
        for node in cluster.nodes.values_mut() {
            node.send(signal);
        }
    };
    send(&mut cluster, Signal::STOP);
    let new = start_with(&mut cluster, 1, "--http-listen");
    // Until it serves, the node would give up its draft and join the others.
    eventually("the second cluster to serve", || {
        http_request(new, "GET", "/readyz", &[], b"").is_ok_and(|it| it.code == 200)
    });
    send(&mut cluster, Signal::CONT);

    let has_metric = |port, value: u8| {
        let metrics = http_request(port, "GET", "/metrics", &[], b"");
        metrics.is_ok_and(|it| it.text().contains(&format!("kvd_cluster_conflict {value}")))
    };
    for (node, port) in [(1, new), (2, old)] {
        for command in ["kvctl health", "kvctl status -o json"] {
            eventually(&format!("{command} on n{node} to report it"), || {
                let told = cluster.run(node, command).text();
                told.contains("a second cluster runs beside this one")
            });
        }
        eventually("the metric", || has_metric(port, 1));
    }
    cluster.nodes.remove(&1);
    eventually("the alarm to end", || has_metric(old, 0));
}
