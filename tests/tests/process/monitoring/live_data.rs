//! Tests the answers from which the live page of a node is drawn.

use kvd_tests::{Cluster, Load, PATIENCE, eventually, wait_for};
use serde_json::Value;

#[test]
fn node_reports_members_and_events_as_they_are() {
    let mut cluster = Cluster::steady();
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

/// The answer for the page of a node, as soon as it passes a test.
fn page_data(cluster: &Cluster, node: usize, what: &str, passes: impl Fn(&Value) -> bool) -> Value {
    wait_for(what, PATIENCE, || {
        Some(cluster.nodes[node].get("/page.json")?.json()).filter(&passes)
    })
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

#[test]
fn follower_has_the_writes_and_events_of_a_leader_that_hangs_and_dies() {
    let mut cluster = Cluster::steady();
    let old = cluster.leader();
    let (asked, name) = ((old + 1) % 3, cluster.nodes[old].name.clone());
    let load = Load::writing(&cluster, 1, "live");
    let before = page_data(&cluster, asked, "writes", |it| it["writes"][1].is_object());
    drop(load.finish());
    assert!(before["writes"][0]["count"].as_u64() > Some(0), "{before}");
    assert!(
        before["writes"][0]["mean_us"].as_u64() > Some(0),
        "{before}"
    );

    let is_silent = |data: &Value| {
        let is_old = |node: &&Value| node["name"] == *name;
        let node = list(&data["nodes"]).iter().find(is_old);
        node.is_some_and(|node| node["silent"] == true)
    };
    cluster.nodes[old].pause();
    page_data(&cluster, asked, "the hanging node", is_silent);
    cluster.nodes[old].kill();
    let after = page_data(&cluster, asked, "the failover", |data| {
        let last = list(&data["reigns"]).last();
        is_silent(data) && last.is_some_and(|reign| reign["node"] != *name)
    });
    assert_ne!(after["health"]["state"], "healthy", "{after}");
    assert!(!list(&after["outages"]).is_empty(), "{after}");
    assert_eq!(after["writes"][0], before["writes"][0]);
    for node in &cluster.nodes {
        let is_own = |event: &Value| event["node"] == *node.name;
        assert!(list(&after["events"]).iter().any(is_own), "{after}");
    }
}

#[test]
fn pages_that_ask_at_the_same_time_share_an_answer() {
    let cluster = Cluster::builder().nodes(1).build();
    let made = || {
        cluster.nodes[0]
            .get("/page.json")
            .expect("an answer")
            .json()["now_us"]
            .clone()
    };
    eventually("the same answer twice", || made() == made());
    let first = made();
    eventually("a new answer", || made() != first);
}

/// The marks of one kind in the lane of a node.
fn marks<'a>(data: &'a Value, node: &str, trouble: &str) -> Vec<&'a Value> {
    let all = list(&data["marks"]).iter();
    all.filter(|it| it["node"] == node && it["trouble"] == trouble)
        .collect()
}

fn has_text(value: &Value, words: &str) -> bool {
    value.as_str().is_some_and(|text| text.contains(words))
}

#[test]
fn past_outlasts_several_restarts_of_all_nodes() {
    let mut cluster = Cluster::start();
    cluster.kvctl_line("set color red --timeout 60s").ok();
    let before = page_data(&cluster, 2, "the write", |it| it["writes"][0].is_object());
    for node in [0, 1, 2, 0, 1, 2] {
        cluster.nodes[node].stop();
        cluster.nodes[node].start();
        cluster.wait_converged();
    }
    let after = page_data(&cluster, 2, "two stops of each node", |data| {
        let mut nodes = cluster.nodes.iter();
        // The others tell of the stops of a node before its own records are fetched.
        let is_fetched = |name: &str| list(&data["events"]).iter().any(|it| it["node"] == name);
        nodes.all(|it| is_fetched(&it.name) && marks(data, &it.name, "stop").len() == 2)
    });
    assert_eq!(after["writes"][0], before["writes"][0]);
    assert_eq!(
        after["reigns"][0]["from_us"],
        before["reigns"][0]["from_us"]
    );
    assert!(marks(&after, "n1", "unrecorded").is_empty(), "{after}");
}

#[test]
fn writes_of_a_leader_whose_recorder_is_turned_off_are_unknown() {
    let mut cluster = Cluster::start();
    cluster.wait_converged();
    let has_records = |data: &Value| list(&data["events"]).iter().any(|it| it["node"] == "n2");
    page_data(&cluster, 0, "records of n2", has_records);
    cluster.nodes[1].stop();
    cluster.nodes[1].configure(&[("recorder", "max_bytes", 0.into())]);
    cluster.nodes[1].start();
    cluster.wait_converged();
    for asked in [0, 1] {
        page_data(&cluster, asked, "unknown writes", |data| {
            if data["health"]["leader"] != "n2" {
                drop(cluster.kvctl_line("leader transfer n2"));
            }
            let mut unknown = data["unknown_writes"].as_array().into_iter().flatten();
            unknown.any(|it| it["node"] == "n2" && it["to_us"] == data["now_us"])
        });
    }
}

#[test]
fn node_that_reaches_nobody_claims_no_outage() {
    let mut cluster = Cluster::start();
    cluster.wait_converged();
    let own = (cluster.leader() + 1) % 3;
    for other in [1, 2] {
        cluster.nodes[(own + other) % 3].pause();
    }
    let data = page_data(&cluster, own, "an unseen outage", |data| {
        let last = list(&data["outages"]).last();
        last.is_some_and(|it| it["kind"] == "unseen") && data["unknown_writes"][0].is_object()
    });
    let doubt = format!("{} reaches no other member", cluster.nodes[own].name);
    assert!(has_text(&data["headline"], &doubt), "{data}");
    assert!(has_text(&data["present"], &doubt), "{data}");
    assert!(has_text(&data["why"]["slow"], "not known"), "{data}");
}

#[test]
#[ignore = "slow"]
fn halted_node_names_no_leader_of_the_past() {
    let mut cluster = Cluster::start();
    cluster.wait_converged();
    let own = (cluster.leader() + 1) % 3;
    let others = [(own + 1) % 3, (own + 2) % 3];
    for node in [own, others[0], others[1]] {
        cluster.nodes[node].stop();
    }
    let dir = cluster.nodes[own].data_dir().display().to_string();
    let words = ["recover", "apply", &dir, "--confirm", "test"];
    cluster.kvd(&words).ok();
    for node in others {
        cluster.nodes[node].start();
    }
    cluster
        .kvctl_at(others[0], &["set", "color", "red", "--timeout", "60s"])
        .ok();
    cluster.nodes[own].start();
    let data = page_data(&cluster, own, "the halt", |data| {
        data["nodes"][0]["halted"] == true && data["health"]["leader"].is_null()
    });
    assert!(has_text(&data["present"], "knows no leader"), "{data}");
}
