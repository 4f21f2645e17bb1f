//! Lists keys and their history over HTTP, in pages.

use kvd_tests::{Cluster, HttpAnswer, http_request};
use serde_json::{Value, json};

fn get(cluster: &Cluster, node: usize, link: &str) -> HttpAnswer {
    cluster.nodes[node].get(link).expect("an answer")
}

fn write(cluster: &Cluster, method: &str, path: &str, body: &[u8]) {
    let answer = http_request(cluster.nodes[0].http, method, path, &[], body).expect("an answer");
    assert_eq!(answer.code, 200, "{path}: {}", answer.text());
}

/// Follows the links from a page to the last one, each time on another node.
fn pages(cluster: &Cluster, link: &str) -> Vec<Value> {
    let (mut pages, mut next) = (Vec::new(), Some(link.to_owned()));
    while let Some(link) = next {
        let answer = get(cluster, pages.len() % cluster.nodes.len(), &link);
        assert_eq!(answer.code, 200, "{link}: {}", answer.text());
        let page = answer.json();
        next = page["next"].as_str().map(str::to_owned);
        pages.push(page);
    }
    pages
}

/// One field of all elements of a list in all pages.
fn column(pages: &[Value], list: &str, field: &str) -> Value {
    let lists = pages.iter().flat_map(|page| page[list].as_array());
    lists.flatten().map(|item| item[field].clone()).collect()
}

#[test]
fn pages_of_keys_show_one_revision_until_it_is_compacted() {
    let mut cluster = Cluster::start();
    cluster.leader();
    for key in ["a", "b/1", "b/2%20&+", "b/3", "b/4", "b/5", "c"] {
        write(&cluster, "PUT", &format!("/set/{key}"), b"old");
    }
    let first = get(&cluster, 1, "/get/b/?prefix&limit=2").json();
    let next = first["next"].as_str().expect("more pages").to_owned();
    write(&cluster, "PUT", "/set/b/3", b"new");
    write(&cluster, "PUT", "/set/b/6", b"new");
    write(&cluster, "DELETE", "/del/b/4", b"");

    let all = [vec![first], pages(&cluster, &next)].concat();
    let keys = json!(["b/1", "b/2 &+", "b/3", "b/4", "b/5"]);
    assert_eq!(column(&all, "items", "key"), keys);
    assert_eq!(column(&all, "items", "value"), json!(vec!["old"; 5]));
    assert!(all.iter().all(|page| page["revision"] == 7), "{all:?}");
    assert_eq!(all.len(), 3);

    let everything = pages(&cluster, "/get/?prefix&keys&limit=3&after=a");
    let keys = json!(["b/1", "b/2 &+", "b/3", "b/5", "b/6", "c"]);
    assert_eq!(column(&everything, "items", "key"), keys);
    assert_eq!(column(&everything, "items", "value"), json!(vec![(); 6]));

    cluster.kvctl(&["compact"]).ok();
    let gone = get(&cluster, 0, &next);
    assert_eq!(gone.code, 410, "{}", gone.text());
    assert!(gone.text().contains("list again"), "{}", gone.text());
}

#[test]
fn pages_are_bounded_in_bytes_and_carry_any_bytes() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.leader();
    let large = vec![b'x'; 400 << 10];
    for key in [
        "large/1", "large/2", "large/3", "large/1", "large/1", "large/1",
    ] {
        write(&cluster, "PUT", &format!("/set/{key}"), &large);
    }
    let lengths = |link: &str, list: &str| -> Vec<usize> {
        let length = |page: &Value| page[list].as_array().expect("a list").len();
        pages(&cluster, link).iter().map(length).collect()
    };
    assert_eq!(lengths("/get/large/?prefix", "items"), [2, 1]);
    assert_eq!(lengths("/history/large/1", "changes"), [3, 1]);

    let lines = r#"{"key":{"b64":"/wE="},"value":{"b64":"gA=="}}
{"key":{"b64":"/wI="},"value":""}
{"key":"..","value":"dots"}
"#;
    let import = ["import", "--format", "jsonl", "-"];
    cluster.kvctl_with(&import, lines.as_bytes()).ok();
    let binary = pages(&cluster, "/get/%FF?prefix&limit=1");
    let keys = json!([{ "b64": "/wE=" }, { "b64": "/wI=" }]);
    assert_eq!(column(&binary, "items", "key"), keys);
    let history = pages(&cluster, "/history/%FF%01");
    let values = json!([{ "b64": "gA==" }]);
    assert_eq!(column(&history, "changes", "value"), values);
    assert_eq!(get(&cluster, 0, "/get/%FF%01").body, [0x80]);
    assert_eq!(get(&cluster, 0, "/get/?key=..").text(), "dots");
}

#[test]
fn history_has_the_kept_changes_the_newest_first() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.leader();
    for (method, path, value) in [
        ("PUT", "/set/color", "red"),
        ("PUT", "/set/colors", "other"),
        ("PUT", "/set/color", "green"),
        ("DELETE", "/del/color", ""),
        ("PUT", "/set/color", "blue"),
    ] {
        write(&cluster, method, path, value.as_bytes());
    }
    let values = |link: &str| column(&pages(&cluster, link), "changes", "value");
    let all = json!(["blue", null, "green", "red"]);
    assert_eq!(values("/history/color?limit=3"), all);
    assert_eq!(values("/history/color?rev=3"), json!(["green", "red"]));
    assert_eq!(values("/history/absent"), json!([]));

    cluster.kvctl(&["compact", "3"]).ok();
    let said = cluster.kvctl(&["compact", "4"]).ok();
    assert_eq!(said.trim(), "1 revision before 4 is dropped");
    assert_eq!(values("/history/color"), json!(["blue", null]));
    let page = get(&cluster, 0, "/history/color").json();
    assert_eq!(page["oldest_revision"], 4, "{page}");
    assert_eq!(page["changes"][1]["event"], "delete", "{page}");
}

#[test]
fn bad_requests_for_pages_say_what_is_wrong() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.leader();
    for (link, words) in [
        ("/get/", "?prefix lists all keys"),
        ("/get/a?after=b", "after needs ?prefix"),
        ("/get/a?prefix=b", "prefix takes no value"),
        ("/get/a?prefix&limit=0", "from 1 to 1024"),
        ("/get/a?prefix&limit=1025", "from 1 to 1024"),
        ("/get/a?prefix&rev=99", "revision 99 does not exist yet"),
        ("/get/a?prefix&sort", "unknown parameter"),
        ("/history/", "lacks a key"),
        ("/history/a?rev=99", "does not exist yet"),
        ("/history/a?after=b", "unknown parameter"),
    ] {
        let answer = get(&cluster, 0, link);
        assert_eq!(answer.code, 400, "{link}: {}", answer.text());
        assert!(answer.text().contains(words), "{link}: {}", answer.text());
    }
    let origin = [("Origin", "http://other.example")];
    for link in ["/get/?prefix", "/history/a", "/page.json"] {
        let answer = http_request(cluster.nodes[0].http, "GET", link, &origin, b"");
        assert_eq!(answer.expect("an answer").code, 403, "{link}");
    }
}

#[test]
fn clients_that_wait_for_long_pages_are_all_answered() {
    let builder = Cluster::builder().set("limits", "memory_bytes", "256MiB");
    let mut cluster = builder.nodes(1).build();
    cluster.leader();
    for key in 0..32 {
        write(&cluster, "PUT", &format!("/set/{key}"), &[b'x'; 32_000]);
    }
    let address = cluster.nodes[0].http;
    let list = move || http_request(address, "GET", "/get/?prefix", &[], b"");
    for client in [list; 20].map(std::thread::spawn) {
        let page = client.join().unwrap().unwrap().json();
        assert_eq!(page["items"][31]["value"], "x".repeat(32_000));
    }
}
