//! Tests the answers from which the live page of a node is drawn.

use kvd_tests::{Cluster, PATIENCE, eventually, wait_for};
use serde_json::Value;

#[test]
fn node_reports_members_and_events_as_they_are() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "color", "red"]).ok();
    let leader = cluster.leader();
    let dead = (leader + 1) % 3;
    cluster.nodes[dead].kill();
    let (leader, dead) = (&cluster.nodes[leader], &cluster.nodes[dead].name);
    let get = |path: &str| leader.get(path).expect("an answer");
    eventually("the node to be unreachable", || {
        get("/cluster").json()["nodes"]
            .as_array()
            .is_some_and(|nodes| {
                let gone = |node: &Value| node["name"] == **dead && node["reachable"] == false;
                nodes.iter().any(gone)
            })
    });
    let told = get("/cluster").json();
    assert_eq!(told["cluster"]["healthy"], true, "{told}");
    assert_eq!(told["cluster"]["leader"], *leader.name, "{told}");
    let others = told["nodes"].as_array().expect("a list").iter();
    let disks = others.filter(|node| node["storage"]["disk_free_bytes"].as_u64() > Some(0));
    assert_eq!(disks.count(), 2, "{told}");
    let events = |path: &str| {
        let answer = get(path).json();
        assert_eq!(answer["v"], 1, "{answer}");
        answer["events"].as_array().expect("a list").clone()
    };
    // A node is unreachable for requests before its link has timed out.
    let lost = wait_for("the link to be lost", PATIENCE, || {
        let is_loss = |event: &Value| event["event"] == "link_down" && event["peer"] == **dead;
        events("/events").into_iter().find(is_loss)
    });
    assert_eq!(lost["text"], format!("lost the link to {dead}"));
    // The node may record more events between two requests.
    let all = events("/events");
    let newer = events(&format!("/events?after={}", all[0]["n"]));
    assert!(newer.starts_with(&all[1..]), "{newer:?} of {all:?}");
    assert!(events(&format!("/events?after={}", u64::MAX)).is_empty());
    assert_eq!(get("/events?since=1").code, 400);
}
