//! Opens the live page of a node and the page of a timeline in headless Chromium.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use kvd_tests::{Cluster, HttpAnswer, eventually, http_request};
use kvd_timeline::{NodeRecords, Story, draw_html};
use serde_json::{Value, json};
use test_tier::{need_programs, skip};

use crate::chromium::open_page;

/// A name that becomes an element if it is not treated as text.
const HOSTILE: &str = "<img src=x onerror=\"document.title='broken'\">";

#[test]
fn live_page_shows_members_and_events_as_they_are() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "color", "red"]).ok();
    let leader = cluster.leader();
    let dead = (leader + 1) % 3;
    cluster.nodes[dead].kill();
    let (leader, dead) = (&cluster.nodes[leader], &cluster.nodes[dead].name);
    let lost = format!("lost the link to {dead}");
    eventually("the link to be lost", || {
        leader
            .get("/events")
            .is_some_and(|it| it.text().contains(&lost))
    });

    let page = open_page(&format!("http://{}/", leader.http));
    for expected in [
        "<title>test: healthy</title>".to_owned(),
        format!("Healthy: {} leads", leader.name),
        format!("<li>{dead}: no connection").replace("<li>", "<li class=\"trouble\">"),
        format!("<td class=\"trouble\">{lost}</td>"),
    ] {
        assert!(page.contains(&expected), "{expected} is not in {page}");
    }
}

#[test]
fn page_of_another_origin_runs_no_value_and_learns_no_key() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    cluster
        .kvctl(&["set", "present", "document.title += ' ran'"])
        .ok();
    let script = |key| {
        format!(
            "<script src='http://{}/get/{key}' onload='document.title += \" loaded\"' \
             onerror='document.title += \" failed\"'></script>",
            cluster.nodes[0].http
        )
    };
    let page = HttpAnswer {
        code: 200,
        head: "Content-Security-Policy: base-uri 'none'".to_owned(),
        body: format!(
            "<title>keys:</title>{}{}",
            script("present"),
            script("absent")
        )
        .into(),
    };
    let found = open_page(&serve(&page, &Value::Null, &Value::Null));
    assert!(
        found.contains("<title>keys: failed failed</title>"),
        "{found}"
    );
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
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let page = http_request(cluster.nodes[0].http, "GET", "/", &[], b"").expect("an answer");
    let mut told = cluster.nodes[0].get("/cluster").expect("an answer").json();
    told["cluster"]["name"] = HOSTILE.into();
    told["nodes"][0]["name"] = HOSTILE.into();
    told["warnings"] = json!([HOSTILE]);
    let event = json!({ "n": 1, "t": 1, "node": HOSTILE, "event": HOSTILE, "text": HOSTILE });
    let events = json!({ "v": 1, "events": [event] });
    let page = open_page(&serve(&page, &told, &events));
    assert!(page.contains("<title>kvd: no answer</title>"), "{page}");
    assert!(page.contains("The node has not answered since"), "{page}");
    assert!(!page.contains("<img"), "{page}");
    // Heading, warning, member and event.
    assert!(page.matches("&lt;img").count() >= 4, "{page}");
}

#[test]
fn timeline_works_in_a_browser_and_names_stay_text() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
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
    let page = open_page(&format!("file://{}#vote%20for", file.display()));
    assert!(page.contains("<title>kvd timeline</title>"), "{page}");
    let row = |class: &str| page.contains(&format!("<tr class=\"{class}\">"));
    let hidden = |class: &str| page.contains(&format!("<tr class=\"{class}\" hidden=\"\">"));
    assert!(row("election") && hidden("node"), "{page}");
}
