//! Opens the live page of a node and the page of a timeline in headless Chromium. Without Chromium
//! these tests are skipped.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use kvd_sim::process::{
    Cluster, HttpAnswer, PATIENCE, eventually, http_request, open_page, wait_for,
};
use kvd_timeline::{NodeRecords, Story, draw_html};
use serde_json::{Value, json};

/// A name that becomes an element if it is not treated as text.
const HOSTILE: &str = "<img src=x onerror=\"document.title='broken'\">";

#[test]
fn live_page_shows_members_and_events_as_they_are() {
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

    let Some(page) = open_page(&format!("http://{}/", leader.http)) else {
        return;
    };
    for expected in [
        "<title>test: healthy</title>".to_owned(),
        format!("Healthy: {} leads", leader.name),
        format!("<li>{dead}: no connection").replace("<li>", "<li class=\"trouble\">"),
        format!("<td class=\"trouble\">lost the link to {dead}</td>"),
    ] {
        assert!(page.contains(&expected), "{expected} is not in {page}");
    }
}

/// Serves the page of a node with other data: twice, and then as a node that cannot answer.
fn serve(page: &HttpAnswer, cluster: &Value, events: &Value) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback");
    let address = listener.local_addr().expect("it is bound");
    let policy = page.header("Content-Security-Policy").expect("a policy");
    let (page, cluster, events) = (page.text(), cluster.to_string(), events.to_string());
    std::thread::spawn(move || {
        let mut answers = 0;
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { continue };
            let mut request = [0; 4096];
            let length = stream.read(&mut request).unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..length]);
            let (code, kind, body) = if request.starts_with("GET / ") {
                (200, "text/html", &page)
            } else if request.starts_with("GET /cluster") {
                answers += 1;
                let code = if answers <= 2 { 200 } else { 503 };
                (code, "application/json", &cluster)
            } else {
                (200, "application/json", &events)
            };
            let bytes = body.len();
            // The browser may have closed the connection.
            let _ = write!(
                stream,
                "HTTP/1.1 {code} X\r\nConnection: close\r\nContent-Type: {kind}\r\n\
                 Content-Security-Policy: {policy}\r\nContent-Length: {bytes}\r\n\r\n{body}"
            );
        }
    });
    format!("http://{address}/")
}

#[test]
fn names_on_the_live_page_stay_text_and_a_silent_node_is_reported() {
    let cluster = Cluster::builder().nodes(1).build();
    let page = http_request(cluster.nodes[0].http, "GET", "/", &[], b"").expect("an answer");
    let mut told = cluster.nodes[0].get("/cluster").expect("an answer").json();
    told["cluster"]["name"] = HOSTILE.into();
    told["nodes"][0]["name"] = HOSTILE.into();
    told["warnings"] = json!([HOSTILE]);
    let event = json!({ "n": 1, "t": 1, "node": HOSTILE, "event": HOSTILE, "text": HOSTILE });
    let events = json!({ "v": 1, "events": [event] });
    let Some(page) = open_page(&serve(&page, &told, &events)) else {
        return;
    };
    assert!(page.contains("<title>kvd: no answer</title>"), "{page}");
    assert!(page.contains("The node has not answered since"), "{page}");
    assert!(!page.contains("<img"), "{page}");
    // Heading, warning, member and event.
    assert!(page.matches("&lt;img").count() >= 4, "{page}");
}

#[test]
fn timeline_works_in_a_browser_and_names_stay_text() {
    let name = serde_json::to_string(HOSTILE).expect("text");
    let line = |n: u64, event: &str| {
        format!("{{\"n\":{n},\"t\":{n},\"node\":\"n2\",\"boot\":1,\"event\":{event}}}\n")
    };
    let lines = [
        line(1, &format!("\"vote_granted\",\"term\":2,\"to\":{name}")),
        line(2, "\"stopping\""),
    ];
    let nodes = vec![
        NodeRecords::missing(HOSTILE, "it is down"),
        NodeRecords::parse("n2", lines.concat().as_bytes()),
    ];
    let dir = tempfile::tempdir().expect("a directory for a test");
    let file = dir.path().join("timeline.html");
    fs::write(&file, draw_html(&Story::merge(nodes))).expect("our directory");

    // The part after the number sign is a filter.
    let Some(page) = open_page(&format!("file://{}#vote%20for", file.display())) else {
        return;
    };
    assert!(page.contains("<title>kvd timeline</title>"), "{page}");
    let row = |class: &str| page.contains(&format!("<tr class=\"{class}\">"));
    let hidden = |class: &str| page.contains(&format!("<tr class=\"{class}\" hidden=\"\">"));
    assert!(row("election") && hidden("node"), "{page}");
}
