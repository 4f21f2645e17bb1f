//! Opens a page of another origin and the page of a timeline in headless Chromium.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use kvd_tests::Cluster;
use kvd_timeline::{NodeRecords, Story, draw_html};
use test_tier::{need_programs, skip};

use crate::chromium::open_page;

/// A name that becomes an element if it is not treated as text.
const HOSTILE: &str = "<img src=x onerror=\"document.title='broken'\">";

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
    let page = format!(
        "<title>keys:</title>{}{}",
        script("present"),
        script("absent")
    );
    let found = open_page(&serve(page));
    assert!(
        found.contains("<title>keys: failed failed</title>"),
        "{found}"
    );
}

/// Serves a page under an origin of its own.
fn serve(page: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback");
    let address = listener.local_addr().expect("it is bound");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The browser may have closed the connection.
            let _ = stream.read(&mut [0; 4096]);
            let _ = write!(
                stream,
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/html\r\n\r\n{page}"
            );
        }
    });
    format!("http://{address}/")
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
