//! `Idempotency-Key`.

use std::net::SocketAddr;
use std::time::Instant;

use kvd_tests::{Cluster, HttpAnswer, eventually};

use super::{
    Call, all_leases, assert_renewed, at_once, call, left_ms, one_node, value, wait_until_used,
};

fn increment(by: u32) -> Call {
    call("POST /txn").body(&format!(
        r#"{{"then": [{{"incr": {{"key": "n", "by": {by}}}}}, {{"get": {{"key": "n"}}}}]}}"#
    ))
}

/// What a repetition must give again.
fn seen(answer: &HttpAnswer) -> (u16, Option<String>, String) {
    (answer.code, answer.header("ETag"), answer.text())
}

fn endpoints(cluster: &Cluster) -> Vec<SocketAddr> {
    cluster.nodes.iter().map(|node| node.http).collect()
}

#[test]
fn an_increment_happens_once_on_any_node_after_a_failover_and_after_a_restart() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let nodes = endpoints(&cluster);
    let survivor = nodes[(leader + 1) % 3];
    let first = increment(1).key("first");
    let answer = seen(&first.send_patiently(nodes[leader]));
    assert_eq!(answer.0, 200, "{answer:?}");
    for to in &nodes {
        assert_eq!(seen(&first.send_patiently(*to)), answer);
    }

    cluster.nodes[leader].kill();
    assert_eq!(
        increment(10).key("second").send_patiently(survivor).code,
        200
    );
    assert_eq!(seen(&first.send_patiently(survivor)), answer);
    assert_eq!(increment(2).key("first").send_patiently(survivor).code, 422);
    assert_eq!(value(survivor, "n"), "11");

    for node in cluster.nodes.iter_mut().filter(|node| node.is_started()) {
        node.kill();
    }
    cluster.start_all();
    for to in &nodes {
        assert_eq!(seen(&first.send_patiently(*to)), answer);
    }
    assert_eq!(value(survivor, "n"), "11");
}

#[test]
fn concurrent_requests_with_one_key_take_effect_once() {
    let mut cluster = Cluster::start();
    cluster.leader();
    let nodes = endpoints(&cluster);
    for request in [
        increment(1).key("count"),
        call("PUT /set/owner?ttl=1h&if-absent").key("own"),
        call("POST /lease?ttl=1h").key("grant"),
    ] {
        let answers: Vec<_> = at_once(&request, &nodes).iter().map(seen).collect();
        assert_eq!(answers[0].0, 200, "{answers:?}");
        assert!(answers.iter().all(|it| *it == answers[0]), "{answers:?}");
    }
    assert_eq!(value(nodes[0], "n"), "1");
    assert_eq!(all_leases(nodes[0]).len(), 2);
}

/// The answers differ from those of a second run, and failures are repeated like successes.
#[test]
fn every_kind_of_write_gives_its_first_answer_again() {
    let (_cluster, to) = one_node();
    let lease = &call("POST /lease?ttl=1h").json(to)["id"];
    let requests = [
        (call("DELETE /del/k"), 404),
        (call("PUT /set/k?if-version=1"), 409),
        (call("PUT /set/k?if-version=1&ttl=1h"), 409),
        (call("PUT /set/k?if-absent"), 200),
        (call("PUT /set/k").header("If-Match", r#""7", "1""#), 200),
        (call("PUT /set/k").header("If-None-Match", "*"), 412),
        (call("DELETE /del/k"), 200),
        (call(&format!("PUT /set/leased?lease={lease}")), 200),
        (call(&format!("DELETE /lease/{lease}")), 200),
        (call("PUT /set/dir/a"), 200),
        (call("DELETE /del/dir/?prefix"), 200),
        (call("PUT /set/k?ttl=1h"), 200),
        (call("POST /lease?ttl=1h"), 200),
    ];
    let run = || -> Vec<_> {
        let numbered = requests.iter().enumerate();
        let send = |(number, (request, code)): (usize, &(Call, u16))| {
            seen(&request.clone().key(&number.to_string()).expect(to, *code))
        };
        numbered.map(send).collect()
    };
    let first = run();
    let keys = call("GET /get/?prefix").json(to);
    assert_eq!(run(), first);
    assert_eq!(call("GET /get/?prefix").json(to), keys);
    assert_eq!(all_leases(to).len(), 2);
}

#[test]
fn a_key_is_refused_for_any_other_request() {
    let (_cluster, to) = one_node();
    let requests = [
        call("PUT /set/k"),
        call("POST /set/k"),
        call("PUT /set/other"),
        call("PUT /set/k").body("other"),
        call("PUT /set/k?if-absent"),
        call("PUT /set/k").header("If-None-Match", "*"),
        call("PUT /set/k").header("If-Match", r#""1", "2""#),
        call("PUT /set/k")
            .header("If-Match", r#""1", "2""#)
            .body("other"),
        call("PUT /set/k?ttl=1h"),
        call("PUT /set/k?ttl=2h"),
        call("POST /lease?ttl=1h"),
        call("DELETE /del/k"),
        call("DELETE /del/k").body("other"),
        call("POST /txn").body(r#"{"then": [{"put": {"key": "k", "value": ""}}]}"#),
    ];
    for (number, first) in requests.iter().enumerate() {
        let key = number.to_string();
        assert!(first.clone().key(&key).send(to).code <= 412);
        let state = || (call("GET /get/?prefix").json(to), all_leases(to).len());
        let before = state();
        for (_, other) in requests.iter().enumerate().filter(|(it, _)| *it != number) {
            other.clone().key(&key).expect(to, 422);
        }
        assert_eq!(state(), before);
    }
}

#[test]
fn the_header_has_one_key_with_or_without_quotes() {
    let (_cluster, to) = one_node();
    let (longest, too_long) = ("k".repeat(255), "k".repeat(256));
    for key in ["a\\b", r#""a\\b""#, r#""a,\"b""#, &longest] {
        increment(1).key(key).json(to);
    }
    for key in [
        "", "\"\"", "\"a", "\"a\"b", "a, b", r#""\a""#, "\u{e9}", &too_long,
    ] {
        let refused = increment(1).key(key).expect(to, 400).text();
        assert!(refused.contains("Idempotency-Key"), "{refused}");
    }
    increment(1).key("a").key("b").expect(to, 400);
    assert_eq!(value(to, "n"), "3");
}

/// Limits stop two writes after their leases are granted. One lease ends before the repetition.
#[test]
#[ignore = "slow"]
fn an_interrupted_write_is_completed_with_its_whole_time_to_live() {
    let (mut cluster, to) = one_node();
    let mut limit = |leases: i64, value_bytes: &str| {
        let node = &mut cluster.nodes[0];
        node.stop();
        node.configure(&[
            ("limits", "leases", leases.into()),
            ("limits", "value_bytes", value_bytes.into()),
        ]);
        node.start();
        call("GET /lease").send_patiently(to);
    };
    let [long, short] = ["1h", "1s"].map(|ttl| {
        let set = call(&format!("PUT /set/{ttl}?ttl={ttl}"));
        set.body(&"x".repeat(2000)).key(ttl)
    });
    let grant = call("POST /lease?ttl=1h").key("grant");
    let only = grant.json(to);
    limit(1, "1MiB");
    assert_eq!(grant.json(to), only, "a repetition is not a new lease");
    for set in [&long, &short] {
        let refused = set.expect(to, 503).text();
        assert!(refused.contains("an earlier attempt"), "{refused}");
    }
    limit(9, "1KiB");
    long.expect(to, 413);
    short.expect(to, 413);
    limit(9, "1MiB");
    eventually("the short lease to end", || all_leases(to).len() == 2);
    let lease = &all_leases(to)[1]["id"];
    wait_until_used(to, lease);

    let since = Instant::now();
    assert_eq!(long.json(to)["lease"], *lease);
    assert_renewed(to, lease, since);
    assert_eq!(short.json(to)["version"], 1);

    wait_until_used(to, lease);
    let left = left_ms(to, lease);
    long.json(to);
    assert!(left_ms(to, lease) <= left, "the repetition renewed it");
}

#[test]
fn a_finished_write_with_a_time_to_live_is_repeated_without_a_quorum() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let leader = cluster.leader();
    let to = cluster.nodes[leader].http;
    let set = call("PUT /set/k?ttl=1h").key("set");
    let first = seen(&set.send_patiently(to));
    assert_eq!(first.0, 200, "{first:?}");
    call("DELETE /del/k").send_patiently(to);
    cluster.nodes[1 - leader].kill();
    eventually("the loss of the quorum", || {
        call("GET /readyz").send(to).code == 503
    });
    assert_eq!(seen(&set.send(to)), first);
}
