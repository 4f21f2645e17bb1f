//! Tests the authors of values, and the log target `kvd::audit`.

use kvd_tests::eventually;

use super::site::{PASSWORD_TEXT, Site};
use super::ways::Way;
use super::{CERTIFICATE, PASSWORD};

fn trail(site: &Site) -> Vec<String> {
    let logs: String = site.cluster.nodes.iter().map(|node| node.log()).collect();
    logs.lines()
        .filter(|line| line.contains("kvd::audit"))
        .map(str::to_owned)
        .collect()
}

fn wait_for_line(site: &Site, words: &[&str]) {
    let has_all = |line: &String| {
        line.contains("from=127.0.0.1:") && words.iter().all(|it| line.contains(it))
    };
    eventually(&format!("a line with {words:?}"), || {
        trail(site).iter().any(has_all)
    });
}

#[test]
fn value_keeps_its_author_when_the_history_is_gone() {
    let site = Site::start();
    site.run("cert issue shop");
    site.run("set mode open --cert shop.pem --key shop.key");
    let over_http = || {
        site.cluster.nodes[1]
            .get("/history/mode?authors")
            .unwrap()
            .json()["changes"]
            .take()
    };
    let both = || (site.run("history mode --authors").text(), over_http());
    let before = both();
    assert!(
        before.0.contains("shop") && before.1[0]["author"]["name"] == "shop",
        "{before:?}"
    );
    let revision = site.run("set other 1 -o json").json()["revision"].take();
    site.run(&format!("compact {revision}"));
    site.cluster.kvctl_line("history mode").expect_code(1);
    assert_eq!(both(), before);
}

#[test]
fn trail_has_actions_logins_and_refusals_of_every_listener() {
    let site = Site::start();
    for line in [
        "auth enable",
        "backup save copy",
        "set a/1 x",
        "set b/1 x",
        "set c/1 x",
        "del a/ --prefix",
    ] {
        site.run(line);
    }
    for action in [
        "enable auth",
        "back up all data",
        "delete the keys under `a/`",
    ] {
        wait_for_line(&site, &[action, "done", "admin", "certificate=", "quic"]);
    }
    site.run("set z 1");
    let steps = ["v", "z", "w", "x", "y"]
        .map(|it| format!("del-range {it} {it}~\n"))
        .concat();
    site.cluster
        .kvctl_with(&["txn", "-"], steps.as_bytes())
        .ok();
    wait_for_line(&site, &["`v`", "`z`", "3 ranges"]);
    let app = site.holder("app", CERTIFICATE);
    let ask =
        |way: Way, holder, request, body| way.line(&site, holder).ask(request, body, &["200 OK"]);
    ask(Way::Http(true), &app, "DELETE /del/b/?prefix", "").unwrap();
    ask(
        Way::Gateway(true),
        &app,
        "POST /v3/kv/deleterange",
        r#"{"key":"Yy8=","range_end":"YzA="}"#,
    )
    .unwrap();
    wait_for_line(&site, &["under `b/`", &app.serial(), "http"]);
    wait_for_line(&site, &["under `c/`", &app.serial(), "etcd"]);

    site.holder("ann", PASSWORD);
    let login = format!(r#"{{"name":"ann","password":"{PASSWORD_TEXT}"}}"#);
    ask(
        Way::Gateway(false),
        &app,
        "POST /v3/auth/authenticate",
        &login,
    )
    .unwrap();
    for way in ["http", "etcd"] {
        wait_for_line(&site, &["log in", "ann", way]);
    }

    let stranger = site.with_proof("stranger", CERTIFICATE);
    assert_eq!(site.ways_in(&stranger), []);
    for way in ["quic", "http", "etcd"] {
        wait_for_line(&site, &["refused", "`secret`", &stranger.serial(), way]);
    }
    for _ in 0..200 {
        assert_eq!(site.cluster.nodes[1].get("/get/secret").unwrap().code, 401);
    }
    let metrics = site.cluster.nodes[1].get("/metrics").unwrap().text();
    assert!(
        metrics.contains("\nkvd_auth_refusals_total 20"),
        "{metrics}"
    );
    let trail = trail(&site);
    assert!(
        trail.len() < 100 && !trail.concat().contains(PASSWORD_TEXT),
        "{trail:?}"
    );
}
