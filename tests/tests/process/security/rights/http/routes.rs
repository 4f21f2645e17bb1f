//! Tests that every route works within a right, and shows nothing beyond it.

use kvd_tests::{http_events, http_request};
use serde_json::{Value, json};

use super::{Caller, Cluster, cluster};

const STATUS: [&str; 12] = [
    "GET /",
    "GET /page.json",
    "GET /status",
    "GET /cluster",
    "GET /events",
    "GET /metrics",
    "GET /health",
    "GET /livez",
    "GET /readyz?verbose",
    "GET /version",
    "GET /openapi.json",
    "GET /whoami",
];

/// `KEY` stands for a key, and `PREFIX` for its prefix.
const READS: [&str; 7] = [
    "GET /get/KEY",
    "GET /get/KEY?consistency=local",
    "GET /get/KEY?rev=2",
    "GET /get/PREFIX?prefix&keys",
    "GET /get/PREFIX?prefix&rev=2",
    "GET /history/KEY?authors",
    r#"POST /txn {"then": [{"get": {"key": "KEY"}}]}"#,
];

const WRITES: [&str; 5] = [
    "DELETE /del/PREFIXnone?prefix",
    "PUT /set/KEY?ttl=1h blue",
    "DELETE /del/KEY",
    "PUT /set/KEY blue",
    r#"POST /txn {"then": [{"put": {"key": "KEY", "value": "red"}}]}"#,
];

type Headers = &'static [(&'static str, &'static str)];

/// Writes whose answer tells something about the key, with their conditions.
const READING_WRITES: [(&str, Headers, u16); 7] = [
    ("PUT /set/KEY?if-absent blue", &[], 409),
    ("PUT /set/KEY?if-version=999&ttl=1h blue", &[], 409),
    ("PUT /set/KEY blue", &[("If-None-Match", "*")], 412),
    (
        "PUT /set/KEY blue",
        &[("If-Match", "\"998\", \"999\"")],
        412,
    ),
    ("DELETE /del/KEY", &[("If-Match", "\"999\"")], 412),
    (
        r#"POST /txn {"if": [{"absent": "KEY"}], "then": [{"del": {"key": "KEY"}}]}"#,
        &[],
        409,
    ),
    (
        r#"POST /txn {"then": [{"incr": {"key": "PREFIXn"}}]}"#,
        &[],
        200,
    ),
];

/// Sends each request on a key, and each write also with an `Idempotency-Key`. A status is that of
/// a refusal, or `None` if the caller has the right.
fn try_routes(caller: &Caller, key: &str, (read, write): (Option<u16>, Option<u16>)) {
    let prefix = key.split_inclusive('/').next().unwrap_or_default();
    let on_key = |request: &str| request.replace("KEY", key).replace("PREFIX", prefix);
    for request in READS {
        caller.expect(read.unwrap_or(200), &on_key(request));
    }
    let watch = format!("/watch/{key}");
    let watch = http_events(caller.to, &watch, &caller.headers()).map(drop);
    let status = watch.map_or_else(|error| error.to_string(), |()| "200".to_owned());
    assert!(
        status.contains(&read.unwrap_or(200).to_string()),
        "{status}"
    );

    let plain = WRITES.map(|request| (request, &[][..], write.unwrap_or(200)));
    let reading = READING_WRITES.map(|(it, with, code)| (it, with, write.or(read).unwrap_or(code)));
    for is_keyed in [false, true] {
        for (request, conditions, code) in plain.iter().chain(&reading) {
            let once = rand::random::<u64>().to_string();
            let mut headers = conditions.to_vec();
            headers.extend(is_keyed.then_some(("Idempotency-Key", &*once)));
            caller.expect_with(*code, &on_key(request), &headers);
        }
    }
}

#[test]
fn each_route_needs_the_right_to_its_keys_and_no_other() {
    let cluster = cluster();
    let (ada, anonymous) = (Caller::ada(&cluster), Caller::anonymous(&cluster));
    try_routes(&ada, "app/1", (None, None));
    try_routes(&ada, "other/hidden", (Some(403), Some(403)));
    try_routes(&anonymous, "app/1", (Some(401), Some(401)));
    for request in ["GET /get/?prefix", "DELETE /del/?prefix&all"] {
        let refusal = ada.expect(403, request).text();
        assert!(refusal.contains("name a prefix"), "{refusal}");
    }
    for request in STATUS {
        ada.expect(200, request);
        anonymous.expect(200, request);
    }
    for request in ["GET /lease", "POST /lease?ttl=1h", "POST /lease/1/renew"] {
        let challenge = anonymous.expect(401, request).header("www-authenticate");
        assert_eq!(challenge.as_deref(), Some("Bearer realm=\"kvd\""));
    }

    let change = |line| drop(cluster.kvctl_line(line).ok());
    change("role revoke app app/ --prefix --write");
    try_routes(&ada, "app/1", (None, Some(403)));
    ada.expect(403, "POST /lease?ttl=1h");
    change("role revoke app app/ --prefix");
    change("role grant app app/ --prefix --write");
    try_routes(&ada, "app/1", (Some(403), None));
}

#[test]
fn leases_and_repeated_writes_of_others_are_out_of_reach() {
    let cluster = Cluster::builder().nodes(1).build();
    let anonymous = Caller::anonymous(&cluster);
    let once = [("Idempotency-Key", "once")];
    let first = anonymous.expect_with(200, "PUT /set/app/2 red", &once);
    let foreign = anonymous.expect(200, "PUT /set/other/leased?ttl=1h x");
    let foreign = foreign.json()["lease"].clone();
    super::enable_auth(&cluster);
    let ada = Caller::ada(&cluster);

    anonymous.expect_with(401, "PUT /set/app/2 red", &once);
    let second = ada.expect_with(200, "PUT /set/app/2 red", &once).json();
    assert_ne!(second, first.json());
    let again = ada.expect_with(200, "PUT /set/app/2 red", &once).json();
    assert_eq!(again, second);

    let own = ada.expect(200, "POST /lease?ttl=1h").json()["id"].clone();
    let listed = ada.expect(200, "GET /lease").json();
    assert_eq!(listed["leases"].as_array().map(Vec::len), Some(1));
    for (id, shown, used) in [(foreign, 404, 403), (own, 200, 200)] {
        ada.expect(shown, &format!("GET /lease/{id}"));
        ada.expect(used, &format!("PUT /set/app/3?lease={id} x"));
        ada.expect(used, &format!("POST /lease/{id}/renew"));
        ada.expect(used, &format!("DELETE /lease/{id}"));
    }

    cluster.kvctl_line("user revoke ada app").ok();
    ada.expect_with(403, "PUT /set/app/2 red", &once);
}

#[test]
fn watch_has_authors_and_ends_with_its_right_or_its_password() {
    let cluster = cluster();
    let ada = Caller::ada(&cluster);
    for (end, why) in [
        ("role revoke app app/ --prefix --read", "may not read"),
        ("user password ada --remove", "log in again"),
    ] {
        cluster.kvctl_line("role grant app app/ --prefix").ok();
        let path = "/watch/app/?prefix&authors";
        let mut events = http_events(ada.to, path, &ada.headers()).unwrap();
        ada.expect(200, "PUT /set/app/1 blue");
        let changes: Value = serde_json::from_str(&events.next().unwrap().data).unwrap();
        assert_eq!(changes[0]["author"]["name"], "ada");
        let history = ada.expect(200, "GET /history/app/1?authors&limit=1").json();
        assert_eq!(history["changes"], changes);
        assert!(
            changes[0]["author"]["time"]
                .as_str()
                .unwrap()
                .ends_with('Z')
        );
        assert!(history["next"].as_str().unwrap().ends_with("&authors"));

        cluster.kvctl_line(end).ok();
        cluster.kvctl_line("put app/1 later").ok();
        let last = events.next().unwrap();
        assert_eq!(last.name.as_deref(), Some("end"), "{last:?}");
        assert!(last.data.contains(why), "{last:?}");
        assert_eq!(events.next(), None);
    }
}

#[test]
fn nothing_changes_while_auth_is_off() {
    let cluster = cluster();
    let ada = Caller::ada(&cluster);
    let permission = json!({
        "role": "app", "read": true, "write": true, "kind": "prefix", "key": "app/", "end": null,
    });
    let expected = json!({
        "v": 1, "name": "ada", "kind": "client", "enabled": true, "access": "roles", "user": true,
        "roles": ["app"], "permissions": [permission],
    });
    assert_eq!(ada.ask("GET /whoami").json(), expected);

    cluster.kvctl_line("auth disable").ok();
    let caller = ada.ask("GET /whoami").json();
    assert_eq!(
        [&caller["kind"], &caller["access"]],
        ["anonymous", "all-keys"]
    );
    assert_eq!(super::log_in(ada.to, "ada", super::PASSWORD).code, 409);
    let of_a_proxy = [("Authorization", "Bearer nonsense")];
    let history = http_request(ada.to, "GET", "/history/other/hidden", &of_a_proxy, b"").unwrap();
    let change = &history.json()["changes"][0];
    assert_eq!(change["value"], "hidden-value");
    assert_eq!(change.get("author"), None);
}
