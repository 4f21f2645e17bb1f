//! Tests the HTTP endpoint.

use kvd_tests::{Cluster, HttpAnswer, http_events, http_request};
use serde_json::Value;

use super::cluster;

fn ask(
    cluster: &Cluster,
    node: usize,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> HttpAnswer {
    http_request(cluster.nodes[node].http, method, path, headers, body)
        .expect("the endpoint answers")
}

fn post(cluster: &Cluster, node: usize, path: &str, body: &[u8]) -> HttpAnswer {
    ask(cluster, node, "POST", path, &[], body)
}

fn get(cluster: &Cluster, node: usize, path: &str) -> HttpAnswer {
    ask(cluster, node, "GET", path, &[], b"")
}

/// A value is read back unchanged; an absent or deleted key gives 404.
#[test]
fn a_value_is_set_read_and_deleted() {
    let cluster = cluster();
    let value: Vec<u8> = (0..=255).collect();
    let set = post(&cluster, 0, "/set/http-bytes", &value);
    assert_eq!(set.code, 200, "{}", set.text());
    assert_eq!(set.json()["version"], 1);
    let got = get(&cluster, 1, "/get/http-bytes");
    assert_eq!((got.code, got.body), (200, value));
    assert_eq!(get(&cluster, 2, "/get/http-absent").code, 404);
    assert_eq!(
        ask(&cluster, 2, "DELETE", "/del/http-bytes", &[], b"").code,
        200
    );
    assert_eq!(
        ask(&cluster, 2, "DELETE", "/del/http-bytes", &[], b"").code,
        404
    );
    assert_eq!(get(&cluster, 0, "/get/http-bytes").code, 404);
}

/// From a form with the single field `value`, the field is the value; any other body is the value
/// itself.
#[test]
fn a_form_gives_its_field_and_any_other_body_itself() {
    let cluster = cluster();
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let set = |body: &[u8]| {
        let answer = ask(&cluster, 0, "POST", "/set/http-form", &form, body);
        assert_eq!(answer.code, 200, "{}", answer.text());
        get(&cluster, 1, "/get/http-form").body
    };
    assert_eq!(set(b"value=a+b%26c"), b"a b&c");
    assert_eq!(set(b"value=%FF%FE"), b"\xff\xfe");
    // `curl -d` sends this content type.
    assert_eq!(
        set(b"http://shop/?id=1&value=2"),
        b"http://shop/?id=1&value=2"
    );
    assert_eq!(post(&cluster, 0, "/set/http-form", b"value=a+b").code, 200);
    assert_eq!(get(&cluster, 0, "/get/http-form").text(), "value=a+b");
    let multipart = [("Content-Type", "multipart/form-data; boundary=x")];
    let refused = ask(&cluster, 0, "POST", "/set/http-form", &multipart, b"--x");
    assert_eq!(refused.code, 415);
    assert!(
        refused.text().contains("--data-binary"),
        "{}",
        refused.text()
    );
    assert_eq!(get(&cluster, 0, "/get/http-form").text(), "value=a+b");
}

/// A form with the longest value is accepted, although its encoding is three times as long.
#[test]
fn a_long_form_gives_its_field() {
    let cluster = cluster();
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let body = [&b"value="[..], &b"%FF".repeat(1 << 20)].concat();
    let set = ask(&cluster, 0, "POST", "/set/http-long", &form, &body);
    assert_eq!(set.code, 200, "{}", set.text());
    assert_eq!(get(&cluster, 0, "/get/http-long").body, [255; 1 << 20]);
}

/// An unknown parameter is refused by name, and nothing is written.
#[test]
fn unknown_parameters_are_refused() {
    let cluster = cluster();
    assert_eq!(post(&cluster, 0, "/set/http-known", b"old").code, 200);
    for (method, path) in [
        ("POST", "/set/http-known?cas=0"),
        ("PUT", "/set/http-known?if-version=x"),
        ("GET", "/get/http-known?revision=1"),
        ("DELETE", "/del/http-known?recurse"),
    ] {
        let refused = ask(&cluster, 0, method, path, &[], b"new");
        assert_eq!(refused.code, 400, "{method} {path}");
        let name = path.split(['?', '=']).nth(1).expect("a parameter");
        assert!(refused.text().contains(name), "{}", refused.text());
    }
    assert_eq!(get(&cluster, 0, "/get/http-known").text(), "old");
    assert_eq!(get(&cluster, 0, "/livez?probe=1").code, 200);
}

/// A condition that does not hold gives 409 if it is a parameter, and 412 if it is a header.
#[test]
fn a_write_happens_only_if_its_conditions_hold() {
    let cluster = cluster();
    let put = |query: &str, headers: &[(&str, &str)], body: &str| {
        let path = format!("/set/http-if{query}");
        ask(&cluster, 0, "PUT", &path, headers, body.as_bytes()).code
    };
    assert_eq!(put("?if-version=1", &[], "x"), 409);
    assert_eq!(put("?if-absent", &[], "one"), 200);
    assert_eq!(put("?if-absent", &[], "x"), 409);
    assert_eq!(put("?if-version=1", &[], "two"), 200);
    let tag = get(&cluster, 1, "/get/http-if").header("etag");
    let tag = tag.expect("a value has an ETag");
    assert_eq!(put("", &[("If-Match", &tag)], "three"), 200);
    assert_eq!(put("", &[("If-Match", &tag)], "x"), 412);
    assert_eq!(put("", &[("If-None-Match", "*")], "x"), 412);
    assert_eq!(put("", &[("If-Match", "three")], "x"), 400);
    assert_eq!(get(&cluster, 0, "/get/http-if").text(), "three");
    let delete =
        |headers: &[(&str, &str)]| ask(&cluster, 0, "DELETE", "/del/http-if", headers, b"").code;
    assert_eq!(delete(&[("If-Match", &tag)]), 412);
    assert_eq!(delete(&[("If-Match", "*")]), 200);
}

/// Every refusal has a line of text with the reason.
#[test]
fn refusals_have_a_line_of_text() {
    let cluster = cluster();
    for (method, path, code) in [
        ("PATCH", "/set/k", 405),
        ("GET", "/set/k", 405),
        ("PUT", "/get/k", 405),
        ("GET", "/no/such/path", 404),
        ("GET", "/get/%FF", 404),
        ("POST", "/set/", 400),
        ("GET", "/get/http-absent", 404),
    ] {
        let refused = ask(&cluster, 0, method, path, &[], b"");
        assert_eq!(refused.code, code, "{method} {path}");
        assert!(refused.text().len() > 5, "{method} {path} says nothing");
    }
}

#[test]
fn the_status_describes_the_node() {
    let cluster = cluster();
    let answer = get(&cluster, 1, "/status");
    assert_eq!(answer.code, 200);
    let status = answer.json();
    assert_eq!(status["name"], "n2");
    for field in [
        "id",
        "role",
        "term",
        "voted_for",
        "commit_index",
        "last_applied",
        "next_index",
        "match_index",
        "first_index",
        "last_index",
        "snapshot_index",
        "voters",
        "learners",
        "storage",
        "state_hash",
        "uptime_s",
        "version",
    ] {
        assert!(status.get(field).is_some(), "no {field} in {status}");
    }
    let leaders = (0..3)
        .filter(|&node| get(&cluster, node, "/status").json()["role"] == "leader")
        .count();
    assert_eq!(leaders, 1);
}

/// A node with a quorum is alive and ready; the tests in `quorum` cover one without.
#[test]
fn a_healthy_node_is_alive_and_ready() {
    let cluster = cluster();
    for node in 0..3 {
        assert_eq!(get(&cluster, node, "/livez").code, 200);
        assert_eq!(get(&cluster, node, "/readyz").code, 200);
        assert_eq!(get(&cluster, node, "/readyz?verbose").code, 200);
    }
}

/// Requests from a web page are refused, and nothing is written.
#[test]
fn a_foreign_host_and_an_origin_are_refused() {
    let cluster = cluster();
    let origin = [("Origin", "http://example.org")];
    let host = [("Host", "example.org:7480")];
    for headers in [origin, host] {
        assert_eq!(
            ask(&cluster, 0, "POST", "/set/http-page", &headers, b"x").code,
            403,
            "{headers:?}"
        );
        assert_eq!(
            ask(&cluster, 0, "GET", "/status", &headers, b"").code,
            403,
            "{headers:?}"
        );
    }
    assert_eq!(get(&cluster, 0, "/get/http-page").code, 404);
    let local = [("Host", "localhost:7480")];
    assert_eq!(ask(&cluster, 0, "GET", "/livez", &local, b"").code, 200);
}

/// The limits of keys and values apply, and an invalid request gives a 4xx status.
#[test]
fn the_limits_hold() {
    let cluster = cluster();
    assert_eq!(
        post(&cluster, 0, "/set/http-large", &vec![b'x'; 1 << 20]).code,
        200
    );
    assert_eq!(
        post(&cluster, 0, "/set/http-large", &vec![b'y'; (1 << 20) + 1]).code,
        413
    );
    assert_eq!(
        get(&cluster, 0, "/get/http-large").body,
        vec![b'x'; 1 << 20]
    );
    let long = "k".repeat(4 << 10);
    assert_eq!(post(&cluster, 0, &format!("/set/{long}"), b"v").code, 200);
    assert_eq!(post(&cluster, 0, &format!("/set/{long}k"), b"v").code, 413);
    assert_eq!(get(&cluster, 0, "/get/k?consistency=perhaps").code, 400);
    assert_eq!(get(&cluster, 0, "/no/such/path").code, 404);
}

/// 250 keys, written through all nodes in turn, are read back through every node.
#[test]
fn two_hundred_and_fifty_keys_are_the_same_through_every_node() {
    let cluster = cluster();
    for number in 0..250 {
        let answer = post(
            &cluster,
            number % 3,
            &format!("/set/http-many-{number}"),
            format!("value {number}").as_bytes(),
        );
        assert_eq!(answer.code, 200, "{}", answer.text());
    }
    for node in 0..3 {
        for number in 0..250 {
            let answer = get(&cluster, node, &format!("/get/http-many-{number}"));
            assert_eq!(
                (answer.code, answer.text()),
                (200, format!("value {number}"))
            );
        }
    }
    let stale: Value = get(&cluster, 0, "/status").json();
    assert!(
        stale["commit_index"]
            .as_u64()
            .is_some_and(|index| index > 250),
        "{stale}"
    );
}

/// Changes arrive as events. A client that connects again to another node continues behind its last
/// event, and past revisions can be read.
#[test]
fn watchers_get_each_revision_as_an_event() {
    let cluster = cluster();
    let watch = |node: usize, path: &str, headers: &[(&str, &str)]| {
        http_events(cluster.nodes[node].http, path, headers)
    };
    let revision = |answer: &HttpAnswer| answer.json()["revision"].as_u64().expect("a number");
    let mut events = watch(0, "/watch/http-watch/?prefix&prev", &[]).expect("a stream");
    let first = revision(&post(&cluster, 1, "/set/http-watch/a", b"red"));
    let event = events.next().expect("an event");
    assert_eq!(event.id, Some(first.to_string()));
    let changes: Value = serde_json::from_str(&event.data).expect("JSON");
    assert_eq!(changes[0]["event"], "put");
    assert_eq!(changes[0]["value"], "red");
    assert_eq!(changes[0]["previous"], Value::Null);
    drop(events);

    let second = revision(&post(&cluster, 1, "/set/http-watch/a", b"blue"));
    let deleted = ask(&cluster, 2, "DELETE", "/del/http-watch/a", &[], b"");
    let last = [("Last-Event-ID", &*first.to_string())];
    let mut events = watch(2, "/watch/http-watch/a", &last).expect("a stream");
    for (expected, word) in [(second, "blue"), (revision(&deleted), "delete")] {
        let event = events.next().expect("an event");
        assert_eq!(event.id, Some(expected.to_string()));
        assert!(event.data.contains(word), "{event:?}");
    }

    let at = |revision: u64| get(&cluster, 1, &format!("/get/http-watch/a?rev={revision}"));
    assert_eq!(at(first).text(), "red");
    assert_eq!(at(second).text(), "blue");
    assert_eq!(at(revision(&deleted)).code, 404);
    assert_eq!(at(u64::MAX).code, 400);
    for path in ["/watch/", "/watch/a?rev=x", "/watch/a?rev=999999999"] {
        let refused = get(&cluster, 0, path);
        assert_eq!(refused.code, 400, "{path}: {}", refused.text());
    }
}

#[test]
fn transactions_in_json_change_several_keys_or_none() {
    let cluster = cluster();
    let run = |json: &str| post(&cluster, 1, "/txn", json.as_bytes());
    let sale = r#"{
        "if": [{ "absent": "http-txn/sold" }],
        "then": [{ "put": { "key": "http-txn/sold", "value": "yes" } }, { "incr": { "key": "http-txn/n" } }],
        "else": [{ "get": { "prefix": "http-txn/" } }]
    }"#;
    let sold = run(sale);
    assert_eq!(sold.code, 200, "{}", sold.text());
    assert_eq!(sold.json()["results"][1]["incr"]["value"], 1);
    let late = run(sale);
    assert_eq!(late.code, 409, "{}", late.text());
    assert_eq!(late.json()["results"][0]["get"]["items"][1]["value"], "yes");
    for (json, why) in [
        ("{}", "no step"),
        (r#"{"then":[{"incr":{"key":"http-txn/sold"}}]}"#, "integer"),
        (
            r#"{"then":[{"incr":{"key":"x"}},{"del":{"key":"x"}}]}"#,
            "twice",
        ),
    ] {
        let refused = run(json);
        assert_eq!(refused.code, 400, "{}", refused.text());
        assert!(refused.text().contains(why), "{}", refused.text());
    }
}

#[test]
fn pages_of_other_origins_learn_nothing() {
    let cluster = cluster();
    post(&cluster, 0, "/set/http-secret", b"alert(1)");
    for (site, codes) in [
        ("cross-site", [403, 403, 403]),
        ("same-site", [403, 403, 403]),
        ("same-origin", [200, 404, 404]),
        ("none", [200, 404, 404]),
    ] {
        let paths = ["/get/http-secret", "/get/http-no-secret", "/no-path"];
        for (path, code) in paths.into_iter().zip(codes) {
            let answer = ask(&cluster, 0, "GET", path, &[("Sec-Fetch-Site", site)], b"");
            assert_eq!(answer.code, code, "{site} {path}");
            let header = |name| answer.header(name).unwrap_or_default();
            assert_eq!(header("X-Content-Type-Options"), "nosniff");
            assert_eq!(header("Cross-Origin-Resource-Policy"), "same-origin");
        }
    }
}

#[test]
fn headers_that_a_write_cannot_obey_are_refused() {
    let cluster = cluster();
    post(&cluster, 0, "/set/http-whole", b"whole");
    let txn = br#"{"then": [{"put": {"key": "http-whole", "value": "other"}}]}"#;
    let writes = [
        ("PUT", "/set/http-whole"),
        ("DELETE", "/del/http-whole"),
        ("POST", "/txn"),
    ];
    for (header, code) in [
        (("Content-Range", "bytes 6-9/10"), 400),
        (
            ("If-Unmodified-Since", "Sat, 29 Oct 1994 19:43:31 GMT"),
            400,
        ),
        (("Content-Encoding", "gzip"), 415),
    ] {
        for (method, path) in writes {
            let answer = ask(&cluster, 0, method, path, &[header], txn);
            assert_eq!(answer.code, code, "{header:?} at {path}");
            assert!(answer.text().contains(header.0), "{}", answer.text());
        }
    }
    for header in [("If-Match", "\"99\""), ("If-None-Match", "*")] {
        assert_eq!(ask(&cluster, 0, "POST", "/txn", &[header], txn).code, 400);
    }
    assert_eq!(post(&cluster, 0, "/txn?if-absent", txn).code, 400);
    assert_eq!(get(&cluster, 1, "/get/http-whole").body, b"whole");
}

#[test]
fn tags_are_obeyed_in_writes_and_reads() {
    let cluster = cluster();
    let put = |tags: &str| {
        ask(
            &cluster,
            0,
            "PUT",
            "/set/http-tags",
            &[("If-Match", tags)],
            b"v",
        )
    };
    assert_eq!(put("\"0\"").code, 412);
    assert_eq!(put("\"0\", \"1\"").code, 412);
    let old = post(&cluster, 0, "/set/http-tags", b"v")
        .header("ETag")
        .expect("a tag");
    let list = format!("\"0\", {old}");
    let new = put(&list).header("ETag").expect("it was written");
    assert_eq!(put(&list).code, 412);
    for (header, code) in [
        (("If-None-Match", &*format!("{old}, W/{new}")), 304),
        (("If-None-Match", &old), 200),
        (("If-Match", &old), 412),
        (("If-Match", &new), 200),
    ] {
        let answer = ask(&cluster, 1, "GET", "/get/http-tags", &[header], b"");
        assert_eq!(
            (answer.code, answer.header("ETag")),
            (code, Some(new.clone())),
            "{header:?}"
        );
    }
}
