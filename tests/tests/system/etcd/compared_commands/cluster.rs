//! The commands for members, endpoints and maintenance.

use kvd_tests::{PATIENCE, eventually, free_port, http_request, wait_for};
use serde_json::json;

use super::output::Varies;
use super::session::Session;

const FORMS: &[&str] = &["simple", "json", "table", "fields"];

pub(super) fn state(session: &mut Session) {
    session.run(Varies::Nothing, "put a 1\nput a 2\ncompaction 2");
    // The members answer from their own state, and etcd sets the version of its files late.
    for url in ["URL2", "URL3"] {
        session.try_out(&format!("{url}: get a")).ok();
    }
    eventually("all members to tell their storage version", || {
        let status = session.try_out("endpoint status --cluster -w json").ok();
        status.matches("storageVersion").count() == session.urls.len()
    });
    session.run_as(Varies::Order, "member list", FORMS);
    session.run_as(Varies::Figures, "endpoint health --cluster", FORMS);
    session.run_as(Varies::Figures, "endpoint hashkv --cluster", FORMS);
    for form in FORMS {
        let line = format!("endpoint status --cluster -w {form}");
        run_under_n1(session, Varies::Figures, &line);
    }
    session.run(
        Varies::Nothing,
        "endpoint hashkv --rev=1
        endpoint hashkv --rev=99
        auth status
        auth status -w json
        auth disable
        user list
        role list",
    );
}

pub(super) fn maintenance(session: &mut Session) {
    session.run(Varies::Figures, "defrag\nsnapshot save snapshot.db");
    session.run(Varies::Figures, "defrag --cluster");
}

pub(super) fn alarms(session: &mut Session) {
    session.run_as(Varies::Nothing, "alarm list", &FORMS[..2]);
    let id = session.member("n1")["ID"].to_string();
    let alarm = json!({"action": "ACTIVATE", "memberID": id, "alarm": "NOSPACE"}).to_string();
    let address = session.urls[0].trim_start_matches("http://").parse();
    let path = "/v3/maintenance/alarm";
    let answer = http_request(
        address.expect("an address"),
        "POST",
        path,
        &[],
        alarm.as_bytes(),
    );
    assert_eq!(answer.expect("an answer").code, 200);
    session.run_as(Varies::Nothing, "alarm list", &["simple", "json", "fields"]);
    session.run(Varies::Figures, "endpoint health");
    session.run(
        Varies::Nothing,
        "put a 3
        lease grant 600
        get a
        del a
        alarm disarm
        alarm disarm
        alarm list
        put a 4",
    );
}

pub(super) fn leadership(session: &mut Session) {
    for line in [
        "URL2: move-leader ID3",
        "move-leader 1234",
        "move-leader ID1",
        "move-leader ID2",
        "move-leader ID3 -w json",
    ] {
        run_under_n1(session, Varies::Nothing, line);
    }
}

pub(super) fn members(session: &mut Session) {
    // Nodes of kvd always use TLS, so it shows every peer URL with https.
    for name in ["PEER4", "PEER5"] {
        session.define(name, &format!("https://127.0.0.1:{}", free_port()));
    }
    let line = "member add n4 --learner --peer-urls=PEER4";
    // etcd takes no new member until the others have been connected for 5 s.
    let added = wait_for("a healthy cluster", PATIENCE, || {
        Some(session.try_out(line)).filter(|ran| !ran.stderr.contains("unhealthy cluster"))
    });
    session.record(line, Varies::Order, &added);
    session.define("ID4", added.ok().split_whitespace().nth(1).expect("an id"));
    session.run(
        Varies::Order,
        "member list
        member list -w table
        member add n5 --peer-urls=PEER2
        member add n5 --peer-urls=nonsense
        member promote ID4
        member promote ID2
        member promote 1234
        member update ID4 --peer-urls=PEER5
        member update 1234 --peer-urls=PEER4
        member remove ID4
        member remove ID4
        member list -w json",
    );
    run_under_n1(session, Varies::Order, "URL2: member remove ID3");
    session.run(Varies::Order, "URL2: member list");
}

/// Runs a command whose output depends on the leader.
fn run_under_n1(session: &mut Session, varies: Varies, line: &str) {
    let n1 = session.member("n1")["ID"].clone();
    eventually("all members to follow n1", || {
        let status = session.try_out("endpoint status --cluster -w json").json();
        let mut members = status.as_array().into_iter().flatten();
        let is_followed = members.all(|member| member["Status"]["leader"] == n1);
        if !is_followed {
            session.try_out("URL1,URL2,URL3: move-leader ID1");
        }
        is_followed
    });
    session.run(varies, line);
}
