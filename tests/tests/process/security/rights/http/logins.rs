//! Tests passwords and tokens.

use std::net::SocketAddr;
use std::thread;

use kvd::kv::rights::RightsChange;
use kvd_tests::{
    Cluster, HttpAnswer, NodeProcess, PATIENCE, RawClient, eventually, http_events, http_request,
    wait_for,
};
use serde_json::json;

use super::{Caller, PASSWORD, bearer, cluster, enable_auth, log_in, login_body};

/// `ada:` and [`PASSWORD`].
const BASIC: &str = "Basic YWRhOmNvcnJlY3QgaG9yc2U6IGJhdHRlcnk=";

const GUESS: &str = "a wrong guess";

#[test]
fn token_works_on_every_node_and_after_a_restart_until_its_user_is_revoked() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let absent = (leader + 1) % 3;
    cluster.nodes[absent].stop();
    enable_auth(&cluster);
    let basic = [("Authorization", BASIC)];
    let answer = http_request(cluster.nodes[leader].http, "POST", "/login", &basic, b"").unwrap();
    assert_eq!(answer.header("cache-control").as_deref(), Some("no-store"));
    cluster.nodes[absent].start();
    cluster.nodes[absent].wait_listening();
    let at = |node: &NodeProcess| Caller {
        to: node.http,
        authorization: Some(bearer(&answer)),
    };
    let callers: Vec<Caller> = cluster.nodes.iter().map(at).collect();
    for caller in &callers {
        let mut code = 0;
        eventually("a node to have a quorum", || {
            code = caller.ask("GET /get/app/1").code;
            code != 503
        });
        assert_eq!(code, 200);
    }

    let deny = RightsChange::Deny { who: "ada".into() };
    change(&cluster.nodes[leader], deny);
    let refusal = callers[leader].expect(403, "GET /status").text();
    assert!(refusal.contains("revoked"), "{refusal}");
    assert_eq!(log_in(callers[leader].to, "ada", PASSWORD).code, 403);
}

#[test]
#[ignore = "slow"]
fn node_that_has_not_replayed_its_rights_does_not_ignore_a_token() {
    let mut cluster = Cluster::start();
    cluster.nodes[0].stop();
    enable_auth(&cluster);
    let ada = Caller {
        to: cluster.nodes[0].http,
        authorization: Some(bearer(&log_in(cluster.nodes[1].http, "ada", PASSWORD))),
    };
    for node in &mut cluster.nodes[1..] {
        node.stop();
    }
    // This file names the last change of the rights, so the replay of the node never ends.
    let [own, newer] = [0, 1].map(|it| cluster.nodes[it].data_dir().join("revoked"));
    std::fs::copy(newer, own).unwrap();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_listening();
    Caller::anonymous(&cluster).expect(200, "GET /status");
    ada.expect(503, "GET /status");
}

#[test]
fn token_and_its_watch_end_when_its_time_is_over() {
    let builder = Cluster::builder().nodes(1);
    let cluster = builder.set("limits", "token_lifetime", "2s").build();
    enable_auth(&cluster);
    let (ada, events) = wait_for("a watch to begin in time", PATIENCE, || {
        let ada = Caller::ada(&cluster);
        let events = http_events(ada.to, "/watch/app/1", &ada.headers()).ok()?;
        Some((ada, events))
    });
    eventually("the token to end", || ada.ask("GET /whoami").code == 401);
    cluster.kvctl_line("put app/1 later").ok();
    let names: Vec<_> = events.take(2).map(|event| event.name).collect();
    assert_eq!(names, [Some("end".to_owned())]);

    let again = format!("POST /login {}", login_body("ada", PASSWORD));
    assert_eq!(ada.expect(200, &again).json()["ttl_ms"], 2_000);
}

#[test]
fn refusals_tell_nothing_and_secrets_stay_out_of_logs_and_bundles() {
    let cluster = cluster();
    let (node, ada) = (&cluster.nodes[0], Caller::ada(&cluster));
    let token = ada.authorization.as_ref().unwrap();
    // The first is a password in the field of the name.
    for user in [PASSWORD, "ada"] {
        let answer = log_in(node.http, user, GUESS);
        assert_eq!(answer.code, 401);
        assert_eq!(answer.text(), "wrong user name or password\n");
    }
    let anonymous = Caller::anonymous(&cluster);
    let right = login_body("ada", PASSWORD);
    for (code, request) in [
        (400, format!("POST /login {{\"{PASSWORD}\": 1}}")),
        (400, format!("POST /login?password=x {right}")),
        (400, format!("POST /login {}", " ".repeat(9_000))),
        (
            413,
            format!("POST /login {}", login_body("a", &"x".repeat(1_025))),
        ),
    ] {
        assert!(!anonymous.expect(code, &request).text().contains(PASSWORD));
    }
    let foreign = [("Origin", "null"), ("Sec-Fetch-Site", "same-site")];
    for headers in [&foreign[..], &foreign[..1]] {
        anonymous.expect_with(403, &format!("POST /login {right}"), headers);
    }
    let last = if token.ends_with('0') { "1" } else { "0" };
    let forged = format!("{}{last}", &token[..token.len() - 1]);
    for bad in [&forged, "Bearer", "bearer \u{e9}"] {
        let answer = anonymous.expect_with(401, "GET /status", &[("Authorization", bad)]);
        let challenge = answer.header("www-authenticate").unwrap();
        assert!(challenge.contains("invalid_token"), "{bad}");
    }

    node.wait_logged("login failed");
    let texts = [node.log(), cluster.kvctl_line("debug -").ok()];
    assert!(texts[1].contains("n1"));
    for secret in [PASSWORD, GUESS, &token[token.len() - 40..token.len() - 1]] {
        assert!(texts.iter().all(|text| !text.contains(secret)), "{secret}");
    }
}

#[test]
#[ignore = "slow"]
fn parallel_guesses_are_slowed_down_and_others_still_log_in() {
    let cluster = cluster();
    let to = cluster.nodes[0].http;
    let mut answers: Vec<HttpAnswer> = Vec::new();
    // On a slow machine the clients of the first round give up.
    while answers.iter().all(|answer| answer.code != 429) {
        let guessers: Vec<_> = (0..30).map(|_| thread::spawn(move || guess(to))).collect();
        answers.extend(guessers.into_iter().filter_map(|it| it.join().unwrap()));
        let checked = answers.iter().filter(|answer| answer.code == 401).count();
        assert!(checked <= 12, "{checked} guesses were checked");
    }
    for answer in answers.iter().filter(|answer| answer.code != 401) {
        assert_eq!(answer.code, 429, "{}", answer.text());
        assert!(answer.header("retry-after").is_some());
    }
    assert_eq!(log_in(to, "ada", PASSWORD).code, 200);
    cluster.nodes[0].wait_logged("login failed");
    assert!(cluster.nodes[0].log().matches("login failed").count() < 7);
}

fn guess(to: SocketAddr) -> Option<HttpAnswer> {
    let body = login_body("target", GUESS);
    http_request(to, "POST", "/login", &[], body.as_bytes()).ok()
}

#[test]
fn writes_go_on_while_a_password_is_hashed() {
    let mut cluster = cluster();
    let ada = Caller::ada(&cluster);
    // Checking this hash takes seconds.
    let hash = json!({
        "iterations": u32::MAX,
        "salt": vec![0; 16],
        "verifier": vec![0; 32],
        "token_key": vec![0; 32],
    });
    let slow = RightsChange::AddUser {
        user: "target".into(),
        password: Some(serde_json::from_value(hash).unwrap()),
    };
    change(&cluster.nodes[0], slow);
    eventually("the hashing to end", || !is_hashing(&cluster.nodes[0]));
    let login = thread::spawn(move || guess(ada.to));
    eventually("the hashing to begin", || is_hashing(&cluster.nodes[0]));
    ada.expect(200, "PUT /set/app/1 blue");
    assert!(is_hashing(&cluster.nodes[0]));
    cluster.nodes[0].kill();
    assert!(login.join().unwrap().is_none());
}

fn is_hashing(node: &NodeProcess) -> bool {
    let tasks = format!("/proc/{}/task", node.pid().expect("it runs"));
    let tasks = std::fs::read_dir(tasks).expect("it runs").flatten();
    let mut names = tasks.flat_map(|task| std::fs::read_to_string(task.path().join("comm")));
    names.any(|name| name == "kvd-passwords\n")
}

fn change(node: &NodeProcess, change: RightsChange) {
    let mut admin = RawClient::connect(node);
    admin.write(change);
    assert_eq!(admin.refusal(), None);
}
