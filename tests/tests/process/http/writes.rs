//! Writes over HTTP beyond one plain key: prefixes, leases and `Idempotency-Key`.

mod batches;
mod idempotency;
mod leases;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use kvd_tests::{Cluster, HttpAnswer, PATIENCE, http_request, wait_for};
use serde_json::Value;

/// A node tries for five seconds before it answers 503 or 504 for lack of a leader.
const TRIES_AT_LEAST: Duration = Duration::from_secs(4);

/// A request that can be sent many times.
#[derive(Clone, Debug)]
struct Call {
    line: String,
    headers: Vec<(&'static str, String)>,
    body: String,
}

/// `line` has the method and the path.
fn call(line: &str) -> Call {
    Call {
        line: line.to_owned(),
        headers: Vec::new(),
        body: String::new(),
    }
}

impl Call {
    fn header(mut self, name: &'static str, value: &str) -> Call {
        self.headers.push((name, value.to_owned()));
        self
    }

    fn key(self, key: &str) -> Call {
        self.header("Idempotency-Key", key)
    }

    fn body(mut self, body: &str) -> Call {
        body.clone_into(&mut self.body);
        self
    }

    fn send(&self, to: SocketAddr) -> HttpAnswer {
        let (method, path) = self.line.split_once(' ').expect("a method and a path");
        let headers = self.headers.iter().map(|(name, value)| (*name, &**value));
        let headers: Vec<_> = headers.collect();
        wait_for("the endpoint", PATIENCE, || {
            http_request(to, method, path, &headers, self.body.as_bytes()).ok()
        })
    }

    /// Sends the request while the cluster may elect a leader. The node must wait for that itself.
    fn send_patiently(&self, to: SocketAddr) -> HttpAnswer {
        wait_for("a leader", PATIENCE, || {
            let start = Instant::now();
            let answer = self.send(to);
            let has_given_up = matches!(answer.code, 503 | 504);
            let is_early = has_given_up && start.elapsed() < TRIES_AT_LEAST;
            assert!(!is_early, "{}: {}", self.line, answer.text());
            (!has_given_up).then_some(answer)
        })
    }

    #[track_caller]
    fn expect(&self, to: SocketAddr, code: u16) -> HttpAnswer {
        let answer = self.send(to);
        assert_eq!(answer.code, code, "{self:?}: {}", answer.text());
        answer
    }

    #[track_caller]
    fn json(&self, to: SocketAddr) -> Value {
        self.expect(to, 200).json()
    }
}

/// A cluster of one node, and its endpoint.
fn one_node() -> (Cluster, SocketAddr) {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.leader();
    let to = cluster.nodes[0].http;
    (cluster, to)
}

fn value(to: SocketAddr, key: &str) -> String {
    let answer = call(&format!("GET /get/{key}")).send_patiently(to);
    assert_eq!(answer.code, 200, "{key}: {}", answer.text());
    answer.text()
}

fn all_leases(to: SocketAddr) -> Vec<Value> {
    let list = call("GET /lease").json(to);
    list["leases"].as_array().expect("a list").clone()
}

fn left_ms(to: SocketAddr, lease: &Value) -> u64 {
    let shown = call(&format!("GET /lease/{lease}")).json(to);
    shown["left_ms"].as_u64().expect("a number")
}

const HOUR_MS: u64 = 3_600_000;

/// Waits until a lease of an hour has run for more than a second.
fn wait_until_used(to: SocketAddr, lease: &Value) {
    kvd_tests::eventually("time to pass", || left_ms(to, lease) < HOUR_MS - 1_200);
}

/// Checks that the hour of a lease began after `since`.
fn assert_renewed(to: SocketAddr, lease: &Value, since: Instant) {
    let used = Duration::from_millis(HOUR_MS - left_ms(to, lease));
    let slack = Duration::from_millis(300);
    assert!(used <= since.elapsed() + slack, "{used:?} have run");
}

/// Sends the request from eight threads, to all these nodes.
fn at_once(call: &Call, nodes: &[SocketAddr]) -> Vec<HttpAnswer> {
    let start = std::sync::Barrier::new(8);
    std::thread::scope(|scope| {
        let send = |to: &SocketAddr| {
            let (to, start) = (*to, &start);
            scope.spawn(move || {
                start.wait();
                call.send_patiently(to)
            })
        };
        let threads: Vec<_> = nodes.iter().cycle().take(8).map(send).collect();
        let answers = threads.into_iter().map(|thread| thread.join());
        answers.map(|it| it.expect("an answer")).collect()
    })
}

#[test]
fn a_prefix_is_deleted_and_an_empty_one_only_on_purpose() {
    let (_cluster, to) = one_node();
    for key in ["a/1", "a/2", "ab", "b"] {
        call(&format!("PUT /set/{key}")).json(to);
    }
    for wrong in [
        "",
        "?prefix",
        "?prefix&key=",
        "?all",
        "?prefix=a/",
        "?prefix&all=no",
        "a/?prefix&all",
        "a/?prefix&after=a/1",
        "a/?prefix&if-version=1",
    ] {
        call(&format!("DELETE /del/{wrong}")).expect(to, 400);
    }
    let prefix = call("DELETE /del/a/?prefix");
    prefix.clone().header("If-Match", "*").expect(to, 400);
    let deleted = serde_json::json!({ "deleted": 2, "revision": 5 });
    assert_eq!(prefix.json(to), deleted);
    assert_eq!(prefix.json(to)["deleted"], 0);
    assert_eq!(call("DELETE /del/?prefix&all").json(to)["deleted"], 2);
}

#[test]
fn every_key_that_can_be_read_can_be_written_and_deleted() {
    let (_cluster, to) = one_node();
    for key in ["%FF%00", "?key=..", "?key=a+%FE", "/a"] {
        call(&format!("PUT /set/{key}")).body(key).json(to);
        assert_eq!(value(to, key), key);
        call(&format!("DELETE /del/{key}")).json(to);
        call(&format!("GET /get/{key}")).expect(to, 404);
    }
    for wrong in ["", "?key=", "a?key=b"] {
        call(&format!("PUT /set/{wrong}")).expect(to, 400);
    }
}

#[test]
fn a_body_that_would_be_ignored_is_refused() {
    let (_cluster, to) = one_node();
    let lease = &call("POST /lease?ttl=1h").json(to)["id"];
    for line in [
        "DELETE /del/a/?prefix",
        &format!("POST /lease/{lease}/renew"),
        &format!("DELETE /lease/{lease}"),
    ] {
        call(line).body(r#"{"if": 1}"#).expect(to, 400);
    }
}

#[test]
fn founders_that_have_not_met_are_not_taken_for_an_older_release() {
    let mut cluster = Cluster::builder().not_started().build();
    cluster.nodes[0].start();
    let refused = call("POST /lease?ttl=1h").expect(cluster.nodes[0].http, 503);
    assert!(refused.text().contains("must meet"), "{}", refused.text());
}

/// `curl --data-binary` sends this content type.
#[test]
fn put_stores_a_body_that_post_reads_as_a_form() {
    let (_cluster, to) = one_node();
    for path in ["/set/k", "/set/?key=k", "/set/k?ttl=1h"] {
        for (method, stored) in [("PUT", "value=a+b%41"), ("POST", "a bA")] {
            call(&format!("{method} {path}"))
                .header("Content-Type", "application/x-www-form-urlencoded")
                .body("value=a+b%41")
                .expect(to, 200);
            assert_eq!(value(to, "k"), stored, "{method} {path}");
        }
    }
}
